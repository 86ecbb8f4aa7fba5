package faultstore_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestFreeReachesACallThatDoesNotHangYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := faultstore.Wrap(memory.New())
		faults.Add(faultstore.Fault{Ops: faultstore.Acquire, Delay: 2 * time.Second, HangAfter: true})
		time.AfterFunc(time.Second, faults.Free)
		_, err := faults.Acquire(t.Context(), store.Claim{Name: "job", Owner: store.NewOwner("me"), TTL: time.Minute})
		require.NoError(t, err)
	})
}
