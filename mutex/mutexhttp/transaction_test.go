package mutexhttp_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/internal/testkit/emptydb"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
)

// sqlState is an error of a PostgreSQL driver.
type sqlState string

func (s sqlState) Error() string    { return "SQLSTATE " + string(s) }
func (s sqlState) SQLState() string { return string(s) }

func writeNothing(context.Context, *sql.Tx) error { return nil }

// failDoTx runs a DoTx in which fail decides the result of one step.
func failDoTx(ctx context.Context, t *testing.T, step string, fail func() error) error {
	at := func(current string) error {
		if current == step {
			return fail()
		}
		return nil
	}
	db := emptydb.Open(t)
	db.OnBegin = func() error { return at("begin") }
	g, _ := guard.New(ctx, guard.Grant{Sent: guard.Now(), TTL: time.Hour, Fence: func(context.Context, any) error {
		if err := at("fence"); err != nil {
			return &mutex.UnavailableError{Op: "fence", Err: err}
		}
		return nil
	}})
	return g.DoTx(db.DB, func(context.Context, *sql.Tx) error { return at("work") })
}

func statusFor(ctx context.Context, err error) int {
	return mutexhttp.Status(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil), err)
}

func TestInterruptedDoTxIsLoggedUnlessTheClientHasHungUp(t *testing.T) {
	for _, step := range []string{"begin", "work", "fence"} {
		for _, symptom := range []error{context.Canceled, driver.ErrBadConn, sql.ErrTxDone, sqlState("57014")} {
			bubble(t, step+" returns "+symptom.Error(), func(t *testing.T, r *rig) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				err := failDoTx(ctx, t, step, func() error {
					cancel()
					return symptom
				})
				require.ErrorIs(t, err, context.Canceled)
				require.NotErrorIs(t, err, mutex.ErrUnavailable)

				assert.Equal(t, http.StatusServiceUnavailable, statusFor(ctx, err))
				assert.Empty(t, r.log.String())

				assert.Equal(t, http.StatusServiceUnavailable, statusFor(t.Context(), err))
				assert.Contains(t, r.log.String(), "WARN")
			})
		}

		bubble(t, "a hang-up hides no other error of "+step, func(t *testing.T, r *rig) {
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			statusFor(ctx, failDoTx(ctx, t, step, func() error {
				hangUp()
				return sqlState("53100")
			}))
			assert.Contains(t, r.log.String(), "53100")
		})
	}

	bubble(t, "a manual fence", func(t *testing.T, r *rig) {
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		g, _ := guard.New(ctx, guard.Grant{Sent: guard.Now(), TTL: time.Hour, Fence: func(ctx context.Context, _ any) error {
			hangUp()
			return &mutex.UnavailableError{Op: "fence", Err: ctx.Err()}
		}})
		statusFor(ctx, g.Fence(ctx, nil))
		statusFor(ctx, sql.ErrTxDone) // from the application's own Commit
		assert.Empty(t, r.log.String())
		assert.Equal(t, http.StatusInternalServerError, statusFor(t.Context(), sql.ErrTxDone), "without a hang-up, it is a bug")
	})
}

func TestOnlyAFailedConnectionAtBeginIsAnOutage(t *testing.T) {
	for cause, status := range map[error]int{
		driver.ErrBadConn:   503,
		io.ErrUnexpectedEOF: 503,
		&net.DNSError{Name: "db", Err: "no such host"}: 503,
		sqlState("57P03"): 503, // the server is starting
		sqlState("28P01"): 500, // the password is wrong
	} {
		bubble(t, cause.Error(), func(t *testing.T, r *rig) {
			err := failDoTx(t.Context(), t, "begin", func() error { return cause })
			require.ErrorIs(t, err, cause)
			assert.False(t, mutex.IsLockError(err))
			assert.Equal(t, status, statusFor(t.Context(), err))
			assert.Contains(t, r.log.String(), cause.Error())
		})
	}
}

func TestStepAfterDoTxIsExplained(t *testing.T) {
	bubble(t, "in a handler", func(t *testing.T, r *rig) {
		db := emptydb.Open(t)
		g, err := r.Client.Lock(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, g.DoTx(db.DB, writeNothing))

		for _, step := range []struct{ err, matches error }{
			{g.DoTx(db.DB, writeNothing), context.Canceled},
			{g.Do(db.PingContext), context.Canceled},
			{r.Client.DoTx(g.Context(), db.DB, "job", writeNothing, mutex.WithJoin()), context.Canceled},
			{g.Fence(t.Context(), emptydb.Begin(t)), mutex.ErrInvalid},
		} {
			require.ErrorIs(t, step.err, step.matches)
			require.ErrorIs(t, step.err, mutex.ErrUnlocked)
			r.log.Reset()
			statusFor(t.Context(), step.err)
			assert.Contains(t, r.log.String(), "mutex.WithJoin")
		}
	})

	bubble(t, "behind the middleware, where the request has the guard's context", func(t *testing.T, r *rig) {
		serve(r.locked(func(w http.ResponseWriter, req *http.Request) {
			for g := range guard.Carried(req.Context()) {
				assert.NoError(t, g.Unlock())
			}
			mutexhttp.Error(w, req, req.Context().Err())
		}), "/job")
		assert.Contains(t, r.log.String(), "context canceled")
	})
}

func TestMiddlewareInsideADoTx(t *testing.T) {
	// inTx is a middleware that runs each request in a DoTx under the lock "order".
	inTx := func(r *rig, next http.Handler) http.HandlerFunc {
		return func(w http.ResponseWriter, request *http.Request) {
			assert.NoError(r.t, r.Client.DoTx(request.Context(), emptydb.Open(r.t).DB, "order", func(ctx context.Context, _ *sql.Tx) error {
				next.ServeHTTP(w, request.WithContext(ctx))
				return nil
			}))
		}
	}
	created := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) }

	for name, opts := range map[string][]mutex.Option{
		"is refused":                      nil,
		"is refused with nothing to join": {mutex.WithJoin()},
		"is refused as a job":             {mutex.WithMinHold(time.Minute)},
	} {
		bubble(t, name, func(t *testing.T, r *rig) {
			handler := r.locked(func(http.ResponseWriter, *http.Request) { t.Error("the handler runs") }, opts...)
			assert.Equal(t, http.StatusInternalServerError, serve(inTx(r, handler), "/account").Code)
			assert.Contains(t, r.log.String(), "put the middleware outside")
			assert.Equal(t, http.StatusCreated, serve(r.locked(created), "/account").Code, "the name is free")
		})
	}

	bubble(t, "works outside", func(t *testing.T, r *rig) {
		assert.Equal(t, http.StatusCreated, serve(r.locked(inTx(r, http.HandlerFunc(created))), "/account").Code)
	})
	bubble(t, "can join", func(t *testing.T, r *rig) {
		assert.Equal(t, http.StatusCreated, serve(inTx(r, r.locked(created, mutex.WithJoin())), "/order").Code)
	})
	bubble(t, "can be independent", func(t *testing.T, r *rig) {
		assert.Equal(t, http.StatusCreated, serve(inTx(r, r.locked(created, mutex.WithoutCancel())), "/account").Code)
	})
}
