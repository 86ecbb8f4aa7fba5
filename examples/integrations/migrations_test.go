package integrations

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/golang-migrate/migrate/v4"
	_ "github.com/golang-migrate/migrate/v4/database/sqlite"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

const instances = 3

// TestGoose has three instances migrate one database when they start.
func TestGoose(t *testing.T) {
	path, st := filepath.Join(t.TempDir(), "app.db"), memory.New()
	var runs atomic.Int64
	work := &goose.GoFunc{RunDB: func(context.Context, *sql.DB) error {
		runs.Add(1)
		time.Sleep(50 * time.Millisecond)
		return nil
	}}
	var all errgroup.Group
	for range instances {
		db, err := sql.Open("sqlite", path)
		require.NoError(t, err)
		defer db.Close()
		locks, err := mutex.New(st, mutex.Config{})
		require.NoError(t, err)
		defer locks.Close(context.Background())

		provider, err := goose.NewProvider(goose.DialectSQLite3, db, nil,
			goose.WithGoMigrations(goose.NewGoMigration(1, work, nil)),
			goose.WithLocker(&GooseLocker{Locks: locks, Name: "migrations"}))
		require.NoError(t, err)
		_, err = provider.GetDBVersion(t.Context()) // creates goose's own table
		require.NoError(t, err)
		all.Go(func() error {
			_, err := provider.Up(t.Context())
			return err
		})
	}
	require.NoError(t, all.Wait())
	require.EqualValues(t, 1, runs.Load())
}

// migrateVar makes this program a golang-migrate, for the database that it names.
const migrateVar = "INTEGRATIONS_MIGRATE"

func TestMain(m *testing.M) {
	path := os.Getenv(migrateVar)
	if path == "" {
		os.Exit(m.Run())
	}
	if err := migrateUp(path); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func migrateUp(path string) error {
	files, err := iofs.New(fstest.MapFS{
		"1_create.up.sql": {Data: []byte("CREATE TABLE accounts (id INTEGER PRIMARY KEY)")},
		"2_fill.up.sql":   {Data: []byte("INSERT INTO accounts VALUES (NULL)")},
	}, ".")
	if err != nil {
		return err
	}
	m, err := migrate.NewWithSourceInstance("iofs", files, "sqlite://"+path)
	if err != nil {
		return err
	}
	if err = m.Up(); errors.Is(err, migrate.ErrNoChange) {
		return nil
	}
	return err
}

// TestMigrate has three machines run golang-migrate at the same time, each under leasehold run.
func TestMigrate(t *testing.T) {
	dir := t.TempDir()
	leasehold, path := filepath.Join(dir, "leasehold.exe"), filepath.Join(dir, "app.db")
	out, err := exec.Command("go", "build", "-C", "../..", "-o", leasehold, "./cmd/leasehold").CombinedOutput()
	require.NoError(t, err, "%s", out)
	self, err := os.Executable()
	require.NoError(t, err)
	var all errgroup.Group
	for range instances {
		all.Go(func() error {
			cmd := exec.Command(leasehold, "run", "migrations", "--", self)
			cmd.Env = append(os.Environ(), "LEASEHOLD_STORE=sqlite:"+filepath.Join(dir, "locks.db"), migrateVar+"="+path)
			out, err := cmd.CombinedOutput()
			if err != nil {
				return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
			}
			return nil
		})
	}
	require.NoError(t, all.Wait())

	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	var n int
	require.NoError(t, db.QueryRow("SELECT COUNT(*) FROM accounts").Scan(&n))
	require.Equal(t, 1, n)
}
