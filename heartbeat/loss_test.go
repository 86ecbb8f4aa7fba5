package heartbeat_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/heartbeat"
	"github.com/aaravsoft/leasehold/internal/client/replicas"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

var (
	errDown = &store.UnavailableError{Err: errors.New("down")}
	errFull = &store.UnavailableError{Err: errors.New("full")}
)

const (
	onlyTimeout      = `timed out after [\d.]+m?s \(outcome unknown\)$`
	timeoutAfterFull = `timed out after [\d.]+m?s( \(outcome unknown\))? \(an earlier attempt: [^()]*: full\)( \(outcome unknown\))?$`
)

// response is what a store does with one call.
type response func(context.Context) error

func succeed(context.Context) error { return nil }
func refuse(err error) response     { return func(context.Context) error { return err } }

func timeOut(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// succeedAfter ignores the call's timeout, as a hung driver does.
func succeedAfter(d time.Duration) response {
	return func(context.Context) error {
		time.Sleep(d)
		return nil
	}
}

// inTurn gives each call the next response, and then repeats the last one.
func inTurn(responses ...response) response {
	var calls atomic.Int64
	return func(ctx context.Context) error {
		n := min(int(calls.Add(1)), len(responses))
		return responses[n-1](ctx)
	}
}

// scriptedStore renews its leases unless renew fails.
type scriptedStore struct {
	store.Store
	renew response
}

func (s scriptedStore) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	if err := s.renew(ctx); err != nil {
		return nil, err
	}
	return s.Store.Renew(context.WithoutCancel(ctx), claims)
}

// scriptedReplicas show every renewal unless confirm fails.
type scriptedReplicas struct {
	store.Store
	confirm response
}

func (s scriptedReplicas) Confirm(ctx context.Context, leases []store.Lease) ([]time.Time, error) {
	shown := make([]time.Time, len(leases))
	if err := s.confirm(ctx); err != nil {
		return shown, err
	}
	for i, l := range leases {
		shown[i] = l.Expires
	}
	return shown, nil
}

// renewUntilLost renews a guard's lease, and returns its loss. It checks what must hold for every loss in this file.
func renewUntilLost(t *testing.T, st store.Store) *guard.LostError {
	t.Helper()
	claim := store.Claim{Name: "job", Owner: "me", TTL: 30 * time.Second}
	sent := guard.Now()
	_, err := st.Acquire(t.Context(), claim)
	require.NoError(t, err)
	g, control := guard.New(t.Context(), guard.Grant{Name: claim.Name, Sent: sent, TTL: claim.TTL})
	defer g.Unlock()

	var last atomic.Pointer[error]
	renewer := heartbeat.New(st)
	renewer.Add(heartbeat.Entry{Claim: claim, Sent: sent, Remaining: control.Remaining}, func(sent guard.Timestamp, err error) {
		if control.Remaining() > 0 {
			last.Store(&err)
		}
		control.Report(sent, err)
	})
	time.Sleep(10 * claim.TTL)
	require.NoError(t, renewer.Close(t.Context()))

	var lost *guard.LostError
	require.ErrorAs(t, g.Err(), &lost)
	assert.Same(t, *last.Load(), lost.Err)
	assert.NotErrorIs(t, lost.Err, errFull.Err, "only the text has the earlier error")
	return lost
}

func TestLossNamesTheRefusalBeforeATimeout(t *testing.T) {
	down := refuse(errDown)
	full := refuse(errFull)
	for name, test := range map[string]struct {
		renewals []response
		text     string
	}{
		"refusals, then timeouts": {[]response{down, full, timeOut}, timeoutAfterFull},
		"a refusal comes last":    {[]response{full, timeOut, down}, `\): store unavailable: down$`},
		"a success in between":    {[]response{full, succeed, timeOut}, onlyTimeout},
		"only timeouts":           {[]response{timeOut}, onlyTimeout},
		"the driver hangs":        {[]response{full, succeedAfter(time.Minute)}, timeoutAfterFull},
		"an outdated success":     {[]response{succeedAfter(20 * time.Second), succeed, full, timeOut}, timeoutAfterFull},
	} {
		for _, replicated := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", replicas: ", replicated), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var st store.Store = scriptedStore{memory.New(), inTurn(test.renewals...)}
					if replicated {
						st = scriptedReplicas{st, succeed}
					}
					assert.Regexp(t, test.text, renewUntilLost(t, st).Error())
				})
			})
		}
	}
}

func TestLossNamesTheRefusalBeforeATimeoutOfTheReplicas(t *testing.T) {
	full := refuse(errFull)
	for name, test := range map[string]struct {
		renew, confirm response
		text           string
	}{
		"a replica refuses":         {succeed, inTurn(full, timeOut), timeoutAfterFull},
		"the primary refuses":       {inTurn(full, succeed), timeOut, timeoutAfterFull},
		"a confirmation in between": {succeed, inTurn(full, succeed, timeOut), onlyTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lost := renewUntilLost(t, scriptedReplicas{scriptedStore{memory.New(), test.renew}, test.confirm})
				assert.Regexp(t, test.text, lost.Error())
				assert.ErrorIs(t, lost, replicas.ErrNotConfirmed)
				assert.ErrorIs(t, lost, store.ErrLimit)
			})
		})
	}
}

func TestLossKeepsTheStoresOwnError(t *testing.T) {
	ownTimeout := &store.UnavailableError{Err: store.ErrLimit}
	for _, own := range []error{errDown, ownTimeout, &store.MisconfiguredError{Remedy: "grant UPDATE"}} {
		synctest.Test(t, func(t *testing.T) {
			lost := renewUntilLost(t, scriptedStore{memory.New(), inTurn(refuse(errFull), refuse(own))})
			assert.Same(t, own, lost.Err)
		})
	}
}

func TestRefusalIsForgottenIfOnlyTheGuardsWindowIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		claim := store.Claim{Name: "job", Owner: "me", TTL: 30 * time.Second}
		st := scriptedStore{memory.New(), inTurn(refuse(errFull), succeed, timeOut)}
		sent := guard.Now()
		_, err := st.Acquire(t.Context(), claim)
		require.NoError(t, err)
		g, control := guard.New(t.Context(), guard.Grant{Sent: sent, TTL: claim.TTL, Margin: time.Second})
		defer g.Unlock()

		time.Sleep(28 * time.Second) // With its default margin, the renewer's own window ends after 27 s.
		renewer := heartbeat.New(st)
		renewer.Add(heartbeat.Entry{Claim: claim, Sent: sent, Remaining: control.Remaining}, control.Report)
		time.Sleep(10 * claim.TTL)
		require.NoError(t, renewer.Close(t.Context()))

		assert.Equal(t, 1, control.State().Renewals)
		assert.Regexp(t, onlyTimeout, g.Err())
		assert.NotContains(t, g.Err().Error(), "full")
	})
}
