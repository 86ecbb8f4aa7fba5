package handle

import (
	"crypto/sha256"
	"encoding/base32"
	"regexp"
	"strings"

	"github.com/aaravsoft/leasehold/store"
)

// Kind says who is responsible for a row.
type Kind uint8

// The kinds. Only Plain and Borrowed rows are renewed by a running process.
const (
	Plain    Kind = iota // a guard or a lease holds the row; that includes the run of a job
	Detached             // a handle holds the row, and no guard has it
	Borrowed             // a guard has borrowed the row from a handle
	Finished             // the row stays for a minimum hold or a pause
	Broken               // an operator has taken the row from its holder
)

// KindOf returns the kind of the row that has this owner. The length of a lease says nothing about its kind.
func KindOf(owner string) Kind {
	switch {
	case store.IsBroken(owner):
		return Broken
	case store.IsFinished(owner):
		return Finished
	case strings.HasPrefix(owner, detached) && ownerWithID.MatchString(owner):
		return Detached
	case strings.HasPrefix(owner, borrowed) && ownerWithID.MatchString(owner):
		return Borrowed
	}
	return Plain
}

// HasHandle reports whether a row of this kind belongs to a handle.
func (k Kind) HasHandle() bool { return k == Detached || k == Borrowed }

// The first part of the owner of a row that belongs to a handle.
const (
	detached = "detached"
	borrowed = "borrowed"
)

var ownerWithID = regexp.MustCompile(`^(` + detached + `|` + borrowed + `)/[a-z2-7]{16}/`)

// WithoutID removes the ID of a handle from an owner, because it means nothing to people. Other owners stay as they are.
func WithoutID(owner string) string { return ownerWithID.ReplaceAllString(owner, "$1/") }

// ownerPrefix returns the beginning of the handle's owners in one state, which is detached or borrowed.
func (h Handle) ownerPrefix(state string) string {
	const idBytes = 10
	sum := sha256.Sum256(h.fields())
	return state + "/" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:idBytes]))
}

// NewDetachedOwner returns a new owner ID for the row of a lock that the given instance detaches.
func (h Handle) NewDetachedOwner(instance string) string { return h.newOwner(detached, instance) }

// NewBorrowedOwner returns a new owner ID for the row while a guard of the given instance has borrowed the lock.
func (h Handle) NewBorrowedOwner(instance string) string { return h.newOwner(borrowed, instance) }

// NewReturnedOwner returns a new owner ID for the row that a borrower gives back. previous is the owner from which it has
// borrowed the row. If that owner says who has detached the lock, so does the new one.
func (h Handle) NewReturnedOwner(previous string) string {
	if KindOf(previous) == Detached {
		prefix, _, _ := strings.CutLast(previous, "/")
		return store.NewOwner(prefix)
	}
	return store.NewOwner(h.ownerPrefix(detached))
}

func (h Handle) newOwner(state, instance string) string {
	// Shorten the instance, so that the owner has room for the prefix of a Break, which would otherwise cut off the ID.
	const maxInstance = 72
	instance = strings.ToValidUTF8(instance[:min(len(instance), maxInstance)], "")
	return store.NewOwner(h.ownerPrefix(state) + "/" + instance)
}

// IsIdle reports whether the handle holds a live row that no guard has borrowed.
func (h Handle) IsIdle(row store.Lease) bool {
	return row.Left > 0 && KindOf(row.Owner) == Detached && h.Owns(row)
}

// Owns reports whether a row belongs to the handle. The row may have expired, or an operator may have broken it.
func (h Handle) Owns(row store.Lease) bool {
	return h.inState(row, detached) || h.inState(row, borrowed)
}

// InUse reports whether the guard that has borrowed the lock may still have a live context.
//
// A borrower acquires and renews the row for its own TTL plus the handle's Duration, but trusts it only for the TTL. So
// when no more than Duration is left, the borrower's lease has expired by the database's clock, exactly like an ordinary
// lease with nothing left. The rest of the time keeps the lock for the handle if the borrower has crashed.
func (h Handle) InUse(row store.Lease) bool { return h.inState(row, borrowed) && row.Left > h.Duration }

func (h Handle) inState(row store.Lease, state string) bool {
	return strings.HasPrefix(strings.TrimPrefix(row.Owner, store.Broken+"/"), h.ownerPrefix(state)+"/")
}
