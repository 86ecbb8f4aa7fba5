package dialect

import (
	"context"
	"time"
)

type idleLimitKey struct{}

// WithIdleLimit returns the context for a fence after which the transaction commits at once. A store may ask its server to
// end that transaction if it stays idle for longer than limit.
//
// The limit is a context value because it has to pass through store.Fencer, and so through every wrapper of a store.
func WithIdleLimit(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, idleLimitKey{}, limit)
}

// IdleLimit returns the limit from [WithIdleLimit], or zero if there is none.
func IdleLimit(ctx context.Context) time.Duration {
	limit, _ := ctx.Value(idleLimitKey{}).(time.Duration)
	return limit
}
