package sqlpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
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
