package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/aaravsoft/leasehold/store"
)

// metadata has quotes and a backslash, like the record of a job.
const metadata = `{"note":"a check by \"leasehold doctor\""}`

// Scratch is an unused name for one caller of a step. Longer names with the same beginning are unused too.
type Scratch struct {
	Store Store
	Name  string

	rows map[string]string // the owners of the rows that have to be removed, by name
}

// Claim returns a claim on the name by a new owner.
func (s *Scratch) Claim() store.Claim {
	return store.Claim{Name: s.Name, Owner: store.NewOwner(instance), TTL: ttl, Metadata: metadata}
}

// Wrote notes a row, so that it is removed after the step.
func (s *Scratch) Wrote(name, owner string) { s.rows[name] = owner }

// Grant acquires a claim that must be granted.
func (s *Scratch) Grant(ctx context.Context, c store.Claim) (store.Lease, error) {
	l, err := s.Store.Acquire(ctx, c)
	if err != nil {
		return l, err
	}
	s.Wrote(c.Name, c.Owner)
	if l.Owner != c.Owner || l.Token == 0 {
		return l, fmt.Errorf("the grant to %s has the owner %s and the fencing token %d", c.Owner, l.Owner, l.Token)
	}
	return l, nil
}

// follow acquires a claim whose token must be greater than that of an earlier grant.
func (s *Scratch) follow(ctx context.Context, earlier store.Lease, c store.Claim) error {
	l, err := s.Grant(ctx, c)
	if err == nil && l.Token <= earlier.Token {
		return fmt.Errorf("the fencing token did not grow: %d came after %d", l.Token, earlier.Token)
	}
	return err
}

// refusal sends a claim that must be refused because of the given owner, who is "" for a refused handoff.
func (s *Scratch) refusal(ctx context.Context, c store.Claim, owner string) (*store.HeldError, error) {
	_, err := s.Grant(ctx, c)
	held, refused := errors.AsType[*store.HeldError](err)
	switch {
	case err == nil:
		return nil, errors.New("a name was granted although it was locked")
	case !refused:
		return nil, err
	case held.Lease.Owner != owner:
		return nil, fmt.Errorf("the row has the owner %q instead of %q", held.Lease.Owner, owner)
	case owner != "" && held.Lease.Metadata != metadata:
		return nil, fmt.Errorf("the row has the metadata %q instead of %q", held.Lease.Metadata, metadata)
	}
	return held, nil
}

// heldBy checks that the stored row has the given owner, and keeps other owners out.
func (s *Scratch) heldBy(ctx context.Context, owner string) error {
	_, err := s.refusal(ctx, s.Claim(), owner)
	return err
}

func (s *Scratch) renew(ctx context.Context, c store.Claim) error {
	return only(s.Store.Renew(ctx, []store.Claim{c}))
}

func (s *Scratch) release(ctx context.Context, c store.Claim) error {
	return only(s.Store.Release(ctx, []store.Claim{c}))
}

// clean removes the rows. It ignores errors, because releases have a step of their own, and the rows expire anyway.
func (s *Scratch) clean(ctx context.Context) {
	for name, owner := range s.rows {
		_ = s.release(ctx, store.Claim{Name: name, Owner: owner})
	}
}

// only returns the error of a call with one claim.
func only(results []store.Result, err error) error {
	if err != nil {
		return err
	}
	return results[0].Err
}

// lost checks the error of a call that must find its lease lost. otherwise describes a success of that call.
func lost(err error, otherwise string) error {
	switch {
	case err == nil:
		return errors.New(otherwise)
	case errors.Is(err, store.ErrLost):
		return nil
	}
	return err
}
