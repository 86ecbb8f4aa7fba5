package dsn

import (
	"cmp"
	"net/url"
	"os"
	"slices"
	"strings"
)

// Place returns a text that is equal for two URLs if they lead to the same database on the same servers, whatever their
// logins and their tuning are. It contains no password. Host names are not resolved, so two names of one host are two
// places.
func (u URL) Place() string {
	servers := u.servers()
	slices.Sort(servers)

	database := u.setting("database", "PGDATABASE")
	if u.Dialect.pathIsDatabase {
		database = cmp.Or(u.Database(), database)
	}

	user := cmp.Or(u.Login.Username(), u.setting("user", "PGUSER"))
	service := u.setting("service", "PGSERVICE")
	switch {
	case database != "":
	case u.Dialect.libpq && service == "":
		database = user
	default:
		database = "the default database of " + user
	}

	return strings.Join([]string{u.Dialect.schemes[0], service, strings.Join(servers, ","), database}, " ")
}

// servers returns each server of the URL as HOST:PORT, or as HOST/INSTANCE. The host of a socket is its path.
func (u URL) servers() []string {
	if socket := cmp.Or(u.setting("socket", ""), u.setting("unix_socket", "")); socket != "" {
		return []string{socket}
	}

	hosts, _ := u.Param(u.Dialect.hostKey)
	ports, _ := u.Param("port")
	hostList := strings.Split(cmp.Or(hosts, u.Host), ",")
	portList := strings.Split(ports, ",")

	var servers []string
	for i, written := range hostList {
		host, port := splitHostPort(written)
		if hosts != "" { // the parameter replaces only the host
			_, port = splitHostPort(u.Host)
		}

		host = cmp.Or(host, u.setting("", "PGHOST"))
		if !strings.HasPrefix(host, "/") {
			host = strings.ToLower(host)
		}

		port = cmp.Or(portList[min(i, len(portList)-1)], port, u.setting("", "PGPORT"))
		if port == "" && !u.Dialect.pathIsDatabase && u.Path != "" {
			servers = append(servers, host+"/"+strings.ToLower(u.Path))
		} else {
			servers = append(servers, host+":"+cmp.Or(port, u.Dialect.defaultPort))
		}
	}
	return servers
}

// splitHostPort returns the decoded host and the port of one server in a URL. Either may be empty.
func splitHostPort(server string) (host, port string) {
	parts := hostAndPort.FindStringSubmatch(server)
	if parts == nil {
		return server, ""
	}

	host, err := url.PathUnescape(parts[1])
	if err != nil {
		host = parts[1]
	}
	return host, strings.TrimPrefix(parts[2], ":")
}

// setting returns the value of a parameter, or else that of libpq's variable, if the driver reads it.
func (u URL) setting(key, variable string) string {
	value, _ := u.Param(key)
	if value == "" && u.Dialect.libpq {
		return os.Getenv(variable)
	}
	return value
}
