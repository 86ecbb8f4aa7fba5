package handle_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/handle"
	"github.com/aaravsoft/leasehold/store"
)

func TestKindOf(t *testing.T) {
	h := handle.New("deploy", time.Hour)
	for owner, want := range map[string]handle.Kind{
		"":                                          handle.Plain,
		store.NewOwner("web1"):                      handle.Plain,
		store.NewOwner("detached"):                  handle.Plain,
		store.NewOwner("borrowed/web1"):             handle.Plain,
		h.NewDetachedOwner():                        handle.Detached,
		h.NewBorrowedOwner("web1"):                  handle.Borrowed,
		store.BrokenOwner(h.NewDetachedOwner()):     handle.Broken,
		store.FinishedOwner(store.NewOwner("web1")): handle.Finished,
	} {
		assert.Equal(t, want, handle.KindOf(owner), owner)
	}
}
