package sqlite

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// blocked returns a store whose file another connection has locked, like a process that was stopped during a write.
// The returned function unlocks the file.
func blocked(t *testing.T) (s *Store, unblock func()) {
	t.Helper()
	path := newPath(t)
	s, other := openStore(t, path, systemClock()), openStore(t, path, systemClock())
	require.NoError(t, run(other.conn.begin))
	unblock = sync.OnceFunc(func() { assert.NoError(t, run(other.conn.rollback)) })
	t.Cleanup(unblock)
	return s, unblock
}

// operations are all operations of a store.
func operations(name, owner string) map[string]func(ctx context.Context, s *Store) error {
	claims := []store.Claim{{Name: name, Owner: owner, TTL: time.Hour}}
	return map[string]func(ctx context.Context, s *Store) error{
		"acquire": func(ctx context.Context, s *Store) error { _, err := s.Acquire(ctx, claims[0]); return err },
		"renew":   func(ctx context.Context, s *Store) error { _, err := s.Renew(ctx, claims); return err },
		"release": func(ctx context.Context, s *Store) error { _, err := s.Release(ctx, claims); return err },
		"get":     func(ctx context.Context, s *Store) error { _, err := s.Get(ctx, name); return err },
		"break":   func(ctx context.Context, s *Store) error { _, err := s.Break(ctx, name, owner); return err },
		"list": func(ctx context.Context, s *Store) error {
			for _, err := range s.List(ctx, "") {
				if err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func TestBusyFile(t *testing.T) {
	for op, call := range operations("job", store.NewOwner("test")) {
		t.Run(op, func(t *testing.T) {
			t.Parallel()
			s, unblock := blocked(t)
			const limit = time.Second // long enough to find the file locked, even on a busy machine
			began := time.Now()       // before the limit begins to run
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			err := call(ctx, s)
			took := time.Since(began)
			if op == "get" || op == "list" {
				assert.NotErrorIs(t, err, store.ErrUnavailable, "readers do not wait for a writer")
				return
			}
			require.ErrorIs(t, err, store.ErrUnavailable)
			assert.NotErrorIs(t, err, store.ErrUnclear, "the operation has waited for its first statement")
			assert.ErrorIs(t, err, context.DeadlineExceeded)
			assert.ErrorContains(t, err, "another program")
			assert.GreaterOrEqual(t, took, limit)
			assert.Less(t, took, 10*time.Second)

			unblock()
			if err := call(t.Context(), s); err != nil {
				assert.ErrorIs(t, err, store.ErrNotFound)
			}
		})
	}
}

func TestEndedContext(t *testing.T) {
	for op, call := range operations("job", store.NewOwner("test")) {
		t.Run(op, func(t *testing.T) {
			s := openStore(t, newPath(t), systemClock())
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			err := call(ctx, s)
			require.ErrorIs(t, err, store.ErrUnavailable)
			assert.NotErrorIs(t, err, store.ErrUnclear)
			assert.ErrorIs(t, err, context.Canceled)
			assert.Empty(t, names(t, s))
		})
	}
}

// TestWaitEndsSoon checks how soon a process notices that the file is free.
func TestWaitEndsSoon(t *testing.T) {
	const soon = 10 * time.Millisecond
	began, best := time.Now(), time.Hour
	for best >= soon && time.Since(began) < time.Minute { // the machine may be busy
		s, unblock := blocked(t)
		done := make(chan time.Time)
		go func() {
			_, err := s.Acquire(t.Context(), claim("job", time.Hour))
			assert.NoError(t, err)
			done <- time.Now()
		}()
		time.Sleep(30 * time.Millisecond) // long enough for the pauses to reach their maximum
		free := time.Now()
		unblock()
		best = min(best, (<-done).Sub(free))
	}
	assert.Less(t, best, soon, "at least one wait must end soon")
}

// TestGiveWay checks the gap in which other processes can lock the file. Without it, eight processes that work without
// pauses wait for each other for up to two seconds; with it, for about 50 ms.
func TestGiveWay(t *testing.T) {
	s := openStore(t, newPath(t), systemClock())
	s.lastBusy = time.Now().Add(time.Hour) // as if other processes used the file all the time
	began := time.Now()
	for range 20 {
		c := claim("job", time.Hour)
		grant(t, s, c)
		require.NoError(t, release(t, s, c).Err)
	}
	assert.GreaterOrEqual(t, time.Since(began), 39*busyBackoff.Max)
}

// In this test, one call waits for the file, and a second call waits for the first.
func TestWaitersOfOneProcess(t *testing.T) {
	s, unblock := blocked(t)
	first := make(chan error)
	go func() {
		_, err := s.Acquire(t.Context(), claim("job", time.Hour))
		first <- err
	}()
	require.Eventually(t, func() bool { return len(s.turn) == 0 }, 10*time.Second, time.Millisecond)

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := s.Get(ctx, "job")
	require.ErrorIs(t, err, store.ErrUnavailable)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	unblock()
	assert.NoError(t, <-first)
}

func TestOpenOfABusyFile(t *testing.T) {
	s, _ := blocked(t)
	third, err := Open(s.path)
	require.NoError(t, err, "Open does not write to a file that has its layout")
	require.NoError(t, third.Close())
}

// Each goroutine takes a name of its own through every operation, and competes with the others for one name per round.
func TestUseFromManyGoroutines(t *testing.T) {
	const goroutines, rounds = 8, 5
	s := openStore(t, newPath(t), systemClock())
	winners := make(chan string, goroutines*rounds)
	var wait sync.WaitGroup
	for i := range goroutines {
		wait.Go(func() {
			for round := range rounds {
				name, owner := fmt.Sprint("own/", i), store.NewOwner("test")
				for _, op := range []string{"acquire", "renew", "get", "list", "break"} {
					assert.NoError(t, operations(name, owner)[op](t.Context(), s), op)
				}
				assert.NoError(t, operations(name, store.BrokenOwner(owner))["release"](t.Context(), s))

				l, err := s.Acquire(t.Context(), store.Claim{Name: fmt.Sprint("shared/", round), Owner: owner, TTL: time.Hour})
				if !errors.Is(err, store.ErrHeld) && assert.NoError(t, err) {
					winners <- l.Name + " " + owner
				}
			}
		})
	}
	wait.Wait()
	close(winners)

	var granted, stored []string
	for winner := range winners {
		granted = append(granted, winner)
	}
	for l, err := range s.List(t.Context(), "") {
		require.NoError(t, err)
		stored = append(stored, l.Name+" "+l.Owner)
	}
	assert.Len(t, granted, rounds, "each round has one winner")
	assert.ElementsMatch(t, granted, stored, "only the winners' rows are left")
}
