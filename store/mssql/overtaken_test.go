package mssql_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
	"github.com/aaravsoft/leasehold/store"
)

// A batch commits its change, and then builds its response. In these tests another session changes the row in between. The
// response must not say that the batch has done nothing: others may have seen what it wrote.

// between holds the next statement that contains some text, and runs f meanwhile.
func (r *batching) between(text string, f func()) {
	gate := r.sim.Node.Gate(engine.BeforeStatement, engine.Match{Contains: text})
	go func() {
		defer gate.Open()
		<-gate.Arrived()
		f()
	}()
}

func (r *batching) breakLease(c store.Claim) error {
	_, err := r.Break(r.t.Context(), c.Name, c.Owner)
	return err
}

func TestRenewalThatIsOvertakenDoesNotDenyItsWrite(t *testing.T) {
	a, b := claim("a", time.Hour), claim("b", time.Hour)
	for name, overtake := range map[string]func(*batching, store.Claim) error{"a break": (*batching).breakLease, "a release": (*batching).release} {
		renewal := func(how, read string, want error, claims ...store.Claim) {
			bubble(t, how+", "+name, func(t *testing.T) {
				r := newBatching(t)
				grant(t, r, a)
				grant(t, r, b)
				if how == "one by one" {
					r.sim.Node.Fail(engine.BeforeStatement, engine.Match{Contains: "UPDLOCK"}, 1, sqlerr.LockTimeout())
				}
				r.between(read, func() { assert.NoError(t, overtake(r, a)) })
				results, err := r.Renew(t.Context(), claims)
				if err == nil {
					err = results[0].Err
				}
				assert.ErrorIs(t, err, want)
				assert.ErrorIs(t, renew(t, r, a).Err, store.ErrLost, "the next renewal finds out")
			})
		}
		renewal("alone", "SELECT 1, @now, @stored", nil, a)
		renewal("one by one", "SELECT @done, @n,", store.ErrUnclear, a, b)
		renewal("together", "Ordinal\nFROM @rows", nil, a, b)
	}
}

func TestRenewalShowsItsOwnWrite(t *testing.T) {
	for when, step := range map[string]struct {
		statement string
		acquire   error
	}{
		"before it has read the row": {"SELECT @stored =", store.ErrUnavailable},
		"before its response":        {"SELECT 1, @now, @stored", nil},
	} {
		bubble(t, when, func(t *testing.T) {
			r, c := newBatching(t), claim("job", time.Hour)
			granted := grant(t, r, c)
			r.between(step.statement, func() {
				time.Sleep(time.Second)
				assert.ErrorIs(t, r.acquire(c), step.acquire, "it extends the row, unless that is still locked")
			})
			row := renew(t, r, c).Lease
			assert.WithinDuration(t, granted.Expires, row.Expires, 10*time.Millisecond)
			assert.Equal(t, c.TTL, row.Left)
		})
	}
}

func TestGrantThatIsBrokenAtOnceIsNoRefusal(t *testing.T) {
	a, b := claim("a", time.Hour), claim("b", time.Hour)
	bubble(t, "alone", func(t *testing.T) {
		r := newBatching(t)
		r.between("[RowVersion]", func() { assert.NoError(t, r.breakLease(a)) })
		assert.ErrorIs(t, r.acquire(a), store.ErrUnclear)
	})
	bubble(t, "together", func(t *testing.T) {
		r := newBatching(t)
		r.between("[RowVersion], c.i", func() { assert.NoError(t, r.breakLease(a)) })
		errs := r.together(r.acquire, a, b)
		assert.ErrorIs(t, <-errs[0], store.ErrUnclear)
		assert.NoError(t, <-errs[1])
	})
}

func TestBreakSucceedsIfItsRowIsDeletedAtOnce(t *testing.T) {
	for when, step := range map[string]struct {
		statement string
		release   error
	}{
		"before it has read the row": {"INSERT INTO @rows", store.ErrUnavailable},
		"before its response":        {"SELECT 1, @now", nil},
	} {
		bubble(t, when, func(t *testing.T) {
			r, c := newBatching(t), claim("job", time.Hour)
			grant(t, r, c)
			broken := store.Claim{Name: c.Name, Owner: store.BrokenOwner(c.Owner)}
			r.between(step.statement, func() { assert.ErrorIs(t, r.release(broken), step.release) })
			require.NoError(t, r.breakLease(c))
		})
	}
}
