package postgres

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
)

// This file lets the store read from a strict standby, which is one whose default isolation level is SERIALIZABLE.
// PostgreSQL refuses every query at that level on a standby, so the store runs its reads there at READ COMMITTED.
//
// The server does not announce its default level, and asking would cost all other servers a statement. The store
// therefore learns the level from the first refusal.

// readCommittedSQL precedes other statements in the same round trip, and sets the level of only their transaction. The
// session keeps its default, because it may belong to the application or a pooler. The more usual SET TRANSACTION would
// write a warning to the server's log.
const readCommittedSQL = `SET transaction_isolation = 'read committed'`

// refusesLevel reports whether err is the refusal of a strict standby. Many errors share its code, and its text may be
// translated, so refusesLevel recognizes it by the server's function that raises it.
func refusesLevel(err error) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && refusal.Code == notSupported && refusal.Routine == "GetSerializableTransactionSnapshot"
}

// maxStrictStandbys limits the addresses that a pool remembers, because a host name may keep leading to new ones.
const maxStrictStandbys = 64

// strictStandbys remembers the addresses of strict standbys, because a server logs each refusal. The zero value is empty.
type strictStandbys struct {
	// parent lets the pool for a single node use what the store's main pool has learned. The two do not share one list,
	// because a pooler can give a standby the address of the primary, and every write would then remove that address.
	parent atomic.Pointer[strictStandbys]

	mu        sync.Mutex
	addresses []string // the oldest comes first
}

// has reports whether a connection leads to an address at which a standby has refused the default level. That server may
// have been promoted since.
func (s *strictStandbys) has(conn net.Conn) bool {
	if parent := s.parent.Load(); parent != nil && parent.has(conn) {
		return true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.addresses, isAddressOf(conn))
}

// add records that the server of a connection has refused the default level.
func (s *strictStandbys) add(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.addresses, isAddressOf(conn)) {
		return
	}
	if len(s.addresses) == maxStrictStandbys {
		s.addresses = slices.Delete(s.addresses, 0, 1)
	}
	s.addresses = append(s.addresses, remoteAddress(conn))
}

// remove records that the server of a connection has turned out to be a primary.
func (s *strictStandbys) remove(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addresses = slices.DeleteFunc(s.addresses, isAddressOf(conn))
}

func isAddressOf(conn net.Conn) func(string) bool {
	return func(address string) bool { return address == remoteAddress(conn) }
}

// remoteAddress also accepts a connection from an application's dialer that has no address.
func remoteAddress(conn net.Conn) string { return fmt.Sprint(conn.RemoteAddr()) }
