package mysqltest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// Replica starts a read-only replica of the server, which is removed when the test ends. The replica replicates from
// address, which can be a faulty proxy in front of the server. If address is empty, it connects to the server directly.
func (s *Server) Replica(t testing.TB, address string) *Server {
	t.Helper()
	replica := Start(t)
	require.NoError(t, replica.Replicate(t.Context(), s, address))
	return replica
}

// Follow turns a former primary into a replica. It deletes the server's data, which may have commits that the primary
// never got, and replays the primary's whole log.
func (s *Server) Follow(ctx context.Context, primary *Server, address string) error {
	if err := s.Kill(); err != nil {
		return err
	}
	// The server starts read-only, so that no client ever finds it writable. It also needs a new server ID, because it
	// would otherwise skip its own former commits in the primary's log.
	s.options = append(s.options, "--read-only", fmt.Sprint("--server-id=", numbers.Add(1)))
	if err := s.renew(); err != nil {
		return err
	}
	return s.Replicate(ctx, primary, address)
}

// Replicate makes a running server a read-only replica, as in a switchover. It keeps its data and its connections.
func (s *Server) Replicate(ctx context.Context, primary *Server, address string) error {
	host, port, err := net.SplitHostPort(cmp.Or(address, primary.Address()))
	if err != nil {
		return err
	}
	s.options = append(s.options, "--read-only")
	change := either("CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %s, MASTER_USER = 'admin', MASTER_CONNECT_RETRY = 1, MASTER_USE_GTID = slave_pos",
		"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '%s', SOURCE_PORT = %s, SOURCE_USER = 'admin', SOURCE_CONNECT_RETRY = 1, SOURCE_AUTO_POSITION = 1")
	if _, err := s.Ask(ctx, "SET GLOBAL read_only = ON; "+fmt.Sprintf(change, host, port)+"; START REPLICA"); err != nil {
		return err
	}
	return s.CatchUp(ctx, primary)
}

// CatchUp waits until a replica has applied everything that its primary has committed.
func (s *Server) CatchUp(ctx context.Context, primary *Server) error {
	written, err := primary.Ask(ctx, either("SELECT @@gtid_binlog_pos", "SELECT @@global.gtid_executed"))
	if err != nil {
		return err
	}
	return s.await(ctx, "SELECT "+either("MASTER_GTID_WAIT", "WAIT_FOR_EXECUTED_GTID_SET")+"('"+written+"', 1)", "0")
}

// Stall makes a replica stop applying what it receives, until resume is called.
func (s *Server) Stall(ctx context.Context) (resume func() error, err error) {
	_, err = s.Ask(ctx, "STOP REPLICA SQL_THREAD")
	return func() error {
		_, err := s.Ask(ctx, "START REPLICA SQL_THREAD")
		return err
	}, err
}

// Promote makes a replica the primary. What it has not applied yet is lost.
func (s *Server) Promote(ctx context.Context) error {
	s.options = append(s.options, "--read-only=OFF")
	_, err := s.Ask(ctx, "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF")
	return err
}
