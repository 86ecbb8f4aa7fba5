package sqlpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/store"
)

func TestOnlyAStatementThatHasChangedNothingIsSentAgain(t *testing.T) {
	unfit, denied := errors.New("the session is unfit"), errors.New("permission denied")
	strict := engine
	strict.Unusable = func(err error) bool { return errors.Is(err, unfit) || errors.Is(err, errHalfDone) }
	strict.NotApplied = func(err error) bool { return errors.Is(err, unfit) || errors.Is(err, denied) }
	withoutUnusable := strict
	withoutUnusable.Unusable = nil

	for name, test := range map[string]struct {
		engine  Engine
		results []error // of the first statements; later ones succeed
		sent    int
		works   bool
	}{
		"a dead connection":         {strict, []error{driver.ErrBadConn}, 2, true},
		"an unfit session":          {strict, []error{unfit}, 2, true},
		"every session is unfit":    {strict, []error{unfit, unfit, unfit}, 2, false},
		"it may have been applied":  {strict, []error{errHalfDone}, 1, false},
		"the session is not why":    {strict, []error{denied}, 1, false},
		"the engine has no proof":   {engine, []error{errHalfDone}, 1, false},
		"the engine blames nothing": {withoutUnusable, []error{denied}, 1, false},
	} {
		bubble(t, name, func(t *testing.T) {
			sent := 0
			p := Open(&server{query: func(context.Context, string) error {
				sent++
				if sent > len(test.results) {
					return nil
				}
				return test.results[sent-1]
			}}, Config{Engine: test.engine})
			defer p.Close()

			err := p.Query(t.Context(), Call{}, func() {}, func(*sql.Rows) error { return nil })

			assert.Equal(t, test.works, !errors.Is(err, store.ErrUnavailable), err)
			assert.Equal(t, test.sent, sent)
		})
	}
}

func TestRetryDoesNotUseWhatAnotherSessionHasPrepared(t *testing.T) {
	unfit := errors.New("the session is unfit")
	for name, first := range map[string]struct{ prepare, query error }{
		"a dead connection":                 {query: driver.ErrBadConn},
		"an unfit session":                  {query: unfit},
		"a dead connection while preparing": {prepare: driver.ErrBadConn},
	} {
		bubble(t, name, func(t *testing.T) {
			attempts := 0
			preparing := engine
			preparing.Unusable = func(err error) bool { return errors.Is(err, unfit) }
			preparing.NotApplied = preparing.Unusable
			preparing.Shorten = func(_ context.Context, _ *sql.Conn, statement string, _ []any) (string, error) {
				attempts++
				if attempts == 1 && first.prepare != nil {
					return "", first.prepare
				}
				return fmt.Sprint(statement, " in session ", attempts), nil
			}

			var executed []string
			p := Open(&server{query: func(_ context.Context, text string) error {
				if attempts == 1 {
					return first.query
				}
				executed = append(executed, text)
				return nil
			}}, Config{Engine: preparing})
			defer p.Close()

			err := p.Query(t.Context(), Call{SQL: "renew", Frequent: true}, func() {}, Into())

			assert.NoError(t, err)
			assert.Equal(t, []string{"renew in session 2"}, executed)
		})
	}
}

func TestRetriesStop(t *testing.T) {
	query := func(p *Pool) error {
		return p.Query(context.Background(), Call{}, func() {}, func(*sql.Rows) error { return nil })
	}

	bubble(t, "after a login has failed", func(t *testing.T) {
		s := &server{login: func(context.Context) error { return errBroken }}
		p := Open(s, Config{Engine: engine})
		defer p.Close()
		assert.ErrorIs(t, query(p), errBroken)
		assert.EqualValues(t, 1, s.begun.Load())
	})

	bubble(t, "after the response has begun", func(t *testing.T) {
		sent := 0
		p := Open(&server{rowsErr: driver.ErrBadConn, query: func(context.Context, string) error {
			sent++
			return nil
		}}, Config{Engine: engine})
		defer p.Close()
		assert.ErrorIs(t, query(p), store.ErrUnclear)
		assert.Equal(t, 1, sent)
	})

	bubble(t, "after a success, although more sessions are idle", func(t *testing.T) {
		results := []error{errHalfDone, nil}
		db := sql.OpenDB(&server{query: func(context.Context, string) error {
			result := results[0]
			results = results[1:]
			return result
		}})
		defer db.Close()
		first, err := db.Conn(t.Context())
		assert.NoError(t, err)
		assert.NoError(t, errors.Join(db.PingContext(t.Context()), first.Close())) // leaves two idle sessions

		e := engine
		e.NotApplied = e.Unusable
		p := Borrow(db, Config{Engine: e})
		defer p.Close()
		assert.NoError(t, query(p))
		assert.Empty(t, results)
	})
}
