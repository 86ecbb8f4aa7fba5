package dialect

import (
	"context"
	"time"
)

// Notes pass facts about the transaction of one DoTx to the store's [Rules.Admit] and to its fence. They are a context
// value because they have to pass through store.Fencer, and so through every wrapper of a store.
type Notes struct {
	// IdleLimit is set by DoTx, whose commit follows the fence at once. A store may ask its server to end the transaction
	// if it stays idle for longer than that.
	IdleLimit time.Duration

	// BeganAfterGrant is set by DoTx, which begins its transaction under the lock. The snapshot of that transaction cannot
	// be older than the grant.
	BeganAfterGrant bool

	// DriverChecked is set by Admit if it has checked the connection's driver, so that the fence need not.
	DriverChecked bool
}

type notesKey struct{}

// WithNotes returns the context for the statements that DoTx itself sends. The application's function must not get it,
// because that function may fence other transactions.
func WithNotes(ctx context.Context, notes *Notes) context.Context {
	return context.WithValue(ctx, notesKey{}, notes)
}

// NotesOf returns the notes from [WithNotes], or empty ones if the application manages the transaction.
func NotesOf(ctx context.Context) *Notes {
	if notes, ok := ctx.Value(notesKey{}).(*Notes); ok {
		return notes
	}
	return &Notes{}
}
