// Package postgres stores locks in a table of PostgreSQL 15 or later.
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
// about ten seconds. See docs/stores.md for when the last connection is closed.
//
// Each session asks the server for frequent TCP keepalives, so that it ends within 30 s if a network outage has cost the
// Store its connection. Values for tcp_keepalives_idle, tcp_keepalives_interval and tcp_user_timeout in the connection
// string or on the role take precedence. The sessions of a pooler are not changed.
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
// PgBouncer works in any pool mode, but the Store needs its own database user there, as docs/postgresql.md shows.
// Otherwise renewals wait in one pool with the application's transactions, and locks can be lost.
//
// Behind PgBouncer, waiters notice a released lock a little later, because notifications need a direct connection. The
// same is true for RDS Proxy and Neon. RDS Proxy also pins each of the Store's connections to a session, so it saves no
// connections.
//
// CockroachDB and YugabyteDB are not supported. The statements modify one table twice, which CockroachDB rejects, and
// they read xmax, which YugabyteDB lacks.
//
// # Side effects
//
// While a long transaction or pg_dump keeps deleted rows from being vacuumed, a name gets slower with each lock and each
// renewal, so even locks that are merely held cost more. If the lock table's index has grown beyond about 100 MB, fences
// can scan the table, so let its owner run "REINDEX INDEX CONCURRENTLY leasehold.leases_pkey" once the snapshot has
// ended.
//
// A release notifies if another process is waiting, and PostgreSQL serializes the commits that notify. If the lock's TTL
// or minimum hold is above one minute, such a release also waits for the disk and for synchronous standbys. Contended
// names then delay each other, and those of your transactions that notify, and the server's log can show lock timeouts.
//
// Releases of shorter locks commit asynchronously, unless they leave a minimum hold in force. A crash or a failover can
// undo such a release. The row then blocks the name until it expires, but it never causes two holders or a repeated
// fencing token.
//
// The statement that deletes expired rows scans the table, which matters only with very many live rows.
//
// If the application sets enable_nestloop = off, set jit = off for its role, because the server may otherwise compile
// every fence.
//
// # Idle transactions
//
// From its fence on, DoTx lets a transaction be idle for the shortest TTL of the locks that it fences, but for at least
// 30 s. A shorter idle_in_transaction_session_timeout of your own takes precedence. A session does not count as idle
// while the server sends it a large result. tcp_user_timeout ends such a session, but also one whose client stops reading
// for that long.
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
// nodes in [Config.Replicas]. docs/postgresql.md has the exact conditions.
//
// The conditions for a quorum have these reasons:
//
//   - A node without synchronous_standby_names commits alone after its promotion, while the old primary can still commit
//     with the other standby.
//   - With ANY k, there must be fewer than 2k + 2 nodes, or an old and a new primary can each find k standbys.
//   - With "*", a logical subscriber or pg_receivewal can acknowledge a commit that no standby has. If no standby's
//     application_name matches the list, all commits hang.
//
// With Patroni, locks with the default TTL survive a switchover, but not the pause of about 35 s after the primary's
// machine fails. Through HAProxy with "inter 3s fall 3 rise 2 on-marked-down shutdown-sessions", they are also lost if
// the primary's Patroni dies. TestPatroni in chaos_test measures this. When the synchronous standby fails, commits wait
// for up to loop_wait (10 s), until Patroni picks another one. With CloudNativePG, Kubernetes needs 40 to 55 s to notice
// a dead node before the failover even begins.
//
// With Replicas, a standby's recovery_min_apply_delay adds to the latency of every lock. Without hot_standby_feedback, a
// query on a standby can pause its replay for max_standby_streaming_delay, which is 30 s by default.
//
// While there is no primary, an application with target_session_attrs=read-write cannot connect, even to read.
package postgres
