package storetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const ruleOneWinner = "atomic-grant rule: of any number of concurrent claims on one free name exactly one is granted"

// concurrencyCases check the atomic-grant rule under contention, and that a store is safe for concurrent use.
var concurrencyCases = []testCase{
	{name: "one winner for a free name", run: func(s *suite) {
		for i := range s.h.Rounds {
			s.race(fmt.Sprintf("job %d", i))
		}
	}},
	{name: "one winner for a released name", run: func(s *suite) {
		for range s.h.Rounds {
			winner := s.race("job")
			s.mustRelease(store.Claim{Name: "job", Owner: winner.Owner})
		}
	}},
	{name: "one winner for an expired row", run: func(s *suite) {
		for i := range s.h.Rounds {
			name := fmt.Sprintf("job %d", i)
			s.grantAndExpire(claim(name, s.h.Short))
			s.race(name)
		}
	}},
	{name: "one holder at a time", run: func(s *suite) { s.turns("job", 5*s.h.Rounds, false) }},
	// This case is for the race detector, and finds stores that mix up their rows.
	{name: "many names at once", run: func(s *suite) {
		errs := make([]error, s.h.Racers)
		s.together(func(i int, st store.Store) {
			for round := 0; round < s.h.Rounds && errs[i] == nil; round++ {
				errs[i] = s.useAllOperations(st, fmt.Sprintf("job %d", i))
			}
		})
		require.NoError(s, errors.Join(errs...), "primary-only rule: a store is safe for concurrent use")
	}},
}

// together starts Racers goroutines at the same time, half of them with each client, and waits for them.
func (s *suite) together(run func(i int, st store.Store)) {
	clients, start := s.clients(), make(chan struct{})
	var racers sync.WaitGroup
	for i := range s.h.Racers {
		racers.Go(func() {
			<-start
			run(i, clients[i%len(clients)])
		})
	}
	close(start)
	racers.Wait()
}

// race lets all racers claim one free name, and returns the one grant.
func (s *suite) race(name string) store.Lease {
	s.Helper()
	claims, results := make([]store.Claim, s.h.Racers), make([]store.Result, s.h.Racers)
	for i := range claims {
		claims[i] = claim(name, long)
	}
	s.together(func(i int, st store.Store) { results[i].Lease, results[i].Err = st.Acquire(s.Context(), claims[i]) })

	var grants []store.Lease
	for i, a := range results {
		if a.Err == nil {
			require.Equal(s, claims[i].Owner, a.Lease.Owner, "the lease of a grant is the row that was written")
			grants = append(grants, a.Lease)
		}
	}
	require.Len(s, grants, 1, ruleOneWinner)
	for _, a := range results {
		if a.Err != nil {
			require.Equal(s, grants[0].Owner, s.held(a.Err, ruleOneWinner+", the others are refused").Owner, ruleShowsHolder)
		}
	}
	return grants[0]
}

// turns lets all racers take a name from each other until it has been granted n times. If wait is set, their claims
// wait in line. turns checks that no two racers hold the name at once, and returns the grants in order.
func (s *suite) turns(name string, n int, wait bool) []store.Lease {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 5*time.Minute)
	defer cancel()
	t := &turns{name: name, most: n, wait: wait, end: cancel}
	s.together(func(_ int, st store.Store) { t.race(ctx, st) })
	require.NoError(s, t.trouble)
	require.GreaterOrEqual(s, len(t.grants), n, "a released name is granted again")
	return t.grants
}

type turns struct {
	name string
	most int
	wait bool
	end  context.CancelFunc

	inside, unclear atomic.Int32

	mu      sync.Mutex // guards the fields below
	grants  []store.Lease
	trouble error
}

func (t *turns) race(ctx context.Context, st store.Store) {
	for ctx.Err() == nil {
		c := claim(t.name, long)
		c.Waits = t.wait
		l, err := st.Acquire(ctx, c)
		for began := time.Now(); errors.Is(err, store.ErrHeld) && ctx.Err() == nil; c.Waited = time.Since(began) {
			time.Sleep(time.Millisecond)
			l, err = st.Acquire(ctx, c)
		}
		if err == nil {
			t.hold(l)
		} else if ctx.Err() == nil {
			t.failed(err)
		}
		// Also release after an unknown outcome and when the race is over, because the row could otherwise block the
		// other racers.
		results, releaseErr := st.Release(context.WithoutCancel(ctx), []store.Claim{c})
		if err == nil {
			t.released(results, releaseErr)
		}
	}
}

// hold records a grant. It is called after Acquire has returned and before the Release, so the grants are recorded in
// order.
func (t *turns) hold(l store.Lease) {
	if t.inside.Add(1) != 1 {
		t.fail(fmt.Errorf("%s: two hold %q at once", ruleOneWinner, t.name))
	}
	defer t.inside.Add(-1)
	t.mu.Lock()
	t.grants = append(t.grants, l)
	if len(t.grants) >= t.most {
		t.end()
	}
	t.mu.Unlock()
	time.Sleep(time.Millisecond) // time for the others to try
}

// failed records an error. A busy store may fail now and then.
func (t *turns) failed(err error) {
	if int(t.unclear.Add(1)) > t.most/10 || !errors.Is(err, store.ErrUnavailable) {
		t.fail(fmt.Errorf("atomic-grant rule: a claim on a contended name is granted or refused: %w", err))
	}
}

func (t *turns) released(results []store.Result, err error) {
	switch {
	case err != nil:
		t.fail(fmt.Errorf("release of a contended name: %w", err))
	case results[0].Err != nil:
		t.fail(fmt.Errorf("exact-match rule: only the owner's own Release ends a live lease: %w", results[0].Err))
	}
}

func (t *turns) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.trouble = errors.Join(t.trouble, err)
	t.end()
}

// useAllOperations calls every operation of the store on one name. It runs on several goroutines, so it returns an
// error instead of ending the test.
func (s *suite) useAllOperations(st store.Store, name string) error {
	ctx := s.Context()
	c := claim(name, long)
	l, err := st.Acquire(ctx, c)
	if err := showsOwnRow(c, l, err); err != nil {
		return fmt.Errorf("acquire %q: %w", name, err)
	}
	results, err := st.Renew(ctx, []store.Claim{c, claim(name, long)})
	if err == nil {
		err = showsOwnRow(c, results[0].Lease, results[0].Err)
	}
	if err != nil {
		return fmt.Errorf("renew %q: %w", name, err)
	}
	if !errors.Is(results[1].Err, store.ErrLost) {
		return fmt.Errorf("renew %q by a stranger: %w", name, cmp.Or(results[1].Err, errors.New("no error")))
	}
	if in, ok := store.As[store.Inspector](st); ok {
		l, err := in.Get(ctx, name)
		if err := showsOwnRow(c, l, err); err != nil {
			return fmt.Errorf("get %q: %w", name, err)
		}
		for _, err := range in.List(ctx, "") {
			if err != nil {
				return fmt.Errorf("list: %w", err)
			}
		}
	}
	results, err = st.Release(ctx, []store.Claim{c})
	if err == nil {
		err = results[0].Err
	}
	if err != nil {
		return fmt.Errorf("release %q: %w", name, err)
	}
	return nil
}

// showsOwnRow returns an error if a result does not show the claim's own row.
func showsOwnRow(c store.Claim, l store.Lease, err error) error {
	if err == nil && (l.Name != c.Name || l.Owner != c.Owner) {
		err = fmt.Errorf("it shows %q of %s instead of %s", l.Name, l.Owner, c.Owner)
	}
	return err
}
