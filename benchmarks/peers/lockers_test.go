package peers

import (
	"context"
	"database/sql"
	"fmt"
	"hash/fnv"
	"math"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/mssql"
	"github.com/aaravsoft/leasehold/store/postgres"
)

// lock acquires a lock. The work must stop when the returned context is canceled, which happens as soon as the library
// reports that the lock is lost.
type lock func(ctx context.Context, name string) (work context.Context, unlock func() error, err error)

// openers holds a function for each library that sets it up as its documentation recommends.
var openers = map[string]func(url string, ttl time.Duration) (lock, error){
	"leasehold": func(url string, ttl time.Duration) (lock, error) {
		st, err := postgres.Open(url, postgres.Config{})
		return leasehold(st, err, ttl)
	},
	"leasehold-mssql": func(url string, ttl time.Duration) (lock, error) {
		st, err := mssql.Open(url, mssql.Config{})
		return leasehold(st, err, ttl)
	},
	"redislock":   openRedislock,
	"rueidislock": openRueidislock,
	"redsync": func(url string, ttl time.Duration) (lock, error) {
		return openRedsync(url, ttl), nil
	},
	"redsync-5ms": func(url string, ttl time.Duration) (lock, error) {
		return openRedsync(url, ttl, redsync.WithRetryDelay(5*time.Millisecond)), nil
	},
	"etcd": openEtcd,
	"pg_advisory_lock": func(url string, _ time.Duration) (lock, error) {
		return session("pgx", url, "SELECT pg_advisory_lock($1)", "SELECT pg_advisory_unlock($1)")
	},
	"sp_getapplock": func(url string, _ time.Duration) (lock, error) {
		return session("sqlserver", url,
			"DECLARE @r nvarchar(30) = @p1; EXEC sp_getapplock @Resource = @r, @LockMode = 'Exclusive', @LockOwner = 'Session', @LockTimeout = -1",
			"DECLARE @r nvarchar(30) = @p1; EXEC sp_releaseapplock @Resource = @r, @LockOwner = 'Session'")
	},
}

func leasehold(st store.Store, err error, ttl time.Duration) (lock, error) {
	if err != nil {
		return nil, err
	}
	locks, err := mutex.New(st, mutex.Config{TTL: ttl})
	return func(ctx context.Context, name string) (context.Context, func() error, error) {
		g, err := locks.Lock(ctx, name, mutex.WithParent(context.Background()))
		if err != nil {
			return nil, nil, err
		}
		return g.Context(), g.Unlock, nil
	}, err
}

// watchdog extends a lock every third of its TTL, and cancels the work if that fails. It follows the example in the
// README of redislock.
func watchdog(ttl time.Duration, extend func(ctx context.Context) error) (work context.Context, stop func()) {
	work, cancel := context.WithCancel(context.Background())
	go func() {
		tick := time.NewTicker(ttl / 3)
		defer tick.Stop()
		for {
			select {
			case <-work.Done():
				return
			case <-tick.C:
				if err := extend(work); err != nil {
					cancel()
					return
				}
			}
		}
	}()
	return work, cancel
}

func openRedislock(url string, ttl time.Duration) (lock, error) {
	locker := redislock.New(redis.NewClient(&redis.Options{Addr: url}))
	retry := &redislock.Options{RetryStrategy: redislock.LinearBackoff(100 * time.Millisecond)}
	return func(ctx context.Context, name string) (context.Context, func() error, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Hour) // without a deadline Obtain only waits for one TTL
		defer cancel()
		held, err := locker.Obtain(ctx, name, ttl, retry)
		if err != nil {
			return nil, nil, err
		}
		work, stop := watchdog(ttl, func(ctx context.Context) error { return held.Refresh(ctx, ttl, nil) })
		return work, func() error { stop(); return held.Release(context.Background()) }, nil
	}, nil
}

// newRueidislock uses the settings that the README of rueidislock recommends for one server. TryNextAfter is the
// request timeout. Its default of 20 ms would fail callers that are merely waiting for their turn.
func newRueidislock(address string, ttl time.Duration) (rueidislock.Locker, error) {
	return rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption: rueidis.ClientOption{InitAddress: []string{address}},
		KeyMajority:  1, NoLoopTracking: true, KeyValidity: ttl, TryNextAfter: ttl / 3,
	})
}

func openRueidislock(url string, ttl time.Duration) (lock, error) {
	locker, err := newRueidislock(url, ttl)
	return func(ctx context.Context, name string) (context.Context, func() error, error) {
		// rueidislock releases the lock when the context of the call is canceled, but ctx must limit only the wait.
		call, cancel := context.WithCancel(context.Background())
		defer context.AfterFunc(ctx, cancel)()
		work, unlock, err := locker.WithContext(call, name)
		if err != nil {
			cancel()
			return nil, nil, err
		}
		return work, func() error { unlock(); cancel(); return nil }, nil
	}, err
}

func openRedsync(url string, ttl time.Duration, options ...redsync.Option) lock {
	options = append(options, redsync.WithExpiry(ttl), redsync.WithTries(math.MaxInt32))
	rs := redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{Addr: url})))
	return func(ctx context.Context, name string) (context.Context, func() error, error) {
		held := rs.NewMutex(name, options...)
		if err := held.LockContext(ctx); err != nil {
			return nil, nil, err
		}
		work, stop := watchdog(ttl, func(ctx context.Context) error {
			_, err := held.ExtendContext(ctx)
			return err
		})
		return work, func() error { stop(); _, err := held.UnlockContext(context.Background()); return err }, nil
	}
}

func openEtcd(url string, ttl time.Duration) (lock, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, DialTimeout: 5 * time.Second, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	// A process has one etcd session, so all of its goroutines would get the lock at once. A channel serializes them.
	var session *concurrency.Session
	turn := make(chan struct{}, 1)
	return func(ctx context.Context, name string) (_ context.Context, _ func() error, err error) {
		select {
		case turn <- struct{}{}:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
		defer func() {
			if err != nil {
				<-turn
			}
		}()
		if session == nil || isDone(session.Done()) {
			if session, err = concurrency.NewSession(client, concurrency.WithTTL(int(ttl.Seconds()))); err != nil {
				return nil, nil, err
			}
		}
		held := concurrency.NewMutex(session, "/"+name)
		if err := held.Lock(ctx); err != nil {
			return nil, nil, err
		}
		work, stop := context.WithCancel(context.Background())
		over := session.Done()
		go func() {
			select {
			case <-over:
				stop()
			case <-work.Done():
			}
		}()
		return work, func() error {
			stop()
			defer func() { <-turn }()
			return held.Unlock(context.Background())
		}, nil
	}, nil
}

func isDone(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// session uses the database's own session-level locks, such as pg_advisory_lock. The holder is not notified if its
// connection is lost.
func session(driver, url, take, free string) (lock, error) {
	db, err := sql.Open(driver, url)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(20)
	return func(ctx context.Context, name string) (context.Context, func() error, error) {
		sum := fnv.New32()
		fmt.Fprint(sum, name)
		key := int64(sum.Sum32())
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, nil, err
		}
		if _, err := conn.ExecContext(ctx, take, key); err != nil {
			conn.Close()
			return nil, nil, err
		}
		work, stop := context.WithCancel(context.Background())
		return work, func() error {
			stop()
			defer conn.Close()
			_, err := conn.ExecContext(context.Background(), free, key)
			return err
		}, nil
	}, nil
}
