package pgtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Standby starts a standby of the server, which is removed when the test ends. name identifies it in
// synchronous_standby_names. The standby replicates from address, which can be a faulty proxy in front of the server.
// If address is empty, it connects to the server directly.
func (s *Server) Standby(t testing.TB, name, address string) *Server {
	t.Helper()
	standby, err := newServer()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, standby.remove()) })
	require.NoError(t, s.copyTo(standby.data))
	require.NoError(t, standby.follow(cmp.Or(address, s.Address()), name))
	require.NoError(t, standby.begin())
	require.NoError(t, standby.CatchUp(t.Context(), s))
	return standby
}

// copyTo takes a base backup of the running server.
func (s *Server) copyTo(data string) error {
	return run("pg_basebackup", "-D", data, "-d", s.DSN(), "--checkpoint=fast", "--no-sync", "--wal-method=stream")
}

// Backup takes a base backup of the running server, and discards it.
func (s *Server) Backup() error {
	backup := s.data + ".backup"
	return errors.Join(s.copyTo(backup), os.RemoveAll(backup))
}

// Rebuild replaces the server's data and settings with a base backup of primary, and starts the server as its standby. Unlike
// [Server.Follow], it works whatever the server has been before. name and address are as for [Server.Standby].
func (s *Server) Rebuild(ctx context.Context, primary *Server, name, address string) error {
	if err := s.remove(); err != nil {
		return err
	}
	if err := primary.copyTo(s.data); err != nil {
		return err
	}
	return s.StartAsStandby(ctx, primary, name, address)
}

// StartAsStandby starts a stopped server as a standby of primary, and waits until it has caught up. The server must not have
// changes that primary lacks. name and address are as for [Server.Standby].
func (s *Server) StartAsStandby(ctx context.Context, primary *Server, name, address string) error {
	if err := s.follow(cmp.Or(address, primary.Address()), name); err != nil {
		return err
	}
	if err := s.Up(); err != nil {
		return err
	}
	return s.CatchUp(ctx, primary)
}

// CatchUp waits until a standby has replayed everything that its primary has written. Before that, promoting it may
// fail.
func (s *Server) CatchUp(ctx context.Context, primary *Server) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	written, err := primary.Ask(ctx, "SELECT pg_current_wal_lsn()::text")
	if err != nil {
		return err
	}
	for ; ; time.Sleep(10 * time.Millisecond) {
		done, err := s.Ask(ctx, "SELECT (pg_last_wal_replay_lsn() >= '"+written+"')::text")
		if err != nil {
			return fmt.Errorf("the standby does not follow: %w\n%s", err, s.Log())
		}
		if done == "true" {
			return nil
		}
	}
}

// follow configures a stopped server as a standby.
func (s *Server) follow(address, name string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	signal := filepath.Join(s.data, "standby.signal")
	if err := os.WriteFile(signal, nil, 0o600); err != nil {
		return err
	}
	if err := giveToServer(signal); err != nil {
		return err
	}
	return s.configure(fmt.Sprintf("primary_conninfo = 'host=%s port=%s user=postgres application_name=%s sslmode=disable connect_timeout=5'\n"+
		"recovery_target_timeline = 'latest'", host, port, name))
}

// Follow turns a former primary, or a standby of another server, into a standby of primary. It stops the server, undoes
// its own changes with pg_rewind, and starts it again. name and address are as for Standby.
func (s *Server) Follow(ctx context.Context, primary *Server, name, address string) error {
	if err := s.Stop(); err != nil {
		return err
	}
	// pg_rewind reads the timeline from the last checkpoint.
	if _, err := primary.Ask(ctx, "CHECKPOINT"); err != nil {
		return err
	}
	config, err := os.ReadFile(filepath.Join(s.data, "postgresql.conf")) // pg_rewind replaces it with the other server's
	if err != nil {
		return err
	}
	if err := run("pg_rewind", "-D", s.data, "--source-server", primary.DSN(), "--no-sync"); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(s.data, "postgresql.conf"), config, 0o600); err != nil {
		return err
	}
	return s.StartAsStandby(ctx, primary, name, address)
}

// Promote makes a standby the primary.
func (s *Server) Promote() error {
	return run("pg_ctl", "promote", "-D", s.data, "-w", "-t", strconv.Itoa(int(startTimeout.Seconds())))
}

// Set changes a setting of the running server, for example "recovery_min_apply_delay" to "1s".
func (s *Server) Set(name, value string) error {
	if err := s.configure(fmt.Sprintf("%s = '%s'", name, value)); err != nil {
		return err
	}
	return run("pg_ctl", "reload", "-D", s.data)
}
