package scenario_test

import (
	"context"
	"strings"
	"testing"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	. "github.com/aaravsoft/leasehold/mutex"
)

// TestSetsBehaveAsNamesDo runs the tests of Lock again, but replaces each name with a set that has only that name. A
// new test that calls via must be added to this list.
func TestSetsBehaveAsNamesDo(t *testing.T) {
	run := func(name string, tests ...func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			for _, test := range tests {
				test(t)
			}
		})
	}
	run("Lock", TestLock, TestLockErrorsAndWaitLimits, TestLockContexts, TestLockAgain, TestLockWhileHolding)
	run("WaitOver", TestWaitOver)
	run("Refusals", TestRefusals, TestRefusalsOfSlowAndNestedCalls)
	run("Nested", TestNestedOverClients)
	run("Orphans", TestOrphans, TestOrphansOfAbandonedLocks, TestOrphansOfReleasesAndLosses)
	run("Break", TestBreakOfAWaiter)
	run("Breaker", TestBreaker, TestBreakerDuringAnOutage, TestBreakerReportsItsState)
	run("HangingStore", TestHangingStore)
	t.Run("Waiting", func(t *testing.T) {
		pace.SkipUnlessExhaustive(t)
		TestWaiting(t)
		TestWaitersThatLeave(t)
		TestWaitingBetweenProcesses(t)
		TestWaitingProcessesTakeTurns(t)
	})
}

func onSets(t *testing.T) bool { return strings.HasPrefix(t.Name(), "TestSetsBehaveAsNamesDo/") }

// locker is what the tests of Lock call.
type locker interface {
	Lock(ctx context.Context, name string, opts ...Option) (*Guard, error)
	TryLock(ctx context.Context, name string, opts ...Option) (*Guard, error)
}

// via returns the client itself or, within TestSetsBehaveAsNamesDo, a locker that uses the client's sets.
func via(t *testing.T, c *Client) locker {
	if onSets(t) {
		return asSets{c}
	}
	return c
}

type asSets struct{ c *Client }

func (s asSets) Lock(ctx context.Context, name string, opts ...Option) (*Guard, error) {
	return s.c.Counted(name, 1).Lock(ctx, opts...)
}

func (s asSets) TryLock(ctx context.Context, name string, opts ...Option) (*Guard, error) {
	return s.c.Counted(name, 1).TryLock(ctx, opts...)
}
