package servererr_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
)

var (
	errRefused = errors.New("connection refused")
	errDown    = &store.UnavailableError{Op: "check the table", Err: errRefused}
)

// retryForAMinute returns the number of attempts, the time that they took, and the result.
func retryForAMinute(t *testing.T, attempt func(ctx context.Context, elapsed time.Duration) error) (attempts int, took time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		err = servererr.AwaitStartup(ctx, func(ctx context.Context) error {
			attempts++
			return attempt(ctx, time.Since(began))
		})
		took = time.Since(began)
	})
	return attempts, took, err
}

func TestAwaitStartupSucceedsSoonAfterTheDatabaseIsUp(t *testing.T) {
	attempts, took, err := retryForAMinute(t, func(_ context.Context, elapsed time.Duration) error {
		if elapsed < 40*time.Second {
			return errDown
		}
		return nil
	})
	require.NoError(t, err)
	assert.LessOrEqual(t, took, 41*time.Second)
	assert.Less(t, attempts, 90, "it must back off")
}

func TestAwaitStartupReportsTheCauseAtTheDeadline(t *testing.T) {
	for name, hangsAfter := range map[string]time.Duration{"during a backoff": time.Hour, "during an attempt": 30 * time.Second} {
		_, took, err := retryForAMinute(t, func(ctx context.Context, elapsed time.Duration) error {
			if elapsed < hangsAfter {
				return errDown
			}
			<-ctx.Done()
			return &store.UnavailableError{Err: ctx.Err()}
		})
		assert.Equal(t, time.Minute, took, name)
		for _, want := range []error{store.ErrUnavailable, context.DeadlineExceeded, errRefused} {
			require.ErrorIs(t, err, want, name)
		}
	}
}

func TestAwaitStartupWaitsAsLongAsTheServerAsks(t *testing.T) {
	attempts, _, err := retryForAMinute(t, func(context.Context, time.Duration) error {
		return &store.UnavailableError{RetryAfter: 25 * time.Second}
	})
	require.ErrorIs(t, err, context.DeadlineExceeded)
	assert.Equal(t, 3, attempts)
}

func TestAwaitStartupReturnsOtherErrorsAtOnce(t *testing.T) {
	for _, want := range []error{&store.MisconfiguredError{Remedy: "check the password"}, store.ErrInvalid} {
		attempts, _, err := retryForAMinute(t, func(context.Context, time.Duration) error { return want })
		assert.Equal(t, want, err)
		assert.Equal(t, 1, attempts)
	}
}

func TestAwaitStartupMakesOneAttemptWithoutADeadline(t *testing.T) {
	attempts := 0
	err := servererr.AwaitStartup(t.Context(), func(context.Context) error {
		attempts++
		return errDown
	})
	assert.Same(t, errDown, err)
	assert.Equal(t, 1, attempts)
}
