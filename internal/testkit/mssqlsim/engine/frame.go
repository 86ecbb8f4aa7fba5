package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/rows"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/locks"
)

// errEnded says that the batch has ended and that its client has got the error.
var errEnded = errors.New("engine: the batch has ended")

// flow is how control leaves a statement.
type flow uint8

const (
	goOn flow = iota
	breakLoop
)

// step is a compiled statement. It has no state, so several sessions may run it at once. Its error is a *sqlerr.Error
// that a TRY may catch, errEnded, or the cause of the context's end.
type step func(f *frame) (flow, error)

// frame is a running batch.
type frame struct {
	session *Session
	ctx     context.Context // a frame lives as long as its request
	sink    Sink
	vars    []any
	tables  []*localTable
	try     int             // the number of TRY blocks around the running statement
	caught  []*sqlerr.Error // the errors of the CATCH blocks around it, innermost last

	condition bool // the result of the last IF or WHILE condition
	running
}

// running is the state of the running statement.
type running struct {
	leaf     *leaf
	now      time.Time
	snapshot *rows.Snapshot
	redoing  bool         // on a secondary: reads use a snapshot and ignore lock hints
	reads    *locks.Owner // owns the locks that end with the statement
	saved    map[*localTable][]rows.Row
	open     bool // a result set has begun but not ended
}

// localTable is a table variable. Transactions do not affect it, but a failed statement leaves it unchanged.
type localTable struct {
	table *rows.Table
	rows  []rows.Row
	keys  map[string]bool // the keys of its rows, or nil if not built yet
}

// save keeps the rows as they are before the running statement first changes them.
func (f *frame) save(t *localTable) {
	if f.saved == nil {
		f.saved = map[*localTable][]rows.Row{}
	}
	if _, ok := f.saved[t]; !ok {
		f.saved[t] = slices.Clip(t.rows) // so append copies the slice
	}
}

// batch compiles and runs a batch with its parameters.
func (f *frame) batch(text string, params []Param) error {
	program, err := f.session.compiled(text, params)
	if err != nil {
		return err
	}
	f.vars = make([]any, program.symbols.size)
	for i, p := range params {
		f.vars[i] = p.Value
	}
	f.tables = make([]*localTable, len(program.symbols.tables))
	f.session.node.work.tableVariables.Add(int64(len(f.tables)))
	for _, table := range program.symbols.tables {
		f.tables[table.slot] = &localTable{table: table.table}
	}
	_, err = program.run(f)
	return err
}

// pass reports to gates and faults that the running statement has reached a point.
func (f *frame) pass(point Point) error {
	return f.session.node.traps.meet(f.ctx, Visit{Point: point, Session: f.session, Statement: f.leaf.text})
}

// report sends an error to the client.
func (f *frame) report(e *sqlerr.Error) {
	f.sink.Error(e)
	if f.open {
		f.open = false
		f.sink.Done(CommandSelect, NoCount)
	}
}

// done reports the end of a statement and the number of affected rows.
func (f *frame) done(command Command, count int64) {
	f.session.rowCount = count
	if f.session.noCount {
		count = NoCount
	}
	f.open = false
	f.sink.Done(command, count)
}

// fail decides what an error ends. It returns nil if the batch continues.
func (f *frame) fail(err error) error {
	var e *sqlerr.Error
	if !errors.As(err, &e) {
		return err
	}
	s := f.session
	e = e.At(f.leaf.line)
	s.lastError, s.rowCount = e.Number, 0
	if e.Scope >= sqlerr.EndsCompilation {
		return e
	}
	if f.try > 0 {
		if f.open {
			f.open = false
			f.sink.Done(f.leaf.command, NoCount)
		}
		if s.tx != nil && (s.xactAbort || e.Scope == sqlerr.EndsTransaction) {
			s.tx.doomed = true
		}
		return e
	}
	f.report(e)
	if e.Scope == sqlerr.EndsTransaction || s.xactAbort {
		s.rollbackAnnounced(f.sink)
		return errEnded
	}
	if e.Scope == sqlerr.EndsBatch {
		return errEnded
	}
	return nil
}

// atomically runs the body of a statement. After an error, nothing of it remains. Without an open transaction, the
// statement gets its own one, which is committed at the end.
func (f *frame) atomically(body func() error) (err error) {
	s := f.session
	mark := 0
	if s.tx != nil {
		mark = s.tx.rows.Size()
	}
	node := s.node
	f.redoing = node.State() != Online
	if f.redoing || node.rcsi.Load() {
		f.snapshot = node.Data().Snapshot()
	}
	defer func() {
		if f.reads != nil {
			f.reads.UnlockAll()
		}
		if f.snapshot != nil {
			f.snapshot.Close()
		}
		if err != nil && s.auto != nil { // not committed
			s.auto.rows.Undo(0)
			s.auto.locks.UnlockAll()
			s.auto = nil
		}
	}()
	err = body()
	committed := false
	if err == nil && s.auto != nil {
		err = s.commit(f.ctx, s.auto, f.leaf.text)
		committed = s.auto == nil
	}
	if err != nil && !committed {
		if s.tx != nil {
			s.tx.rows.Undo(mark)
		}
		for table, was := range f.saved {
			table.rows, table.keys = was, nil
		}
	}
	return err
}
