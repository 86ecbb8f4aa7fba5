package scenario_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "github.com/aaravsoft/leasehold/mutex"
)

// eventKind says which hook got an event.
type eventKind int

const (
	evWaiting eventKind = iota
	evAcquired
	evRefused
	evRenewed
	evAtRisk
	evLost
	evReleased
)

type seenEvent struct {
	kind eventKind
	ev   Event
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

	bubble(t, "a release that fails is not logged as released", func(t *testing.T) {
		r := newRig(t)
		cfg, out := capture(three(), slog.LevelDebug)
		c := r.client(cfg)
		g := mustLock(t, c, "job")
		r.outage(io.EOF)
		require.ErrorIs(t, g.Unlock(), ErrUnavailable)
		r.faults.Clear()
		require.NoError(t, mustLock(t, c, "other").Unlock())
		_ = c.Close(t.Context()) // It writes the rest of the log.

		assert.Contains(t, out.String(), `level=WARN msg="leasehold: the release was not confirmed" name=job`)
		assert.Contains(t, out.String(), `level=DEBUG msg="leasehold: released" name=other`)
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
