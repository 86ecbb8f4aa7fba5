package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	driver "modernc.org/sqlite"

	"github.com/aaravsoft/leasehold/store"
)

// conn is a connection to the file, with its prepared statements. Only one call uses it at a time.
//
// Statements run without a cancelable context, because a statement that always runs to completion has a known outcome.
// That costs little: they take microseconds, except for a COMMIT that waits for the disk. The only long wait is for
// other processes, and conn never does that. If another connection has locked the file, a statement fails at once, and
// the Store retries it.
type conn struct {
	db   *sql.DB
	c    *sql.Conn
	path string // without symbolic links, because SQLite keeps its other files beside the real file

	begin         *sql.Stmt
	commit        *sql.Stmt
	rollback      *sql.Stmt
	find          *sql.Stmt
	put           *sql.Stmt
	remove        *sql.Stmt
	bumpToken     *sql.Stmt
	page          *sql.Stmt
	listRange     *sql.Stmt
	removeExpired *sql.Stmt
	survey        *sql.Stmt
	prepared      []*sql.Stmt // all of the above, for close

	beside map[string]os.FileInfo // the -wal and -shm files that this connection uses
	broken bool                   // an error has left the connection in an unknown state, so it must be closed
}

const columns = `name, owner, metadata, token, acquired, renewed, expires, boot_id, boot_expires`

// isExpired is the condition left(now) <= 0 in SQL. ?1 is the boot ID, ?2 the boot clock and ?3 the wall clock.
const isExpired = `CASE WHEN boot_id = ?1 AND ?1 <> '' THEN boot_expires <= ?2 ELSE expires <= ?3 END`

// Each connection prepares these statements, which statements.sql explains.
const (
	findSQL = `SELECT ` + columns + `
FROM leases
WHERE name = ?`

	putSQL = `INSERT OR REPLACE INTO leases (` + columns + `)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)`

	removeSQL = `DELETE FROM leases
WHERE name = ?
	AND owner = ?`

	drawTokenSQL = `UPDATE tokens
SET last = max(last + 1, ?)
RETURNING last`

	pageSQL = `SELECT ` + columns + `
FROM leases
WHERE name >= ?
ORDER BY name
LIMIT ?`

	listRangeSQL = `SELECT name, ` + isExpired + `
FROM leases
WHERE name > ?4
	AND name <= ?5
ORDER BY name`

	removeExpiredSQL = `DELETE FROM leases
WHERE name = ?4
	AND ` + isExpired
)

func dial(path string) (*conn, error) {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}

	connector, err := driver.NewConnector(fileURI(path))
	if err != nil {
		return nil, err
	}

	db := sql.OpenDB(connector)
	c, err := db.Conn(context.Background())
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &conn{db: db, c: c, path: path}, nil
}

// fileURI returns the path as a URI, so that none of its characters has a special meaning for SQLite or the driver.
// mode=rw stops SQLite from creating a missing file, which would get the wrong permissions.
func fileURI(path string) string {
	path = filepath.ToSlash(path)
	if !strings.HasPrefix(path, "/") {
		path = "/" + path // C:/…
	}
	return "file://" + (&url.URL{Path: path}).EscapedPath() + "?mode=rw&_error_rc=1"
}

// prepare prepares all statements, and notes the identity of the -wal and -shm files. The tables must already exist.
func (c *conn) prepare() error {
	for _, s := range []struct {
		stmt **sql.Stmt
		text string
	}{
		{&c.begin, `BEGIN IMMEDIATE`},
		{&c.commit, `COMMIT`},
		{&c.rollback, `ROLLBACK`},
		{&c.find, findSQL},
		{&c.put, putSQL},
		{&c.remove, removeSQL},
		{&c.bumpToken, drawTokenSQL},
		{&c.page, pageSQL},
		{&c.survey, surveySQL},
		{&c.listRange, listRangeSQL},
		{&c.removeExpired, removeExpiredSQL},
	} {
		stmt, err := c.c.PrepareContext(context.Background(), s.text) //nolint:sqlclosecheck // close does
		if err != nil {
			return err
		}
		*s.stmt = stmt
		c.prepared = append(c.prepared, stmt)
	}

	c.beside = make(map[string]os.FileInfo)
	for _, suffix := range []string{"-wal", "-shm"} {
		info, err := os.Stat(c.path + suffix)
		if err != nil {
			return fmt.Errorf("the file that SQLite has just made is gone: %w", err)
		}
		c.beside[c.path+suffix] = info
	}
	return nil
}

// run executes a prepared statement that returns nothing.
func run(stmt *sql.Stmt, args ...any) error {
	_, err := stmt.ExecContext(context.Background(), args...)
	return err
}

func (c *conn) exec(text string) error {
	_, err := c.c.ExecContext(context.Background(), text)
	return err
}

// stopFlushing lets commits return without waiting for the disk, until resume is called. Such commits survive the crash
// of a process, but a power failure may undo them. The next ordinary commit flushes them too, because all commits go to
// the same log.
func (c *conn) stopFlushing() (resume func()) {
	_ = c.exec(`PRAGMA synchronous = NORMAL`) // if it fails, commits are only slower
	return func() {
		if c.broken {
			return
		}
		err := c.exec(`PRAGMA synchronous = FULL`)
		c.broken = err != nil
	}
}

// close closes the connection, which rolls back an open transaction. It closes the statements first, because
// database/sql does not close those of a sql.Conn, and SQLite keeps the file open as long as a statement exists.
func (c *conn) close() error {
	var errs []error
	for _, stmt := range c.prepared {
		errs = append(errs, stmt.Close())
	}
	errs = append(errs, c.c.Close())
	errs = append(errs, c.db.Close())
	return errors.Join(errs...)
}

// rows runs a query and reads all its rows, so that no cursor stays open.
func rows(stmt *sql.Stmt, args ...any) ([]row, error) {
	found, err := stmt.QueryContext(context.Background(), args...)
	if err != nil {
		return nil, err
	}
	defer found.Close()

	var list []row
	for found.Next() {
		var r row
		err := found.Scan(&r.name, &r.owner, &r.metadata, &r.token,
			&r.acquired, &r.renewed, &r.expires.wall, &r.expires.bootID, &r.expires.boot)
		if err != nil {
			return nil, err
		}
		list = append(list, r)
	}
	return list, found.Err()
}

// querier is a connection or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// texts runs a query that has a single column, and returns its values.
func texts(ctx context.Context, q querier, query string, args ...any) (list []string, _ error) {
	found, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer found.Close()

	for found.Next() {
		var text string
		if err := found.Scan(&text); err != nil {
			return nil, err
		}
		list = append(list, text)
	}
	return list, found.Err()
}

// tx is an open write transaction. No other connection can write to the file until it ends.
type tx struct {
	*conn
	now   reading // the time just after the transaction locked the file
	wrote bool    // there is something to commit
}

// row returns the row for a name, or nil if there is none.
func (t *tx) row(name string) (*row, error) {
	list, err := rows(t.find, name)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return &list[0], nil
}

// save inserts or replaces the row.
func (t *tx) save(r *row) error {
	t.wrote = true
	return run(t.put, r.name, r.owner, r.metadata, r.token,
		r.acquired, r.renewed, r.expires.wall, r.expires.bootID, r.expires.boot)
}

func (t *tx) delete(r *row) error {
	t.wrote = true
	return run(t.remove, r.name, r.owner)
}

// token returns the next fencing token, which becomes visible in the same commit as its grant. The token is at least
// the wall clock's time in microseconds, so that tokens keep increasing after an old copy of the file is restored.
func (t *tx) token() (int64, error) {
	t.wrote = true
	var token int64
	err := t.bumpToken.QueryRowContext(context.Background(), t.now.wall/1000).Scan(&token)
	return token, err
}

// row is a row of the table leases.
type row struct {
	name     string
	owner    string
	metadata sql.NullString
	token    int64

	acquired int64 // wall clock, only for display
	renewed  int64 // wall clock, only for display
	expires  reading
}

func (r *row) left(now reading) time.Duration { return r.expires.sub(now) }

// newRow returns the row for a lease that expires l.Left after now. old is the row that it replaces, or nil.
func newRow(l store.Lease, old *row, now reading) *row {
	r := &row{
		name:     l.Name,
		owner:    l.Owner,
		metadata: text(l.Metadata),
		acquired: l.Acquired.UnixNano(),
		renewed:  l.Renewed.UnixNano(),
	}

	if old != nil {
		r.expires = old.expires
	}

	r.expireIn(l.Left, now)
	return r
}

// expireIn makes the row expire left after now. If it already does, the stored expiry is kept. Recomputing it would
// shift its wall clock time slightly, because the two clocks do not run at exactly the same speed.
func (r *row) expireIn(left time.Duration, now reading) {
	if r.left(now) != left {
		r.expires = now.add(left)
	}
}

// lease returns the row as a client sees it, or the zero Lease if r is nil. The token is left out, because only the
// result of an Acquire has one.
func (r *row) lease(now reading) store.Lease {
	if r == nil {
		return store.Lease{}
	}

	return store.Lease{
		Name:     r.name,
		Owner:    r.owner,
		Metadata: r.metadata.String,
		Acquired: time.Unix(0, r.acquired).UTC(),
		Renewed:  time.Unix(0, r.renewed).UTC(),
		Expires:  time.Unix(0, r.expires.wall).UTC(),
		Left:     max(0, r.left(now)),
	}
}

// text converts metadata for the table, where empty metadata is stored as NULL.
func text(s string) sql.NullString { return sql.NullString{String: s, Valid: s != ""} }
