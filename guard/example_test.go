package guard_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aaravsoft/leasehold/guard"
	"github.com/aaravsoft/leasehold/store"
)

// key stands for a lease of another system, such as a key with an expiry in Redis.
type key struct{ held atomic.Bool }

func (k *key) acquire(time.Duration) bool    { return k.held.CompareAndSwap(false, true) }
func (k *key) release(context.Context) error { k.held.Store(false); return nil }

func (k *key) extend(context.Context, time.Duration) error {
	if !k.held.Load() {
		return fmt.Errorf("%w: no such key", store.ErrLost)
	}
	return nil
}

// A guard stops the work when the lease of another system is lost.
func Example() {
	const ttl, every = 30 * time.Second, 10 * time.Millisecond // outside an example, renew every ttl/3
	var k key
	sent := guard.Now()
	if !k.acquire(ttl) {
		return
	}
	g, control := guard.New(context.Background(), guard.Grant{Name: "report", Sent: sent, TTL: ttl, Release: k.release})
	go func() {
		for ; control.State().NeedsRenewal(); time.Sleep(every) {
			control.Report(guard.Now(), k.extend(context.Background(), ttl))
		}
	}()

	err := g.Do(func(ctx context.Context) error {
		k.held.Store(false) // somebody deletes the key during the work
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(10 * time.Second): // the rest of the work
			fmt.Println("the work has finished")
			return nil
		}
	})
	if lost, ok := errors.AsType[*guard.LostError](err); ok {
		fmt.Println(lost.Name, "is", lost.Reason)
	}
	// Output: report is gone
}

// newGuard returns a guard such as mutex.Lock would.
func newGuard(name string) (*guard.Guard, *guard.Control) {
	return guard.New(context.Background(), guard.Grant{Name: name, Token: 7, Sent: guard.Now(), TTL: time.Hour})
}

// A renewal that fails puts the lock at risk. Only the store's word that the lease is gone ends it immediately.
func ExampleControl_Report() {
	g, control := newGuard("report")
	defer g.Unlock()

	control.Report(guard.Now(), errors.New("connection refused"))
	fmt.Println("canceled:", g.Context().Err() != nil)

	control.Report(guard.Now(), store.ErrLost)
	fmt.Println("canceled:", g.Context().Err() != nil)
	// Output:
	// canceled: false
	// canceled: true
}

func ExampleGuard_Join() {
	outer, _ := newGuard("account/42")
	defer outer.Unlock()

	err := outer.Join(outer.Context()).Do(func(context.Context) error { return nil })
	fmt.Println("nested call:", err)
	fmt.Println("still held:", outer.Err() == nil)
	// Output:
	// nested call: <nil>
	// still held: true
}

func ExampleFromContext() {
	upload := func(ctx context.Context) error {
		if g, ok := guard.FromContext(ctx, "report"); ok {
			fmt.Println("uploading with fencing token", g.Token())
		}
		return nil
	}
	g, _ := newGuard("report")
	if err := g.Do(upload); err != nil {
		fmt.Println(err)
	}
	// Output: uploading with fencing token 7
}
