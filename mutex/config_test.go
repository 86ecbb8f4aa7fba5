package mutex

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestConfig(t *testing.T) {
	for _, tc := range []struct {
		name string
		cfg  Config
		bad  []string // texts in the error; none: the Config is accepted
	}{
		{"unset", Config{}, nil},
		{"negative", Config{TTL: -1, Renew: -time.Second, Margin: -1, Drain: -1}, []string{"TTL", "Renew", "Margin", "Drain", "-1s"}},
		{"TTL too short", Config{TTL: 199 * time.Millisecond}, []string{"199ms", "200ms"}},
		{"TTL too long", Config{TTL: 24*time.Hour + 1}, []string{"24h0m0.000000001s", "24h0m0s"}},
		{"shortest TTL", Config{TTL: 200 * time.Millisecond}, nil},
		{"longest TTL", Config{TTL: 24 * time.Hour}, nil},
		{"everything too long", Config{TTL: math.MaxInt64, Renew: math.MaxInt64, Margin: math.MaxInt64}, []string{"TTL is 2562047h", "Renew is 2562047h", "Margin is 2562047h"}},
		{"Renew too long", Config{Renew: math.MaxInt64}, []string{"24h0m0s"}},
		{"margin too small", Config{Margin: 10 * time.Millisecond}, []string{"Margin", "50ms"}},
		{"durations without units", Config{TTL: 30, Margin: 3}, []string{"TTL is 30ns", "Margin is 3ns"}},
		{"R = L", Config{TTL: 3 * time.Second, Renew: 3 * time.Second}, []string{"Renew 3s", "no time to retry"}},
		{"R > L", Config{TTL: 3 * time.Second, Renew: 4 * time.Second}, []string{"4s"}},
		{"R just below L", Config{TTL: 3 * time.Second, Renew: 2900 * time.Millisecond}, []string{"2.9s"}},
		{"R = L/3", Config{TTL: 3 * time.Second, Renew: time.Second}, nil},
		{"margin as long as the TTL", Config{TTL: 3 * time.Second, Margin: 3 * time.Second}, []string{"Margin"}},
		{"instance too long", Config{Instance: strings.Repeat("x", 112)}, []string{"112", "111"}},
		{"longest instance", Config{Instance: strings.Repeat("x", 111)}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c, err := New(memory.New(), tc.cfg)
			if len(tc.bad) == 0 {
				require.NoError(t, err)
				require.NotNil(t, c)
				return
			}
			require.ErrorIs(t, err, ErrInvalid)
			for _, word := range tc.bad {
				require.ErrorContains(t, err, word)
			}
		})
	}
	t.Run("no store", func(t *testing.T) {
		_, err := New(nil, Config{})
		require.ErrorIs(t, err, ErrInvalid)
	})
	t.Run("the limit in the error is accepted", func(t *testing.T) {
		for _, cfg := range []Config{{TTL: 3 * time.Second, Renew: 2 * time.Second}, {TTL: time.Hour, Renew: time.Hour}} {
			_, err := New(memory.New(), cfg)
			var limit string
			_, after, found := strings.Cut(err.Error(), "Renew may be ")
			require.True(t, found)
			limit, _, _ = strings.Cut(after, " ")
			cfg.Renew, err = time.ParseDuration(limit)
			require.NoError(t, err)
			_, err = New(memory.New(), cfg)
			require.NoError(t, err)
			cfg.Renew += 2 * time.Millisecond
			_, err = New(memory.New(), cfg)
			require.ErrorIs(t, err, ErrInvalid)
		}
	})
	t.Run("WithTTL scales TTL, Renew and Margin", func(t *testing.T) {
		cfg, err := Config{TTL: 30 * time.Second, Renew: 5 * time.Second, Margin: 6 * time.Second}.withDefaults()
		require.NoError(t, err)
		got := cfg.timing(time.Minute)
		want := timing{ttl: time.Minute, renew: 10 * time.Second, margin: 12 * time.Second, drain: time.Minute}
		want.confirm = (want.ttl - want.margin - want.renew) * 9 / 10
		require.Equal(t, want, got)
		got = cfg.timing(200 * time.Millisecond)
		require.Equal(t, 50*time.Millisecond, got.margin)
		cfg, err = Config{}.withDefaults()
		require.NoError(t, err)
		want = timing{ttl: time.Hour, renew: time.Minute, margin: 6 * time.Minute, drain: time.Hour}
		want.confirm = 53 * time.Minute * 9 / 10
		require.Equal(t, want, cfg.timing(time.Hour))
		for ttl := minTTL; ttl <= limits.MaxTTL; ttl = ttl*3/2 + time.Microsecond {
			require.NoError(t, cfg.validate(cfg.timing(min(ttl, limits.MaxTTL)), "TTL"), ttl)
		}
	})
	bubble(t, "durations without units are rounded up, with one warning each", func(t *testing.T) {
		var log bytes.Buffer
		c := newRig(t).client(Config{Renew: 10, Drain: 7, ConfirmTimeout: 5, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		want := timing{ttl: 30 * time.Second, renew: minRenew, margin: 3 * time.Second, drain: minDuration, confirm: minDuration}
		require.Equal(t, want, c.cfg.timing(c.cfg.TTL))
		for range 2 {
			began := time.Now()
			g := mustLock(t, c, "job", WithMaxHold(60))
			<-g.Context().Done()
			require.Equal(t, minDuration, time.Since(began))
			require.NoError(t, g.Unlock())
		}
		synctest.Wait()
		require.Equal(t, 4, strings.Count(log.String(), "unit may be missing"), log.String())
	})
	bubble(t, "options", func(t *testing.T) {
		c := newRig(t).client(three())
		for _, opt := range []Option{WithTTL(0), WithTTL(-1), WithTTL(time.Millisecond), WithTTL(25 * time.Hour), WithWait(-1), WithMaxHold(0), WithMaxHold(-1), WithParent(nil)} {
			_, err := c.Lock(t.Context(), "job", opt)
			require.ErrorIs(t, err, ErrInvalid)
		}
		_, err := c.Lock(nil, "job")
		require.ErrorIs(t, err, ErrInvalid)
		require.NoError(t, mustLock(t, c, "job", nil).Unlock())
	})
	bubble(t, "isolation levels", func(t *testing.T) {
		c := newRig(t).client(three())
		for _, level := range []sql.IsolationLevel{sql.LevelDefault - 1, sql.LevelLinearizable + 1} {
			_, err := c.Lock(t.Context(), "job", WithIsolation(level))
			require.ErrorIs(t, err, ErrInvalid)
		}
		for level := sql.LevelDefault; level <= sql.LevelLinearizable; level++ {
			require.NoError(t, mustLock(t, c, "job", WithIsolation(level)).Unlock())
		}
	})
}

// TestSlowStore checks the promise in Config's comment: a lock survives on any store with round trips shorter than a
// seventh of TTL − Margin, for every accepted Config.
func TestSlowStore(t *testing.T) {
	for _, cfg := range []Config{
		{}, three(), {TTL: 200 * time.Millisecond}, {TTL: time.Minute},
		{Renew: 15 * time.Second}, {Margin: 10 * time.Second},
		{TTL: 3 * time.Second, Renew: 1227 * time.Millisecond},
		{TTL: 3 * time.Second, Renew: 100 * time.Millisecond, Margin: 2 * time.Second},
		{TTL: time.Minute, Margin: 50 * time.Millisecond, Renew: 27 * time.Second},
	} {
		bubble(t, fmt.Sprintf("%v %v %v", cfg.TTL, cfg.Renew, cfg.Margin), func(t *testing.T) {
			r := newRig(t)
			st := &slowStore{Store: r.mem}
			c := r.on(st, cfg)
			timing := c.cfg.timing(c.cfg.TTL)
			st.trip = min(timing.trust()/7, 9*time.Second) - time.Millisecond
			g := mustLock(t, c, "job")
			for range pace.ExhaustiveOrQuick(50, 10) {
				time.Sleep(timing.ttl)
				require.NoError(t, g.Err())
			}
			require.NoError(t, g.Unlock())
		})
	}
}

// slowStore honors the context of its calls.
type slowStore struct {
	store.Store
	trip time.Duration
}

func (s *slowStore) travel(ctx context.Context) error {
	select {
	case <-time.After(s.trip):
		return nil
	case <-ctx.Done():
		return unclearError(ctx.Err())
	}
}

func (s *slowStore) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	lease, err := s.Store.Acquire(ctx, c)
	return lease, cmp.Or(s.travel(ctx), err)
}

func (s *slowStore) Renew(ctx context.Context, claims []store.Claim) ([]store.Result, error) {
	results, err := s.Store.Renew(ctx, claims)
	return results, cmp.Or(s.travel(ctx), err)
}

func TestConfirmTimeout(t *testing.T) {
	t.Run("the default is the maximum for each TTL", func(t *testing.T) {
		cfg, err := Config{}.withDefaults()
		require.NoError(t, err)
		require.Equal(t, 15300*time.Millisecond, cfg.timing(cfg.TTL).confirm)
		require.Equal(t, 510*time.Millisecond, cfg.timing(time.Second).confirm.Round(time.Millisecond))
		cfg.ConfirmTimeout = 2 * time.Second
		require.Equal(t, 2*time.Second, cfg.timing(cfg.TTL).confirm)
		require.Equal(t, 2*time.Second, cfg.timing(time.Minute).confirm)
		require.Equal(t, 510*time.Millisecond, cfg.timing(time.Second).confirm.Round(time.Millisecond))
	})
	t.Run("a longer timeout is refused, with the numbers", func(t *testing.T) {
		_, err := New(memory.New(), Config{ConfirmTimeout: 15300 * time.Millisecond})
		require.NoError(t, err)
		_, err = New(memory.New(), Config{ConfirmTimeout: 15301 * time.Millisecond})
		require.ErrorIs(t, err, ErrInvalid)
		for _, number := range []string{"15.301s", "15.3s", "30s", "3s", "10s"} {
			require.ErrorContains(t, err, number)
		}
		_, err = New(memory.New(), Config{ConfirmTimeout: -1})
		require.ErrorIs(t, err, ErrInvalid)
	})
}
