package mssql_test

import (
	"context"
	"database/sql"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// probe finds out whether a pool can connect. A server may stay silent if it does not support a way to connect, and the
// driver ignores its context during the handshake. After the timeout, probe therefore abandons the login, which ends
// when the server hangs up.
func probe(ctx context.Context, db *sql.DB, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	result := make(chan error, 1)
	go func() { result <- db.PingContext(ctx) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestProbeGivesUpOnASilentServer(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	db, err := sql.Open("sqlserver", "sqlserver://app@"+silent.Addr().String()+"?encrypt=strict")
	require.NoError(t, err)
	defer db.Close()

	require.Error(t, probe(t.Context(), db, 100*time.Millisecond))
}
