package mutex

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/clock"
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
		for ttl := minTTL; ttl <= clock.MaxTTL; ttl = ttl*3/2 + time.Microsecond {
			require.NoError(t, cfg.validate(cfg.timing(min(ttl, clock.MaxTTL)), "TTL"), ttl)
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
}

type seenEvent struct {
	kind eventKind
	ev   Event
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
			for range pace.Scale(50, 10) {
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

// eventLog records the events that the hooks get.
type eventLog struct {
	mu   sync.Mutex
	seen []seenEvent
}

func (l *eventLog) hooks() Hooks {
	on := func(k eventKind) func(Event) {
		return func(e Event) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.seen = append(l.seen, seenEvent{kind: k, ev: e})
		}
	}
	return Hooks{
		Waiting: on(evWaiting), Acquired: on(evAcquired), Refused: on(evRefused), Renewed: on(evRenewed),
		AtRisk: on(evAtRisk), Lost: on(evLost), Released: on(evReleased),
	}
}

func (l *eventLog) of(k eventKind) []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []Event
	for _, r := range l.seen {
		if r.kind == k {
			out = append(out, r.ev)
		}
	}
	return out
}

func (l *eventLog) count(k eventKind) int { return len(l.of(k)) }

func TestEvents(t *testing.T) {
	capture := func(cfg Config, level slog.Level) (Config, *bytes.Buffer) {
		var out bytes.Buffer
		cfg.Logger = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level}))
		return cfg, &out
	}

	bubble(t, "a normal end of a lock logs no warning", func(t *testing.T) {
		r := newRig(t)
		cfg, out := capture(three(), slog.LevelWarn)
		c := r.client(cfg)
		for range 100 {
			require.NoError(t, mustLock(t, c, "job").Unlock())
		}
		g := mustLock(t, c, "job")
		other := r.client(cfg)
		for range 100 {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			_, err := other.Lock(ctx, "job")
			require.ErrorIs(t, err, ErrHeld)
			cancel()
			_, err = other.Lock(t.Context(), "job", WithWait(50*time.Millisecond))
			require.ErrorIs(t, err, ErrHeld)
		}
		require.NoError(t, g.Unlock())
		require.NoError(t, c.Close(t.Context()))
		require.NoError(t, other.Close(t.Context()))
		require.Empty(t, out.String())
	})

	bubble(t, "contention logs no warning", func(t *testing.T) {
		r := newRig(t)
		cfg, out := capture(Config{TTL: time.Second}, slog.LevelInfo)
		var wg sync.WaitGroup
		for range 8 {
			c := r.on(r.mem, cfg)
			wg.Go(func() {
				for r.at() < 10*time.Second {
					g, err := c.Lock(context.Background(), "job")
					if assert.NoError(t, err) {
						time.Sleep(20 * time.Millisecond)
						assert.NoError(t, g.Unlock())
					}
				}
			})
		}
		wg.Wait()
		require.Empty(t, out.String())
	})

	bubble(t, "events of a lock are logged with fixed keys", func(t *testing.T) {
		r := newRig(t)
		cfg, out := capture(three(), slog.LevelDebug)
		var events eventLog
		cfg.Hooks = events.hooks()
		c := r.client(cfg)
		other := mustLock(t, r.healthy(three()), "job")
		time.AfterFunc(2*time.Second, func() { _ = other.Unlock() })
		g := mustLock(t, c, "job")
		r.outage(errDown)
		<-g.Context().Done()
		r.faults.Clear()
		require.ErrorIs(t, g.Unlock(), ErrLost)
		require.NoError(t, c.Close(t.Context()))

		require.Equal(t, 1, events.count(evWaiting))
		var held *HeldError
		require.ErrorAs(t, events.of(evWaiting)[0].Err, &held)
		require.Equal(t, other.Owner(), held.Lease.Owner)
		require.Positive(t, events.count(evRefused))
		got := events.of(evAcquired)
		require.Len(t, got, 1)
		require.Equal(t, g.Token(), got[0].Token)
		require.GreaterOrEqual(t, got[0].Waited, 2*time.Second)
		require.Equal(t, 1, events.count(evAtRisk))
		require.ErrorIs(t, events.of(evAtRisk)[0].Err, errDown)
		require.Equal(t, 1, events.count(evLost))
		require.Equal(t, 1, events.count(evReleased))
		for _, key := range []string{"name=job", "owner=", "token=", "waited=", "held=", "left=", "reason=unconfirmed", "err="} {
			require.Contains(t, out.String(), key)
		}
		require.Contains(t, out.String(), "level=ERROR msg=\"leasehold: lost\"")
		require.Contains(t, out.String(), "level=WARN msg=\"leasehold: at risk\"")
	})
}

func TestMisbehavingHooks(t *testing.T) {
	bubble(t, "hooks may be slow, panic, and use the client", func(t *testing.T) {
		r := newRig(t)
		var c *Client
		cfg := three()
		cfg.Hooks.Acquired = func(e Event) {
			if e.Name == "job" {
				g, err := c.Lock(context.Background(), "from a hook")
				assert.NoError(t, err)
				assert.NoError(t, g.Unlock())
				panic("a bug in the user's code")
			}
		}
		released := make(chan Event, 2)
		cfg.Hooks.Released = func(e Event) { released <- e }
		c = r.client(cfg)
		require.NoError(t, mustLock(t, c, "job").Unlock())
		<-released
		<-released
	})

	bubble(t, "losses are kept when other events are dropped, and dropped events are counted", func(t *testing.T) {
		r := newRig(t)
		gate := make(chan struct{})
		var lost, acquiredN int
		var dropped uint64
		cfg := three()
		cfg.Hooks = Hooks{
			Acquired: func(Event) { <-gate; acquiredN++ },
			Lost:     func(e Event) { lost++; dropped = e.Dropped },
		}
		c := r.client(cfg)
		for n := range 2000 {
			mustKeep(t, mustLock(t, c, nth(n)))
		}
		r.outage(errors.New("down"))
		time.Sleep(10 * time.Second)
		close(gate)
		require.NoError(t, c.events.queue.Wait(t.Context()))
		require.Equal(t, 2000, lost)
		require.Equal(t, uint64(2000-acquiredN), dropped)
		require.InDelta(t, maxQueued, acquiredN, 2)
	})

	bubble(t, "a hook that never returns does not use up the memory", func(t *testing.T) {
		gate := make(chan struct{})
		e := newEvents(Config{Hooks: Hooks{Lost: func(Event) { <-gate }}})
		e.emit(evLost, Event{})
		synctest.Wait()
		for range maxEnds + 7 {
			e.emit(evLost, Event{})
		}
		require.Equal(t, uint64(7), e.dropped.Load())
		close(gate)
		require.NoError(t, e.queue.Wait(t.Context()))
	})
}

func nth(n int) string { return fmt.Sprintf("name-%d", n) }

// mustKeep keeps a guard reachable until the test ends, as in a program that uses it.
func mustKeep(t *testing.T, g *Guard) { t.Cleanup(func() { _ = g.Name() }) }
