package handle_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
)

func TestKindOf(t *testing.T) {
	h := handle.New("deploy", time.Hour)
	for owner, want := range map[string]handle.Kind{
		"":                              handle.Plain,
		store.NewOwner("web1"):          handle.Plain,
		store.NewOwner("detached"):      handle.Plain,
		store.NewOwner("borrowed/web1"): handle.Plain,
		h.NewDetachedOwner("web1"):      handle.Detached,
		h.NewBorrowedOwner("web1"):      handle.Borrowed,
		store.BrokenOwner(h.NewDetachedOwner("web1")): handle.Broken,
		store.FinishedOwner(store.NewOwner("web1")):   handle.Finished,
	} {
		assert.Equal(t, want, handle.KindOf(owner), owner)
	}
}

func TestAReturnedOwnerSaysWhoDetachedTheLock(t *testing.T) {
	h := handle.New("deploy", time.Hour)
	first := h.NewDetachedOwner("web1")
	assert.NotEqual(t, first, h.NewReturnedOwner(first))
	assert.Regexp(t, `^detached/web1/[a-z2-7]{16}$`, handle.WithoutID(h.NewReturnedOwner(first)))
	unknown := h.NewReturnedOwner(h.NewBorrowedOwner("web2"))
	for _, owner := range []string{unknown, h.NewReturnedOwner(unknown)} {
		assert.Regexp(t, `^detached/[a-z2-7]{16}$`, handle.WithoutID(owner))
		assert.True(t, h.IsIdle(store.Lease{Owner: owner, Left: 1}))
	}
}
