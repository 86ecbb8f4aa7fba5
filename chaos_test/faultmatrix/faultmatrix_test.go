// Package faultmatrix checks that every way to hold a lock keeps the promises of Lock under every fault.
//
// The suite is a table whose rows are the [ways], and whose columns are the [faults]. A cell runs one [trial] for each
// request that its way sends, and lets the fault begin at that request. Every trial has the same checks: one holder, a
// true result, the documented timeout, and no row left behind.
//
// All cells run in fake time, with the real driver on a simulated SQL Server availability group. The faults that take no
// time also run on PostgreSQL, MariaDB or MySQL, and SQLite, without the check of timeouts. The faults of requests do not
// reach the fence and the commit of DoTx, which use the application's connection. Package outcomes disturbs commits.
package faultmatrix

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

func TestOnAvailabilityGroup(t *testing.T) {
	sample := pace.UsualOrShort(7, len(faults)) // A short run has one cell in this many, from every row and every column.
	for row, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			for column, f := range faults {
				t.Run(f.name, func(t *testing.T) {
					if reason := w.except[f.name]; reason != "" {
						t.Skip("does not apply: ", reason)
					}
					if (row+column)%sample != 0 {
						pace.SkipUnlessExhaustive(t)
					}
					synctest.Test(t, func(t *testing.T) { runCell(t, openGroup(t), w, f) })
				})
			}
		})
	}
}

func TestOnRealDatabases(t *testing.T) {
	pace.SkipUnlessExhaustive(t)
	for name, open := range map[string]func(*testing.T) *database{"PostgreSQL": openPostgres, "MySQL": openMySQL, "SQLite": openSQLite} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := open(t)
			for _, w := range ways {
				if w.overtaken && db.oneWriter { // No rival can write during the transaction.
					continue
				}
				for _, f := range faults {
					if f.instant && !w.fakeTimeOnly {
						t.Run(w.name+"/"+f.name, func(t *testing.T) { runCell(t, db, w, f) })
					}
				}
			}
		})
	}
}

// runCell lets the fault begin at each step in turn, until the way has no more steps.
func runCell(t *testing.T, db *database, w way, f fault) {
	for step := 1; !t.Failed(); step++ {
		c := newTrial(t, db, w, f, step)
		if c.run(); !c.hit.Load() {
			require.Greater(t, step, 1, "the fault has never begun")
			return
		}
	}
}
