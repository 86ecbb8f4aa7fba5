package mutex

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// printCounter counts how often it is printed.
type printCounter struct{ calls int }

func (p *printCounter) String() string {
	p.calls++
	return ".WithoutCancel"
}

// customContext is a context of the application's own, which embeds its parent as most do.
type customContext struct{ context.Context }

func TestContextEndsWithItsGuardExceptAfterWithoutCancel(t *testing.T) {
	type key struct{}
	printed := &printCounter{}
	for name, wrap := range map[string]func(*testing.T, context.Context) context.Context{
		"nothing": func(_ *testing.T, ctx context.Context) context.Context { return ctx },
		"a value": func(_ *testing.T, ctx context.Context) context.Context { return context.WithValue(ctx, key{}, printed) },
		"a cancel": func(t *testing.T, ctx context.Context) context.Context {
			ctx, cancel := context.WithCancel(ctx)
			t.Cleanup(cancel)
			return ctx
		},
		"a timeout, a value and a custom context": func(t *testing.T, ctx context.Context) context.Context {
			ctx, cancel := context.WithTimeout(ctx, time.Hour)
			t.Cleanup(cancel)
			return customContext{context.WithValue(ctx, key{}, printed)}
		},
	} {
		bubble(t, name, func(t *testing.T) {
			g, err := newRig(t).healthy(three()).Lock(context.WithoutCancel(t.Context()), "job")
			require.NoError(t, err)
			defer g.Unlock()
			assert.True(t, hasOuterLock(wrap(t, g.Context())))
			assert.False(t, hasOuterLock(wrap(t, context.WithoutCancel(g.Context()))))
			assert.False(t, hasOuterLock(wrap(t, t.Context())))
			assert.Zero(t, printed.calls)
		})
	}
}
