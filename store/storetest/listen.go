package storetest

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const ruleNotified = "rule S19: a release is reported to the listeners of the store that is next in line for the name"

// listenCases check rule S19.
var listenCases = []testCase{
	// Two stores listen, and are next in line in turn. A release without a waiting claim is not reported.
	{name: "a release is reported", needs: notifier | queuer, run: func(s *suite) {
		ctx, cancel := context.WithCancel(s.Context())
		var listeners sync.WaitGroup
		defer listeners.Wait()
		defer cancel()
		var heard []chan string
		for _, st := range s.clients() {
			names := make(chan string, 100)
			heard = append(heard, names)
			n, _ := store.As[store.Notifier](st)
			listeners.Go(func() {
				assert.NoError(s, n.Listen(ctx, func(name string) { names <- name }), "Listen ends with its context")
			})
		}
		hear := func(names chan string, limit time.Duration) (name string, ok bool) {
			select {
			case name := <-names:
				return name, true
			case <-time.After(limit):
				return "", false
			}
		}
		for _, names := range heard {
			name, ok := hear(names, time.Minute)
			require.True(s, ok && name == "", "rule S19: Listen calls freed with no name when it starts to receive reports")
		}
		quiet := s.take("no waiter")
		s.giveBack(quiet)
		for i, st := range s.clients() {
			reported := false
			for try := 0; try < 10 && !reported; try++ { // on a slow machine the place may expire before the release
				holder, next := claim(fmt.Sprint("job ", i), long), waiter(time.Minute)
				next.Name = holder.Name
				s.grant(holder)
				_, err := st.Acquire(s.Context(), next)
				s.held(err, ruleNext)
				s.giveBack(holder)
				for name, ok := hear(heard[i], time.Second); ok; name, ok = hear(heard[i], time.Second) {
					require.NotEqual(s, quiet.Name, name, ruleNotified)
					if reported = name == holder.Name; reported {
						break
					}
				}
				s.leave(next)
			}
			require.True(s, reported, ruleNotified)
		}
	}},
}
