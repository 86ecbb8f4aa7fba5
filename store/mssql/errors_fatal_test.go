package mssql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	mssqldb "github.com/microsoft/go-mssqldb"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/tds"
	"github.com/aaravsoft/leasehold/store"
)

func TestFatalErrorKeepsTheServersMessage(t *testing.T) {
	t.Parallel()
	const message = "the message of the server"
	requireMessage := func(t *testing.T, err error) {
		t.Helper()
		require.ErrorAs(t, err, new(mssqldb.ServerError))
		require.Equal(t, 1, strings.Count(err.Error(), message), err)
	}

	for name, number := range map[string]int32{"an outage": 10936, "an outage with advice": 3906, "a misconfiguration": 229} {
		fault := tds.Fault{Place: tds.AtRequest, Effect: tds.Fail(tds.Message{Number: number, Class: 20, Text: message})}

		bubble(t, name+" in the store", func(t *testing.T) {
			b := newBank(t)
			defer b.sim.Wire.Inject(fault).Off()

			_, err := b.locks.TryLock(t.Context(), "account")
			requireMessage(t, err)
			require.Contains(t, fmt.Sprint(b.store.Diagnose(t.Context())), message)

			fatal, _ := errors.AsType[mssqldb.ServerError](err)
			require.EqualError(t, &store.UnavailableError{Err: redactedError{fatal}}, "store unavailable: redacted")
			require.EqualError(t, &store.UnavailableError{Err: errors.New(fatal.Error())}, "store unavailable: "+fatal.Error())
		})
		bubble(t, name+" at the start of a transaction", func(t *testing.T) {
			b := newBank(t)
			g, err := b.locks.Lock(t.Context(), "account")
			require.NoError(t, err)
			defer b.sim.Wire.Inject(fault).Off()

			requireMessage(t, g.DoTx(b.db, pay))
		})
		bubble(t, name+" in a fence", func(t *testing.T) {
			b := newBank(t)
			requireMessage(t, b.locks.DoTx(t.Context(), b.db, "account", func(context.Context, *sql.Tx) error {
				t.Cleanup(b.sim.Wire.Inject(fault).Off)
				return nil
			}))
		})
	}
}

type redactedError struct{ cause error }

func (redactedError) Error() string   { return "redacted" }
func (e redactedError) Unwrap() error { return e.cause }
