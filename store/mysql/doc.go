// Package mysql stores locks in a table of MySQL 8.0 or later, or of MariaDB 10.11 or later.
//
//	st, err := mysql.Open("mysql://app@db.example.com/shop", mysql.Config{PasswordFile: "/run/secrets/db"})
//	…
//	err = st.EnsureSchema(ctx)
//
// The user needs only SELECT, INSERT, UPDATE and DELETE on two tables; see [Schema] and [Grants]. There are no stored
// procedures. Each write is one multi-statement batch that depends on session settings, so a Store always opens its own
// connections and cannot use the application's pool. A proxy must support multi-statement batches, and must keep each
// session on one server. On MariaDB, each session prepares up to two statements, if max_prepared_stmt_count allows it.
//
// Each session limits its wait_timeout to five minutes, so that the server ends it if a network outage has cost the
// Store its connection.
//
// If DoTx has an outer, joined or inner lock, it lowers wait_timeout from its fence to its commit. The limit is the
// shortest TTL of the locks that it fences, but at least 30 s. A shorter wait_timeout of your own takes precedence, and
// so does MariaDB's idle_transaction_timeout.
//
// The statement that deletes expired rows scans the table, which matters only with very many live rows.
//
// # Connection strings
//
// The scheme is mysql or mariadb, with or without the prefix "jdbc:". The DSN format of go-sql-driver/mysql works too,
// including networks and TLS configurations that the application has registered. With tls=true, both the Store and the
// driver verify the server's certificate and its host name, so the system must trust the certificate's authority. The
// certificate that MySQL generates names no host, so it never passes.
//
// The following parameters and a list of hosts are only for the Store. Keep them out of the DSN that the application
// passes to sql.Open, because the driver cannot connect with them.
//
//	ssl-mode            DISABLED, PREFERRED (the default), REQUIRED, VERIFY_CA or VERIFY_IDENTITY
//	ssl-ca              a file with the certificate authorities; it implies VERIFY_CA
//	ssl-cert, ssl-key   files with the client's certificate and its key
//	socket              the path of a Unix socket, in place of a host
//	allow-replica       if true, Get, List and the other reads accept a read-only server, which may lag
//	require-cluster     whether to refuse a node that runs outside its cluster; see below
//
// Without ssl-ca, VERIFY_CA verifies the host name too, except on a Unix socket.
//
// The files are read again for each new connection. The driver's parameter tls, and JDBC's sslMode, useSSL, requireSSL
// and verifyServerCertificate, are understood too, and the strictest of them wins. The Store passes timeout, compress,
// serverPubKey, connectionAttributes and the parameters that allow authentication methods on to the driver. It ignores
// server variables such as sql_mode.
//
// # Clusters
//
// A connection string may list several hosts, as in mysql://app@a,b:3307,c/shop. The Store compares all of them, uses
// one that accepts writes, and moves to another if its host stops committing. If two hosts are independent primaries (a
// split brain), the Store grants nothing until one of them is gone, unless one side is a majority of the hosts.
//
// A node that is configured for Galera or Group Replication can be started outside its cluster, and would then grant
// locks of its own. With several hosts, the Store refuses such a node. With one host, a new Store accepts it, because
// the node may have been retired on purpose. To decide for yourself, set require-cluster to true or false in the Store's
// connection string.
//
// Such a node is a Galera node with wsrep_on = OFF, or a group member that was made writable after STOP
// GROUP_REPLICATION, or that has restarted with group_replication_start_on_boot = OFF and without super_read_only. A
// member of a multi-primary group is refused even with one host. From MySQL 8.0.16 on, every request checks the
// membership again.
//
// Without SELECT on performance_schema.replication_group_members, the Store cannot count the members. If someone then
// bootstraps a second group, the Store stops granting instead of using the majority. In multi-primary mode, it does not
// notice the second group at all.
//
// On Galera and in a multi-primary group, processes may use different nodes, so holding a lock does not make the
// application's own reads fresh. DoTx takes care of that. Other work needs wsrep_sync_wait=1 or
// group_replication_consistency='BEFORE' on its connections.
//
// # Replicas
//
// A replica without read_only looks like a primary, and grants locks of its own. A failover to a replica can lose
// locks, even with semisynchronous replication, unless [Config.Replicas] lists the nodes. docs/mysql.md says which
// setups are safe.
//
// # Unsupported servers
//
// The Store refuses TiDB and Vitess (PlanetScale) when it connects. It refuses a read-only server on each call, or with
// allow-replica on each write.
package mysql
