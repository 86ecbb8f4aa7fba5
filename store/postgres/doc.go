// Package postgres stores locks in a table of PostgreSQL 13 or later.
//
//	st, err := postgres.Open("postgres://app@db.example.com/orders", postgres.Config{})
//	…
//	err = st.EnsureSchema(ctx)
//
// [Store.EnsureSchema] creates the table. To create it in a migration instead, use the scripts from [Schema] and
// [Grants].
//
// # Calls
//
// An operation usually takes one round trip and one transaction, and concurrent calls are batched into one statement.
// Clients send durations instead of times, so only the server's clock matters. If the server rejects a statement, it
// was not applied. If the connection fails instead, the outcome is unknown.
//
// # Connections
//
// A service should use [Open], which creates a separate pool of at most 25 connections, or [Config.MaxConns]. Held
// locks have priority in that pool: renewals may use all connections, releases all but one, and other calls half.
//
// A quiet process uses one connection, and a second one while it listens for a release. The pool grows when the
// process is busy, and by one connection in a short stall, or by about ten in a long one. A surplus is closed within
// about ten seconds, and the last connection after three to four idle minutes.
//
// Each session asks the server for frequent TCP keepalives, so that it ends soon if a network outage has cost the Store
// its connection. Values for tcp_keepalives_idle, tcp_keepalives_interval and tcp_user_timeout in the connection string
// or on the role take precedence. The sessions of a pooler are not changed.
//
// [New] uses the application's pool, and does not change its settings. That has several drawbacks:
//
//   - Renewals have to wait if the application uses all connections.
//   - While a call waits for a lock, the Store borrows one connection for notifications, as long as the pool has
//     another.
//   - If one connection turns out to be read-only, as after a failover, the Store closes the pool's idle connections.
//   - The pool chooses the server, so the Store neither detects a split brain nor moves away from a host that hangs.
//   - Without connect_timeout, a login to a server that has vanished occupies the pool for two minutes. The Store spaces
//     such logins out, but a long outage can still fill a small pool. Set connect_timeout=2, and allow at least 10
//     connections.
//   - The Store cannot see the server's warnings. If an operator cancels a commit that is waiting for a synchronous
//     standby, the grant counts, although a failover can lose it.
//   - If the default isolation level is SERIALIZABLE, a pool from pgxpool.New or NewWithConfig cannot connect to a
//     standby with target_session_attrs=standby or prefer-standby.
//   - The pool's hooks and tracer get contexts without the caller's values. A panic in PrepareConn or BeforeAcquire
//     costs the pool a connection for good. From the second panic at the latest, all calls of the Store therefore fail
//     with [store.ErrMisconfigured]. A panic in BeforeConnect or AfterConnect ends the process.
//
// PgBouncer works in any pool mode, but the Store needs its own database user there, as docs/stores.md shows. Otherwise
// renewals wait in one pool with the application's transactions, and locks can be lost.
//
// Behind PgBouncer, waiters notice a released lock a little later, because notifications need a direct connection. The
// same is true for RDS Proxy and Neon. RDS Proxy also pins each of the Store's connections to a session, so it saves no
// connections.
//
// CockroachDB and YugabyteDB are not supported. The statements modify one table twice, which CockroachDB rejects, and
// they read xmax, which YugabyteDB lacks.
//
// # Failover
//
// If the connection string lists several hosts, the Store compares them, uses the primary, and follows a failover. If
// two hosts are independent primaries that can both commit (a split brain), it grants nothing until one of them is
// gone. It follows an upgrade or a restore without a restart, at the latest after five minutes.
//
// The comparison uses pg_postmaster_start_time, pg_conf_load_time, pg_control_system, pg_current_wal_lsn and
// pg_stat_replication, among others, and needs no privileges. If a managed server refuses one of them, it logs an error
// for each new process, and the Store works without that fact. If it refuses both of the first two, the Store cannot
// notice a restart, and any two writable hosts count as a split brain. With target_session_attrs=standby or read-only,
// the driver picks the host, and the Store compares nothing.
//
// By default, PostgreSQL replicates asynchronously. A failover can then lose a granted lock, so that two processes hold
// it for a while, and can set the fencing tokens back. To prevent two holders, use a synchronous quorum, or list all
// nodes in [Config.Replicas]. docs/failover.md has the exact conditions.
package postgres
