package postgres

import (
	"context"
	"net"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/aaravsoft/leasehold/store/internal/dial"
)

// This file keeps dead sessions from piling up on the server. A client that gives up a connection during a network
// outage cannot tell the server, whose first keepalive comes after two hours by default.

// keepalivesSQL makes the server end a session whose client is gone, and returns the client's port as the server sees
// it. These settings cannot be startup parameters, because PgBouncer would refuse the login.
//
// Its argument is the process ID that was announced at the login. A pooler announces an ID of its own, so the statement
// changes nothing in a session that other clients share, and returns NULL there.
//
// A shorter setting stays, and so does one from the connection string or the role. tcp_user_timeout is needed because
// the server sends no keepalives while it retransmits a response, with pauses of up to two minutes. Systems other than
// Linux would log that they do not support it.
const keepalivesSQL = `SELECT CASE WHEN pg_backend_pid() = %[1]v THEN inet_client_port() END,
	count(set_config(name, wanted::text, false))
FROM (
	VALUES ('tcp_keepalives_idle', 5), ('tcp_keepalives_interval', 2), ('tcp_user_timeout', 25000)
) AS limits (name, wanted)
JOIN pg_settings USING (name)
WHERE pg_backend_pid() = %[1]v
	AND source NOT IN ('client', 'user', 'database user')
	AND current_setting(limits.name)::int NOT BETWEEN 1 AND wanted
	AND (name <> 'tcp_user_timeout' OR version() ~ 'linux')`

// getsKeepalives is the key in a connection's CustomData which says that the server's keepalives reach the client.
const getsKeepalives = "leasehold: the server sends keepalives"

// requestKeepalives sends keepalivesSQL for a login that does not call [pool.identify].
func (p *pool) requestKeepalives(ctx context.Context, conn *pgconn.PgConn) error {
	ctx, cancel := context.WithTimeout(ctx, loginLimit) // The driver's own timeout does not cover AfterConnect.
	defer cancel()

	_, err := p.readFacts(ctx, conn, []int{factKeepalives})
	return err
}

// noteKeepalives records the result of keepalivesSQL. If the server sees another port than the client's, a proxy may
// respond to its keepalives.
func noteKeepalives(conn *pgconn.PgConn, clientPort string) {
	local, ok := conn.Conn().LocalAddr().(*net.TCPAddr)
	if ok && clientPort == strconv.Itoa(local.Port) {
		conn.CustomData()[getsKeepalives] = true
	}
}

// markIdle lets an idle connection survive a short outage, unless the server would notice its end. In that case it is
// better to give the connection up, so that the first call after a failover does not wait for it.
func markIdle(conn *pgconn.PgConn) {
	if conn.CustomData()[getsKeepalives] == nil {
		dial.MarkIdle(socketOf(conn).Conn)
	}
}

// markBusy undoes markIdle. Neither affects a connection of the application's pool, which has no [socket].
func markBusy(conn *pgconn.PgConn) {
	if conn.CustomData()[getsKeepalives] == nil {
		dial.MarkBusy(socketOf(conn).Conn)
	}
}
