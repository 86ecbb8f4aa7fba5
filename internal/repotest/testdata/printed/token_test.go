package printed

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// The sample uses these variables.
var (
	locks     *mutex.Client
	loadToken func(context.Context) (Token, error)
	saveToken func(context.Context, Token) error
	refresh   func(context.Context, Token) (Token, error)
)

const tokenLasts = time.Hour

type Token struct {
	serial int64 // stands for both the access token and the refresh token
	expiry time.Time
}

func (t Token) Valid() bool { return time.Now().Before(t.expiry) }

var errReused = errors.New("the refresh token has already been used")

// account is a stored token, and a provider that accepts each refresh token only once.
type account struct {
	kit      *mutextest.Kit
	stored   atomic.Pointer[Token]
	issued   atomic.Int64 // the serial of the only refresh token that works
	rejected atomic.Int64

	// afterRotation runs when the provider has replaced the token, but has not responded yet.
	afterRotation func()
}

// respond takes d, unless ctx is canceled first.
func respond(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func newAccount(t *testing.T) *account {
	a := &account{kit: mutextest.New(t, mutex.Config{TTL: 3 * time.Second}), afterRotation: func() {}}
	a.stored.Store(&Token{})

	locks = a.kit.Client
	loadToken = func(ctx context.Context) (Token, error) {
		token := *a.stored.Load()
		return token, respond(ctx, time.Millisecond)
	}
	saveToken = func(ctx context.Context, token Token) error {
		err := respond(ctx, time.Millisecond)
		if err == nil {
			a.stored.Store(&token)
		}
		return err
	}
	refresh = a.rotate
	return a
}

// rotate takes longer than the TTL and Drain together.
func (a *account) rotate(ctx context.Context, old Token) (Token, error) {
	if !a.issued.CompareAndSwap(old.serial, old.serial+1) {
		a.rejected.Add(1)
		return Token{}, errReused
	}
	a.afterRotation()
	if err := respond(ctx, 10*time.Second); err != nil {
		return Token{}, err
	}
	return Token{serial: old.serial + 1, expiry: time.Now().Add(tokenLasts)}, nil
}

// expect checks that a caller gets the token with this serial.
func expect(t *testing.T, serial int64) {
	token, err := currentToken(t.Context())
	assert.NoError(t, err)
	assert.Equal(t, serial, token.serial)
}

func TestTokenIsRefreshedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAccount(t)
		for _, serial := range []int64{1, 2} {
			var callers sync.WaitGroup
			for range 10 {
				callers.Go(func() { expect(t, serial) })
			}
			callers.Wait()

			end := a.kit.Outage()
			expect(t, serial) // a valid token needs no lock
			end()
			time.Sleep(tokenLasts)
		}
		assert.Zero(t, a.rejected.Load())
	})
}

func TestTokenSurvivesACallerThatHangsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAccount(t)
		for _, serial := range []int64{1, 2} {
			ctx, hangUp := context.WithCancel(t.Context())
			var next sync.WaitGroup
			a.afterRotation = func() {
				hangUp()
				next.Go(func() { expect(t, serial) })
			}

			_, err := currentToken(ctx)
			require.NoError(t, err)
			next.Wait()
			time.Sleep(tokenLasts)
		}
		assert.Zero(t, a.rejected.Load())
	})
}

func TestTokenSurvivesALostLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAccount(t)
		for _, serial := range []int64{1, 2} {
			a.afterRotation = func() {
				a.kit.Lose("token")
				_, err := currentToken(t.Context())
				assert.ErrorIs(t, err, errReused, "the next holder comes too early")
			}

			_, err := currentToken(t.Context())
			require.ErrorIs(t, err, mutex.ErrLost)
			expect(t, serial)
			time.Sleep(tokenLasts)
		}
	})
}

func TestTokenRefreshThatHangsFreesTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAccount(t)
		refresh = func(ctx context.Context, _ Token) (Token, error) { return Token{}, respond(ctx, time.Hour) }
		_, err := currentToken(t.Context())
		require.ErrorIs(t, err, context.DeadlineExceeded)

		refresh = a.rotate
		expect(t, 1)
	})
}
