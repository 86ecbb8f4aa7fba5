package postgres

import (
	"io"
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
)

func TestOnlyTheRefusalOfTheLevelMeansAStandby(t *testing.T) {
	const routine = "GetSerializableTransactionSnapshot"
	translated := &pgconn.PgError{Code: "0A000", Routine: routine, Message: "kann nicht verwendet werden"}
	assert.Equal(t, notPrimary, meaningOf(translated))

	sameText := &pgconn.PgError{Code: "0A000", Routine: "exec_stmt_raise", Message: "cannot use serializable mode in a hot standby"}
	assert.Equal(t, notOurTable, meaningOf(sameText))
	assert.Equal(t, contention, meaningOf(&pgconn.PgError{Code: "40001", Routine: routine}))

	wantsStandby := target{standby: "standby"}
	assert.Zero(t, wantsStandby.explain(io.EOF), "an outage is not blamed on the level")
}

// connToPort is a connection that has nothing but a remote address.
type connToPort struct {
	net.Conn
	port int
}

func (c connToPort) RemoteAddr() net.Addr { return &net.TCPAddr{Port: c.port} }

func TestStrictStandbysForgetTheOldestAddress(t *testing.T) {
	var standbys strictStandbys
	for port := range maxStrictStandbys + 1 {
		standbys.add(connToPort{port: port})
		standbys.add(connToPort{port: port})
	}

	assert.False(t, standbys.has(connToPort{port: 0}))
	for port := 1; port <= maxStrictStandbys; port++ {
		assert.True(t, standbys.has(connToPort{port: port}), port)
	}
}
