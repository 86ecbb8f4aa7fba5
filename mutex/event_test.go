package mutex

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
			mustLock(t, c, fmt.Sprint(n))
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

func TestTracerThatHangsGetsNoNewStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRig(t).client(Config{Tracer: struct{ Tracer }{}}) // every method of this tracer panics
		c.events.traces.Add(func() { time.Sleep(time.Second) })
		for range maxEnds {
			c.events.traces.Add(func() {})
		}
		require.NotPanics(t, func() { require.NoError(t, mustLock(t, c, "job").Unlock()) })
		require.NoError(t, c.Close(t.Context()))
	})
}
