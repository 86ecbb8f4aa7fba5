package store_test

import (
	"context"
	"fmt"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// loggingStore logs the acquisitions of the store inside it.
type loggingStore struct{ store.Store }

func (s *loggingStore) Acquire(ctx context.Context, c store.Claim) (store.Lease, error) {
	fmt.Println("acquire", c.Name)
	return s.Store.Acquire(ctx, c)
}

func (s *loggingStore) Unwrap() store.Store { return s.Store }

// Passes allows handoffs, which handles need.
func (s *loggingStore) Passes(st store.Store) bool {
	inner, ok := s.Store.(store.Passer)
	return st == s && ok && inner.Passes(s.Store)
}

// This wrapper keeps all features of the store inside it.
func ExampleUnwrapper() {
	st := &loggingStore{memory.New()}
	_, err := st.Acquire(context.Background(), store.Claim{Name: "report", Owner: "web1/3f2a", TTL: time.Minute})
	fmt.Println(err)

	_, inspects := store.As[store.Inspector](st)
	fmt.Println(inspects, st.Passes(st))
	// Output:
	// acquire report
	// <nil>
	// true true
}
