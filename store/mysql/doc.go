// Package mysql keeps leases in a table of MySQL 8.0 or later, or of MariaDB 10.11 or later.
//
//	st, err := mysql.Open("mysql://app@db.example.com/shop", mysql.Config{PasswordFile: "/run/secrets/db"})
//	…
//	err = st.EnsureSchema(ctx)
//
// The user needs SELECT, INSERT, UPDATE and DELETE, and nothing else: see [Schema] and [Grants]. There are no stored
// procedures. Each write is one request of several statements, with settings of its own. So a Store always has its own
// connections, and cannot use the application's pool. A proxy must pass such requests on, and keep each session on one
// server.
//
// # Addresses
//
// The scheme is mysql or mariadb, also after "jdbc:". The driver's own form works too, also with a network or a TLS
// configuration that the application has registered. These parameters count:
//
//	ssl-mode            DISABLED, PREFERRED (the default), REQUIRED, VERIFY_CA or VERIFY_IDENTITY
//	ssl-ca              a file with the certificate authorities; it implies VERIFY_CA
//	ssl-cert, ssl-key   files with the client's certificate and its key
//	socket              the path of a Unix socket, in place of a host
//	allow-replica       true: Get, List and the other reads accept a read-only server, which may be behind
//
// Each login reads the files again. The driver's tls, and JDBC's sslMode, useSSL, requireSSL and verifyServerCertificate
// are understood, and the strictest counts. The driver also gets timeout, compress, serverPubKey, connectionAttributes
// and its parameters that allow kinds of passwords. Variables of the server, such as sql_mode, are not used.
//
// # Clusters
//
// An address may name several hosts, also as JDBC does: jdbc:mariadb:sequential://a,b:3307/shop. The Store uses the first one
// that may write, and leaves it when it stops committing and another one commits.
//
// On Galera and in a group with several primaries, processes may use different nodes. A lock does not make the
// application's own reads fresh there. DoTx sees to that; other work needs wsrep_sync_wait=1 or
// group_replication_consistency='BEFORE' for its connections.
//
// # Servers that are refused
//
// TiDB and Vitess (PlanetScale) are refused at the login, and a read-only server at each call. With allow-replica, only
// writes are refused there.
//
// A replica without read_only looks like a primary, and grants locks of its own. A failover to a replica can lose locks,
// also with semisynchronous replication, unless [Config.Replicas] names the nodes.
package mysql
