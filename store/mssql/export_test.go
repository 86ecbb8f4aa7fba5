package mssql

import (
	"database/sql"
	"time"

	mssqldb "github.com/microsoft/go-mssqldb"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/memnet"
)

// Network is where the simulated servers of the tests listen. It works in fake time, which stands still while a goroutine waits for
// a real socket.
var Network memnet.Network

// OpenSim is Open on Network.
func OpenSim(dsn string, cfg Config) (*Store, error) {
	s, err := Open(dsn, cfg)
	if err != nil {
		return nil, err
	}
	s.pool.own.dialer = &Network
	for _, r := range s.replicas.Nodes {
		r.pool.own.dialer = &Network
	}
	return s, nil
}

// Quiet makes all connections of the store's pool count as idle for long.
func Quiet(s *Store) {
	b := s.pool.sessions.(*borrowedSessions)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.answered = time.Time{}
}

// Settle waits until the sweep and the logins of a store have ended. Only then are all its connections idle.
func Settle(s *Store) {
	s.sweeper.Wait()
	if own, ok := s.pool.sessions.(*ownSessions); ok {
		own.openers.Wait()
	}
}

// OpenPool is sql.OpenDB with the connections of OpenConnector.
func OpenPool(c *mssqldb.Connector) *sql.DB {
	db := connect(c, 0).db
	db.SetMaxIdleConns(2)
	return db
}

// Connections returns how many connections the store has open.
func Connections(s *Store) int { return s.pool.db.Stats().OpenConnections }

// SetDialer replaces the network of a store from Open.
func SetDialer(s *Store, dialer mssqldb.Dialer) { s.pool.own.dialer = dialer }

// Slots is the number of statements in flight at which callers begin to share one.
const Slots = slots

// Prepared returns how many batches the idle sessions of a store from Open have prepared.
func Prepared(s *Store) (n int) {
	o := s.pool.sessions.(*ownSessions)
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, idle := range o.idle {
		for _, u := range idle.batches {
			if u.execute != "" {
				n++
			}
		}
	}
	return n
}
