package sqlpool

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
)

// server is a driver.Connector whose logins and statements do what a test says.
type server struct {
	driver.Connector
	login   func(context.Context) error                  // nil: succeeds
	query   func(ctx context.Context, text string) error // nil: succeeds
	rowsErr error                                        // ends the rows of each query, unless it is nil

	begun, logins, open, pings atomic.Int64
}

func (s *server) Connect(ctx context.Context) (driver.Conn, error) {
	s.begun.Add(1)
	if s.login != nil {
		if err := s.login(ctx); err != nil {
			return nil, err
		}
	}
	s.logins.Add(1)
	s.open.Add(1)
	return &connection{server: s}, nil
}

type connection struct {
	driver.Conn
	server *server
}

func (c *connection) Close() error {
	c.server.open.Add(-1)
	return nil
}

func (c *connection) Ping(context.Context) error {
	c.server.pings.Add(1)
	return nil
}

func (c *connection) QueryContext(ctx context.Context, text string, _ []driver.NamedValue) (driver.Rows, error) {
	if c.server.query == nil {
		return noRows{}, nil
	}
	return noRows{c.server.rowsErr}, c.server.query(ctx, text)
}

type noRows struct{ err error }

func (noRows) Columns() []string           { return []string{"none"} }
func (noRows) Close() error                { return nil }
func (r noRows) Next([]driver.Value) error { return cmp.Or(r.err, io.EOF) }

var errBroken, errHalfDone = errors.New("the connection is broken"), errors.New("the transaction is still open")

func never(error) bool { return false }

var engine = Engine{
	Meaning:  func(error) servererr.Meaning { return servererr.Meaning{} },
	Broken:   func(err error) bool { return errors.Is(err, errBroken) },
	Unusable: func(err error) bool { return errors.Is(err, errHalfDone) },
	Unknown:  never, TimedOut: never, MayBeOneClaim: never,
}

// bubble runs f as a subtest in fake time.
func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// gate returns a function that waits until open is called.
func gate() (wait func(context.Context) error, open func()) {
	opened := make(chan struct{})
	return func(ctx context.Context) error {
		select {
		case <-opened:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}, func() { close(opened) }
}
