package mysql

import (
	"context"
	"database/sql/driver"
	"errors"
	"sync/atomic"
	"time"
)

// OpenRewriting is like Open, but the Store passes each batch through rewrite before sending it.
func OpenRewriting(address string, cfg Config, rewrite func(text string) string) (*Store, error) {
	return open(address, cfg, func(to connector) driver.Connector { return rewriter{to, rewrite} })
}

// SetMaxIdle makes a Store close its idle connections after d.
func (s *Store) SetMaxIdle(d time.Duration) { s.pool.SetMaxIdle(d) }

// KeepSurplus makes a new store keep the connections that it no longer needs.
func KeepSurplus(s *Store) *Store {
	s.pool.KeepSurplus()
	return s
}

// Settle waits until the sweep and the logins of a Store have ended.
func (s *Store) Settle() {
	s.sweeper.Wait()
	for s.pool.LoggingIn() {
		time.Sleep(time.Millisecond)
	}
}

// WaitTimeout returns the wait_timeout of one of the Store's sessions.
func (s *Store) WaitTimeout(ctx context.Context) (time.Duration, error) {
	found, err := s.pairs(ctx, "test", "SELECT 'seconds', @@session.wait_timeout")
	if err != nil {
		return 0, err
	}
	return time.ParseDuration(found["seconds"] + "s")
}

// ExecuteSQL returns the statement that runs the prepared block of an Acquire.
func (s *Store) ExecuteSQL() string { return frequentBlocks(s.table)[0].execute }

// UseLists makes a Store use the list form of each batch even for a single claim.
func (s *Store) UseLists() {
	batches := []*batchText{&s.renewals, &s.lockedRenewal, &s.get}
	for _, w := range []*write{s.inserts, s.polls, s.insertsAfterWait, s.takeovers, s.handoffs, s.nextWaiters, s.pollTimes, s.releases, s.finishes} {
		batches = append(batches, &w.skipping, &w.waiting)
	}
	for _, t := range batches {
		t.one = `@claims = NULL;
		SET @claims = JSON_ARRAY(JSON_ARRAY(HEX(@name), IF(@waiter_row = CONCAT('leasehold/next/', @name), '', HEX(@waiter_row)),
			 HEX(@owner), HEX(@other), HEX(@note), @ttl, @waited)), ` + t.many
	}
}

type rewriter struct {
	connector
	rewrite func(string) string
}

func (r rewriter) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := r.connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return rewriting{conn.(*connection), r.rewrite}, nil
}

type rewriting struct {
	*connection
	rewrite func(string) string
}

func (r rewriting) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	return r.connection.QueryContext(ctx, r.rewrite(text), args)
}

// OpenRotating is like OpenRewriting, but each batch goes to the next host of the address.
func OpenRotating(address string, rewrite func(text string) string) (*Store, error) {
	return open(address, Config{}, func(to connector) driver.Connector { return rotator{to, rewrite, new(atomic.Int64)} })
}

type rotator struct {
	connector
	rewrite func(string) string
	texts   *atomic.Int64
}

func (r rotator) Connect(ctx context.Context) (driver.Conn, error) {
	c := &rotating{rotator: r}
	for _, at := range r.address.Hosts {
		conn, err := r.login(ctx, at, nil)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		r.seen.note(conn.cluster)
		c.connection = conn
		c.all = append(c.all, c.connection)
	}
	return c, nil
}

// rotating has a connection to each host.
type rotating struct {
	*connection
	rotator rotator
	all     []*connection
}

func (r *rotating) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	return r.all[int(r.rotator.texts.Add(1))%len(r.all)].QueryContext(ctx, r.rotator.rewrite(text), args)
}

func (r *rotating) Close() (err error) {
	for _, c := range r.all {
		err = errors.Join(err, c.Close())
	}
	return err
}

// Create runs the script that creates the tables, even under a name that EnsureSchema refuses.
func (s *Store) Create(ctx context.Context) error { return s.create(ctx) }
