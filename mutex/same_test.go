package mutex

import (
	"context"
	"strings"
	"testing"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// TestSetsBehaveAsNamesDo runs the tests of Lock again, with a set of one name for each name.
func TestSetsBehaveAsNamesDo(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"Lock": TestLock, "WaitOver": TestWaitOver, "Refusals": TestRefusals, "Nested": TestNestedOverClients,
		"Orphans": TestOrphans, "Break": TestBreakOfAWaiter, "Breaker": TestBreaker, "HangingStore": TestHangingStore,
	} {
		t.Run(name, test)
	}
	t.Run("Waiting", func(t *testing.T) {
		pace.Once(t)
		TestWaiting(t)
	})
}

func onSets(t *testing.T) bool { return strings.HasPrefix(t.Name(), "TestSetsBehaveAsNamesDo/") }

// onlyNames skips a test of something in which sets differ on purpose.
func onlyNames(t *testing.T, why string) {
	if onSets(t) {
		t.Skip(why)
	}
}

// locker is what the tests of Lock call.
type locker interface {
	Lock(ctx context.Context, name string, opts ...Option) (*Guard, error)
	TryLock(ctx context.Context, name string, opts ...Option) (*Guard, error)
}

// via returns the client itself, or its sets.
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
