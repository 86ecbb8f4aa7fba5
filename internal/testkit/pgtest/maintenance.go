package pgtest

import (
	"errors"
	"os"
	"path/filepath"
)

// Upgrade stops the server, moves its data and settings to a new installation with pg_upgrade, and starts it again. The
// version stays the same, but as after a major upgrade, the server has a new system identifier and is on timeline 1.
// It needs PostgreSQL 15 or later.
func (s *Server) Upgrade() error {
	bin, err := programs()
	if err != nil {
		return err
	}
	old := s.data + ".old"
	if err := errors.Join(s.Stop(), os.Rename(s.data, old), initdb(s.data)); err != nil {
		return err
	}
	// pg_upgrade reaches its temporary servers through a socket in its working directory.
	if err := runIn(old, "pg_upgrade", "-b", bin, "-B", bin, "-d", old, "-D", s.data, "-U", "postgres", "--link", "--no-sync"); err != nil {
		return err
	}
	const config = "postgresql.conf"
	if err := errors.Join(os.Rename(filepath.Join(old, config), filepath.Join(s.data, config)), os.RemoveAll(old)); err != nil {
		return err
	}
	return s.Up()
}

// Snapshot takes a base backup of the running server. restore can be called once. It replaces a server's data with the
// backup, and starts that server as a primary on the backup's timeline.
func (s *Server) Snapshot() (restore func(to *Server) error, _ error) {
	backup := s.data + ".snapshot"
	return func(to *Server) error {
		if err := errors.Join(to.remove(), os.Rename(backup, to.data)); err != nil {
			return err
		}
		return to.Up()
	}, s.copyTo(backup)
}
