package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// metadata has quotes and a backslash, like the record of a job.
const metadata = `{"note":"a check by \"leasehold doctor\""}`

// Scratch is an unused name for one caller of a step. Longer names with the same beginning are unused too.
type Scratch struct {
	Store Store
	Name  string

	rows map[string][]string // for each row that has to be removed, the owners that it may have
}

// Claim returns a claim on the name by a new owner.
func (s *Scratch) Claim() store.Claim {
	return store.Claim{Name: s.Name, Owner: store.NewOwner(instance), TTL: ttl, Metadata: metadata}
}

// MayWrite notes a row, so that it is removed after the step. Even a request that has failed may have written it.
func (s *Scratch) MayWrite(name, owner string) {
	if !slices.Contains(s.rows[name], owner) {
		s.rows[name] = append(s.rows[name], owner)
	}
}

// wrote notes that a row has this owner, which saves the releases of its earlier owners.
func (s *Scratch) wrote(name, owner string) { s.rows[name] = []string{owner} }

// Grant acquires a claim that must be granted.
func (s *Scratch) Grant(ctx context.Context, c store.Claim) (store.Lease, error) {
	if c.Waits {
		s.MayWrite(c.Place(), c.Owner)
	}

	l, err := s.Store.Acquire(ctx, c)
	if err != nil {
		if !errors.Is(err, store.ErrHeld) {
			s.MayWrite(c.Name, c.Owner)
		}
		return l, err
	}

	s.wrote(c.Name, c.Owner)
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

// clean removes the rows through st, even if ctx has been canceled. It reports no error, because releases have a step of
// their own, and the rows expire anyway.
func (s *Scratch) clean(ctx context.Context, st Store) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limits.MaxCall)
	defer cancel()

	for name, owners := range s.rows {
		for _, owner := range owners {
			for range attempts {
				err := only(st.Release(ctx, []store.Claim{{Name: name, Owner: owner}}))
				if !errors.Is(err, store.ErrUnavailable) {
					break
				}
			}
		}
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
