package pgtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/proxy"
)

// BouncerSessions is how many sessions all clients of a PgBouncer share.
const BouncerSessions = 4

// Bouncer starts a PgBouncer in transaction mode in front of the server, and returns its connection string. It ends
// with the test. If PgBouncer is not installed or cannot start, the test is skipped. more has further lines for its
// configuration. In every version, it passes prepared statements on without tracking them.
func (s *Server) Bouncer(t testing.TB, more ...string) string {
	t.Helper()
	return s.BouncerInMode(t, "transaction", more...)
}

// BouncerInMode is like [Server.Bouncer], with the given pool_mode.
func (s *Server) BouncerInMode(t testing.TB, mode string, more ...string) string {
	t.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/pgbouncer") // On Debian, only root has that directory in its PATH.
	}
	if err != nil {
		skip(t, fmt.Errorf("no PgBouncer is installed (apt-get install pgbouncer): %w", err))
	}
	if tracksStatements(t, program) {
		more = append([]string{"max_prepared_statements = 0"}, more...)
	}
	port, err := proxy.FreePort()
	require.NoError(t, err)
	config := fmt.Sprint(s.data, ".bouncer", port) // a server can have several
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `[databases]
postgres = host=127.0.0.1 port=%d user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = any
pool_mode = %s
default_pool_size = %d
%s
`, s.port, port, mode, BouncerSessions, strings.Join(more, "\n")), 0o644))
	cmd, err := command(program, config)
	require.NoError(t, err)

	var log strings.Builder
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		skip(t, fmt.Errorf("the installed PgBouncer cannot start: %w", err))
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // The log says more than the status.
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-exited
	})

	dsn := strings.Replace(s.DSN(), s.Address(), address(port), 1)
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	for {
		conn, err := pgx.Connect(ctx, dsn)
		if err == nil {
			_ = conn.Close(ctx)
			return dsn
		}
		select {
		case <-exited:
			skip(t, fmt.Errorf("the installed PgBouncer cannot start: %s", &log))
		case <-ctx.Done():
			t.Fatalf("PgBouncer accepts no connection: %v", err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// tracksStatements reports whether a PgBouncer has the setting max_prepared_statements, which came with version 1.21.
func tracksStatements(t testing.TB, program string) bool {
	t.Helper()
	var major, minor int
	version, err := exec.CommandContext(t.Context(), program, "--version").Output()
	if err == nil {
		_, err = fmt.Sscanf(string(version), "PgBouncer %d.%d", &major, &minor)
	}
	if err != nil {
		skip(t, fmt.Errorf("the installed PgBouncer cannot start: %w", err))
	}
	return major > 1 || minor >= 21
}
