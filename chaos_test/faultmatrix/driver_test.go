package faultmatrix

import (
	"context"
	"database/sql/driver"
	"net"

	mssqldb "github.com/microsoft/go-mssqldb"
)

// unrecycled opens connections whose Close closes only the socket, as those of mssql.Open do.
//
// The driver's own Close gives its buffer to the next connection. After a canceled transaction, a goroutine of the driver
// still reads the response to the rollback into that buffer, which is a data race.
type unrecycled struct{ *mssqldb.Connector }

func (u unrecycled) Connect(ctx context.Context) (driver.Conn, error) {
	dialer := &recordingDialer{Dialer: u.Dialer}
	connector := *u.Connector
	connector.Dialer = dialer

	conn, err := connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return unrecycledConn{Conn: conn.(*mssqldb.Conn), socket: dialer.socket}, nil
}

type unrecycledConn struct {
	*mssqldb.Conn
	socket net.Conn
}

func (c unrecycledConn) Close() error { return c.socket.Close() }

// recordingDialer remembers the last socket that it has opened.
type recordingDialer struct {
	mssqldb.Dialer
	socket net.Conn
}

func (d *recordingDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	socket, err := d.Dialer.DialContext(ctx, network, address)
	d.socket = socket
	return socket, err
}
