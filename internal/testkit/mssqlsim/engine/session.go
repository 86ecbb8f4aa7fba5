package engine

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/value"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/locks"
)

// Login is what a client sends when it logs in.
type Login struct {
	User, Password string
	Database       string // empty for the node's database
	ReadIntent     bool   // ApplicationIntent=ReadOnly
}

// Errors are the errors of a refused login, in the order in which a real server sends them.
type Errors []*sqlerr.Error

func (e Errors) Error() string {
	return errors.Join(e.Unwrap()...).Error()
}

// Unwrap lets errors.Is and errors.As find the individual errors.
func (e Errors) Unwrap() []error {
	all := make([]error, len(e))
	for i, one := range e {
		all[i] = one
	}
	return all
}

// Session is one connection. Only one goroutine may use it at a time; Kill may be called from others.
type Session struct {
	node       *Node
	id         uint64
	who        principal
	readIntent bool
	locks      *locks.Session

	settings
	isolation Isolation
	tx        *transaction // opened by BEGIN TRANSACTION, nil otherwise
	auto      *transaction // the autocommit transaction of the running statement, if tx is nil
	rowCount  int64        // @@ROWCOUNT
	lastError int32        // @@ERROR

	mu     sync.Mutex
	killed bool
	cancel context.CancelCauseFunc // ends the running request
}

// settings are the settings that SET changes and a reset restores.
type settings struct {
	noCount     bool
	xactAbort   bool
	implicit    bool // IMPLICIT_TRANSACTIONS
	lockTimeout time.Duration
}

// Isolation is the isolation level of a session. As on SQL Server, a reset does not change it.
type Isolation uint8

// The isolation levels. At any level other than ReadCommitted, the simulator refuses statements that use a table.
const (
	ReadCommitted Isolation = iota
	Serializable
	Snapshot
)

func defaults() settings { return settings{lockTimeout: locks.Forever} }

// Login opens a session. If the login is refused, the error is of type Errors.
func (n *Node) Login(login Login) (*Session, error) {
	failed := sqlerr.New(18456, "Login failed for user '%s'.", login.User).With(14, 1)
	who, ok := n.authenticate(login.User, login.Password)
	if !ok {
		return nil, Errors{failed}
	}
	wanted := login.Database
	if wanted == "" {
		wanted = n.database
	}
	if rows.Fold(wanted) != rows.Fold(n.database) { // 4063, not 4060, because go-mssqldb marks the database as optional
		return nil, Errors{sqlerr.New(4063, "Cannot open database \"%s\" that was requested by the login. Using the user default database \"master\" instead.", wanted).With(11, 1)}
	}
	if n.State() == Offline {
		return nil, Errors{sqlerr.New(4060, "Cannot open database \"%s\" requested by the login. The login failed.", wanted).With(11, 1), failed}
	}
	if err := n.usable(login.ReadIntent); err != nil {
		var refusal *sqlerr.Error
		errors.As(err, &refusal)
		return nil, Errors{refusal, sqlerr.New(4060, "Cannot open database \"%s\" requested by the login. The login failed.", wanted).With(11, 1), failed}
	}
	s := &Session{node: n, who: who, readIntent: login.ReadIntent, locks: n.locks.Session(), settings: defaults()}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastID++
	s.id = n.lastID
	n.sessions[s.id] = s
	return s, nil
}

// Reset implements sp_reset_connection. It rolls back, releases all locks and restores the settings, except for the
// isolation level.
func (s *Session) Reset() {
	s.rollback()
	s.settings = defaults()
	s.rowCount, s.lastError = 0, 0
}

// Close ends the session.
func (s *Session) Close() {
	s.Reset()
	s.node.mu.Lock()
	defer s.node.mu.Unlock()
	delete(s.node.sessions, s.id)
}

// Kill ends the running request, or the next one, with error 596, which also closes the connection.
func (s *Session) Kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.killed = true
	if s.cancel != nil {
		s.cancel(sqlerr.Killed())
	}
}

// started registers a request, so that Kill can end it.
func (s *Session) started(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel = cancel
	if s.killed {
		cancel(sqlerr.Killed())
	}
	return ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.cancel = nil
		cancel(nil)
	}
}

// catalog returns the catalog that the session sees, and whether only this session sees that version.
func (s *Session) catalog() (catalog *rows.Catalog, own bool) {
	for _, tx := range []*transaction{s.tx, s.auto} {
		if tx != nil {
			if c, changed := tx.rows.Catalog(); changed {
				return c, true
			}
		}
	}
	c, _ := s.node.Data().Catalog()
	return c, false
}

// Param is a typed parameter of a request.
type Param struct {
	Name  string // including the @
	Type  value.Type
	Value any
}

// Request is a batch, or a call of sp_executesql with parameters.
type Request struct {
	SQL    string
	Params []Param
	// Procedure is true if the SQL was sent through sp_executesql. In that case the session's settings are restored
	// after the request, and it is an error if the request changes @@TRANCOUNT.
	Procedure bool
}

// Execute runs a request and writes its response to the sink. It returns an error only if ctx was canceled during the
// request, and that error is the context's cause. The uncommitted work of the running statement is then rolled back,
// but an open transaction stays open unless XACT_ABORT is on.
func (s *Session) Execute(ctx context.Context, request Request, sink Sink) error {
	ctx, done := s.started(ctx)
	defer done()
	before := s.depth()
	if request.Procedure {
		settings, isolation := s.settings, s.isolation
		defer func() { s.settings, s.isolation = settings, isolation }()
	}
	f := &frame{session: s, ctx: ctx, sink: sink}
	err := f.batch(request.SQL, request.Params)
	var raised *sqlerr.Error
	switch {
	case err == nil:
		if s.tx != nil && s.tx.doomed {
			s.rollbackAnnounced(sink)
			f.report(sqlerr.DoomedAtEnd())
		}
		if after := s.depth(); request.Procedure && after != before {
			f.report(sqlerr.TransactionCount(before, after))
		}
		return nil
	case errors.Is(err, errEnded):
		return nil
	case errors.As(err, &raised):
		if s.xactAbort || raised.Scope == sqlerr.EndsSession {
			s.rollbackAnnounced(sink)
		}
		f.report(raised)
		return nil
	default: // the context has ended the request
		if s.xactAbort {
			s.rollbackAnnounced(sink)
		}
		return err
	}
}

// depth returns @@TRANCOUNT.
func (s *Session) depth() int {
	if s.tx == nil {
		return 0
	}
	return s.tx.depth
}
