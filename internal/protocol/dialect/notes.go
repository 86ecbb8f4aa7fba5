package dialect

import (
	"context"
	"time"
)

// Notes pass facts about one transaction between a guard and the store's [Rules.Admit] and fences. They last for one call
// of DoTx or Fence. They are a context value because they have to pass through store.Fencer, and so through every wrapper
// of a store.
type Notes struct {
	// IdleLimit is set by DoTx, whose commit follows the fence at once. A store may ask its server to end the transaction
	// if it stays idle for longer than that.
	IdleLimit time.Duration

	// Lasting is set by DoTx if it fences a lock that outlasts the call, such as a leader's. Only then may a store spend
	// round trips on IdleLimit.
	Lasting bool

	// Undo is set by a fence that changes the session. DoTx runs this statement when the transaction has ended.
	Undo string

	// BeganAfterGrant is set by DoTx, which begins its transaction under the lock. The snapshot of that transaction cannot
	// be older than the grant.
	BeganAfterGrant bool

	// DriverChecked is set by Admit if it has checked the connection's driver, so that the fence need not.
	DriverChecked bool

	// Open is set by a fence that has found the transaction open and usable. The next fence follows at once, so it need not
	// check again. A fence whose statement fails must clear Open, because that failure may have ended the transaction.
	Open bool
}

type notesKey struct{}

// WithNotes returns the context for the statements that a guard itself sends. The application's function must not get it,
// because that function may fence other transactions.
func WithNotes(ctx context.Context, notes *Notes) context.Context {
	return context.WithValue(ctx, notesKey{}, notes)
}

// NotesOf returns the notes from [WithNotes], or empty ones if the store is called directly.
func NotesOf(ctx context.Context) *Notes {
	if notes, ok := ctx.Value(notesKey{}).(*Notes); ok {
		return notes
	}
	return &Notes{}
}
