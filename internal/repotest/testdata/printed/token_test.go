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
	saveToken func(ctx context.Context, token, old Token) error
	refresh   func(context.Context, Token) (Token, error)
)

const tokenLasts = time.Hour

type Token struct {
	serial int64 // stands for both the access token and the refresh token
	expiry time.Time
}

func (t Token) Valid() bool { return time.Now().Before(t.expiry) }

var (
	errReused = errors.New("the refresh token has already been used")
	errDown   = errors.New("the database is down")
)

// account is a stored token, and a provider that accepts each refresh token only once.
type account struct {
	kit      *mutextest.Kit
	stored   atomic.Pointer[Token]
	issued   atomic.Int64 // the serial of the only refresh token that works
	rejected atomic.Int64
	down     atomic.Bool // the database that stores the token is down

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
		if a.down.Load() {
			return Token{}, errDown
		}
		token := *a.stored.Load()
		return token, respond(ctx, time.Millisecond)
	}
	saveToken = a.save
	refresh = a.rotate
	return a
}

// save replaces only the old token, as the manual demands.
func (a *account) save(ctx context.Context, token, old Token) error {
	if a.down.Load() {
		return errDown
	}
	if err := respond(ctx, time.Millisecond); err != nil {
		return err
	}
	if stored := a.stored.Load(); *stored == old {
		a.stored.CompareAndSwap(stored, &token)
	}
	return nil
}

// outage takes the token and the locks away for d.
func (a *account) outage(d time.Duration) {
	a.down.Store(true)
	end := a.kit.Outage()
	time.AfterFunc(d, func() {
		a.down.Store(false)
		end()
	})
}

// useSecondInstance makes the sample's next calls those of another process.
func (a *account) useSecondInstance(t *testing.T) {
	second, err := mutex.New(a.kit.Client.Store(), mutex.Config{NoBreaker: true})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, second.Close(context.Background())) })
	locks = second
}

// begin calls the sample in the background, and returns after a second. The function wait returns the call's error.
func begin(t *testing.T) (wait func() error) {
	result := make(chan error, 1)
	go func() {
		_, err := currentToken(t.Context())
		result <- err
	}()
	time.Sleep(time.Second)
	synctest.Wait()
	return func() error { return <-result }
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

func TestTokenIsSavedDuringAShutdown(t *testing.T) {
	for takes, drain := range map[time.Duration]time.Duration{
		20 * time.Second: 0,
		75 * time.Second: 2 * time.Minute, // with the default, Close would return first
	} {
		synctest.Test(t, func(t *testing.T) {
			a := newAccount(t)
			a.afterRotation = func() { time.Sleep(takes - 10*time.Second) }
			var err error
			locks, err = mutex.New(a.kit.Client.Store(), mutex.Config{Drain: drain})
			require.NoError(t, err)
			wait := begin(t)

			terminated, terminate := context.WithCancel(t.Context())
			terminate()
			require.ErrorIs(t, runService(terminated, locks, busyServer{}, absent, absent), context.DeadlineExceeded)

			assert.EqualValues(t, 1, a.stored.Load().serial, "the token is saved before the process exits")
			assert.NoError(t, wait())
		})
	}
}

// busyServer has a request that outlasts its shutdown.
type busyServer struct{}

func (busyServer) Shutdown(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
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

func TestTokenSurvivesAnOutage(t *testing.T) {
	for _, length := range []time.Duration{time.Minute, 50 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			a := newAccount(t)
			a.afterRotation = func() { a.outage(length) }
			first := begin(t)

			a.useSecondInstance(t)
			time.Sleep(length / 2)
			_, err := currentToken(t.Context())
			assert.ErrorIs(t, err, errDown)

			assert.ErrorIs(t, first(), mutex.ErrLost)
			expect(t, 1)
			assert.Zero(t, a.rejected.Load())
		})
	}
}

func TestTokenKeepsItsLockWhileTheSaveHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAccount(t)
		back := time.Now().Add(5 * time.Minute)
		saveToken = func(ctx context.Context, token, old Token) error {
			if time.Now().Before(back) {
				return respond(ctx, 24*time.Hour)
			}
			return a.save(ctx, token, old)
		}
		first := begin(t)

		a.useSecondInstance(t)
		expect(t, 1)
		assert.NoError(t, first())
		assert.Zero(t, a.rejected.Load())
	})
}

// A freeze is imitated by a step that ignores its context for a while, and by taking the lock away meanwhile.
func TestTokenSurvivesAFreeze(t *testing.T) {
	for step, length := range map[string]time.Duration{"refresh": 4 * time.Minute, "save": 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			a := newAccount(t)
			freeze := sync.OnceFunc(func() { time.Sleep(length) })
			if step == "refresh" {
				a.afterRotation = freeze
			}
			saveToken = func(ctx context.Context, token, old Token) error {
				freeze()
				return a.save(ctx, token, old)
			}
			first := begin(t)
			time.Sleep(time.Minute)
			a.kit.Lose("token")

			a.useSecondInstance(t)
			_, err := currentToken(t.Context())
			assert.ErrorIs(t, err, errReused, "the manual warns of this")

			assert.ErrorIs(t, first(), mutex.ErrLost)
			assert.EqualValues(t, 1, a.stored.Load().serial, "frozen during the %s", step)
		})
	}
}

func TestTokenIsNotOverwrittenByALateSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAccount(t)
		var saves atomic.Int64
		saveToken = func(ctx context.Context, token, old Token) error {
			err := a.save(ctx, token, old)
			if saves.Add(1) > 1 {
				return err
			}
			time.Sleep(3 * tokenLasts / 2) // the process freezes, and misses the response
			return ctx.Err()
		}
		first := begin(t)
		time.Sleep(time.Minute)
		a.kit.Lose("token")

		a.useSecondInstance(t)
		time.Sleep(tokenLasts)
		expect(t, 2)

		assert.ErrorIs(t, first(), mutex.ErrLost)
		assert.EqualValues(t, 3, saves.Load())
		expect(t, 2)
	})
}

func TestTokenSaveThatKeepsFailingIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newAccount(t)
		saveToken = func(context.Context, Token, Token) error { return errDown }
		_, err := currentToken(t.Context())
		assert.ErrorIs(t, err, errDown)
	})
}
