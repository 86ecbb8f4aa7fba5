package dialect

import "time"

// retryBudget is the time that all retries of one BEGIN share. It must not be shorter than the second of idleness after
// which pgxpool pings a connection, because the last retry then gets past the remaining dead connections of any such pool.
const retryBudget = time.Second

// BeginBudget limits the time that DoTx spends on retries of a BEGIN, during which it keeps its lock.
//
// A dead connection usually fails at once. A full pooler or proxy closes a connection with the same errors, but only after
// its timeout, and each retry would wait for that timeout again. The zero value is a full budget.
type BeginBudget struct {
	firstFailure time.Time
}

// AllowsRetry reports whether there is time to retry a BEGIN that has just failed. sent is when that BEGIN was sent, so
// that the wait for a busy pool does not count against the first attempt.
func (b *BeginBudget) AllowsRetry(sent time.Time) bool {
	if b.firstFailure.IsZero() {
		b.firstFailure = time.Now()
		return time.Since(sent) < retryBudget
	}
	return time.Since(b.firstFailure) < retryBudget
}
