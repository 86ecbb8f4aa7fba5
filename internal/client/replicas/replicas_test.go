package replicas

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestUnconfirmedRenewals(t *testing.T) {
	const trust = 27 * time.Second
	at := func(d time.Duration) clock.Instant { return clock.Instant{}.Add(d) }
	expiry := func(d time.Duration) time.Time { return time.Unix(0, 0).Add(d + 30*time.Second) }
	add := func(p *unconfirmedRenewals, d time.Duration) { p.add(renewal{at(d), expiry(d)}, at(d), trust) }

	t.Run("the newest renewal that is shown counts, and older ones are dropped", func(t *testing.T) {
		var p unconfirmedRenewals
		for d := range 3 {
			add(&p, time.Duration(d)*10*time.Second-5*time.Second)
		}
		require.Equal(t, renewal{}, p.confirm(time.Time{}))
		require.Equal(t, renewal{}, p.confirm(expiry(-6*time.Second)))
		require.Len(t, p, 3)
		require.Equal(t, at(5*time.Second), p.confirm(expiry(14*time.Second)).sent)
		require.Equal(t, at(15*time.Second), p.confirm(expiry(time.Hour)).sent)
		require.Empty(t, p)
		require.Equal(t, renewal{}, p.confirm(expiry(time.Hour)))
	})
	t.Run("a late response is inserted in order", func(t *testing.T) {
		var p unconfirmedRenewals
		add(&p, 5*time.Second)
		p.add(renewal{at(time.Second), expiry(time.Second)}, at(6*time.Second), trust)
		require.Equal(t, at(time.Second), p.confirm(expiry(2*time.Second)).sent)
		require.Len(t, p, 1)
	})
	t.Run("the number of unconfirmed renewals is limited, and the oldest useful one stays", func(t *testing.T) {
		for _, every := range []time.Duration{20 * time.Millisecond, 100 * time.Millisecond, time.Second, 10 * time.Second} {
			var p unconfirmedRenewals
			for d := time.Duration(0); d < 3*trust; d += every {
				add(&p, d)
				require.LessOrEqual(t, len(p), maxUnconfirmed+2)
				require.Equal(t, at(d), p.newest().sent)
				require.LessOrEqual(t, p[0].sent.Until(at(d)), trust)
				if d > trust {
					require.Greater(t, at(d).Since(p[0].sent), trust-trust/maxUnconfirmed-2*every)
				}
			}
		}
	})
	t.Run("a response without an expiry confirms nothing", func(t *testing.T) {
		require.False(t, covers(time.Time{}, time.Time{}))
		require.False(t, covers(time.Now(), time.Time{}))
	})
}

// mute is a confirmer that confirms nothing. has says whether it has replicas.
type mute struct {
	store.Store
	has bool
}

func (m mute) Replicas() int {
	if m.has {
		return 1
	}
	return 0
}

func (m mute) Confirm(context.Context, []store.Lease) ([]time.Time, error) { return nil, nil }

// uncounted is a store that has Confirm, but not Replicas.
type uncounted struct{ store.Store }

func (uncounted) Confirm(context.Context, []store.Lease) ([]time.Time, error) { return nil, nil }

func TestWhoConfirms(t *testing.T) {
	p := memory.New()
	for name, c := range map[string]struct {
		st   store.Store
		want bool
	}{
		"a store that is not a Confirmer":         {memory.New(), false},
		"a Confirmer without replicas":            {faultstore.Wrap(mute{p, false}), false},
		"a Confirmer with replicas":               {faultstore.Wrap(mute{p, true}), true},
		"a Confirmer around one without replicas": {outer{mute{p, false}}, true},
		"Confirm without Replicas":                {uncounted{p}, true},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, New(c.st, clock.System()) != nil)
		})
	}
}

// outer is a wrapper that is a confirmer itself.
type outer struct{ inner store.Store }

func (o outer) Unwrap() store.Store { return o.inner }

func (o outer) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	return o.inner.Acquire(ctx, c)
}

func (o outer) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return o.inner.Renew(ctx, claims)
}

func (o outer) Release(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	return o.inner.Release(ctx, claims)
}

func (o outer) Replicas() int { return 1 }

func (o outer) Confirm(_ context.Context, leases []store.Lease) ([]time.Time, error) {
	return make([]time.Time, len(leases)), nil
}
