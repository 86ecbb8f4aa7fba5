package postgres

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgservicefile"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/internal/database/secret"
)

// checkHosts returns an error if the driver would use its default host, which is the local server of each machine. The
// driver's configuration cannot show that, because a user may also name that server on purpose.
func (a *address) checkHosts() error {
	const remedy = "name the host, or the directory of the socket, as in host=/run/postgresql"

	hosts, known := a.namedHosts()
	switch {
	case !known:
		return nil
	case hosts == "":
		return dialect.Refuse("it names no server, so each machine would lock on its own local server: " + remedy)
	case slices.Contains(strings.Split(hosts, ","), ""):
		return dialect.Refuse("one of its hosts is empty, which means each machine's own local server: " + remedy)
	}
	return nil
}

// portInURL matches the port of one host in a URL's list of hosts.
var portInURL = regexp.MustCompile(`:\d*(,|$)`)

// namedHosts returns the comma-separated hosts from the first source that has any, in the driver's order. An empty
// parameter counts, because it hides the later sources. known is false if the service file cannot be read again.
func (a *address) namedHosts() (hosts string, known bool) {
	if hosts, found := (dsn.URL{Params: a.params}).Param("host"); found {
		return hosts, true
	}
	if hosts := portInURL.ReplaceAllString(a.urlHosts, "$1"); hosts != "" {
		return hosts, true
	}

	if a.usesService() {
		settings, ok := a.serviceSettings()
		if hosts, found := settings["host"]; found || !ok {
			return hosts, ok
		}
	}
	return os.Getenv("PGHOST"), true
}

// serviceSettings returns the parameters of the connection string's service. The driver has already read them, so it fails
// only if the file is a pipe, or has just been replaced.
func (a *address) serviceSettings() (_ map[string]string, ok bool) {
	path := a.serviceFile()
	if secret.IsStream(path) {
		return nil, false
	}

	file, err := pgservicefile.ReadServicefile(path)
	if err != nil {
		return nil, false
	}
	service, err := file.GetService(cmp.Or(a.param("service"), os.Getenv("PGSERVICE")))
	if err != nil {
		return nil, false
	}
	return service.Settings, true
}
