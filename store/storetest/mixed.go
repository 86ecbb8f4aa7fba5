package storetest

import (
	"errors"
	"fmt"
	"sync"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// mixedCases make concurrent calls, of which only some have a right to their row. A store may combine such calls into one
// statement, and must still decide each of them by itself.
var mixedCases = []testCase{
	{name: "Acquire", run: func(s *suite) { holdersAndStrangers(s, store.ErrHeld, ruleRefused, s.try) }},
	{name: "handoff", needs: handoffs, run: func(s *suite) {
		holdersAndStrangers(s, store.ErrHeld, ruleNoHandoff, func(c store.Claim) error { return s.try(successor(c)) })
	}},
	{name: "Finish", needs: finisher, run: func(s *suite) {
		f, _ := store.As[store.Finisher](s.st)
		holdersAndStrangers(s, store.ErrLost, ruleScoped, func(c store.Claim) error {
			return errorOf(f.Finish(s.Context(), c, long))
		})
	}},
}

// holdersAndStrangers makes one call for each of many held names, all at once. Every second call comes from a stranger,
// so it must fail and leave the row as it is.
func holdersAndStrangers(s *suite, refusal error, rule string, call func(store.Claim) error) {
	var claims []store.Claim
	rows := make(map[int]store.Lease) // by the index of the stranger's claim
	for i := range s.h.Racers {
		c := claim(fmt.Sprint("job ", i), long)
		row := s.grant(c)
		if i%2 == 1 {
			rows[i] = row
			c = claim(c.Name, long)
		}
		claims = append(claims, c)
	}

	errs := make([]error, len(claims))
	var calls sync.WaitGroup
	for i, c := range claims {
		calls.Go(func() { errs[i] = call(c) })
	}
	calls.Wait()

	for i, row := range rows {
		if !errors.Is(errs[i], store.ErrUnavailable) { // a store may give up under contention
			require.ErrorIs(s, errs[i], refusal, rule)
		}
		s.sameRow(row, s.refuse(claims[i]), rule)
	}
}
