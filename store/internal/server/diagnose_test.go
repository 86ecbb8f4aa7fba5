package server

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
	"github.com/aaravsoft/leasehold/store/internal/sweep"
)

// renewer is as much of a store as the checks before the trial need.
type renewer struct{ Store }

func (renewer) Renew(context.Context, []store.Claim) ([]store.Result, error) { return nil, nil }

// serverWith returns a server that passes all checks that do not depend on its identity.
func serverWith(n hosts.Node, unidentified error) *Server {
	nothing := func(context.Context) []store.Finding { return nil }
	return New(Primary{
		Node:       fakeHost{},
		Sweeper:    new(sweep.Sweeper),
		Encryption: nothing,
		Settings:   nothing,
		Examine:    func(context.Context) (bool, []string, error) { return true, nil, nil },
		Missing:    func(context.Context) ([]string, error) { return nil, nil },
		Replicated: func(context.Context) string { return "" },
		FindBlock:  func(context.Context, string) (*servererr.BlockedError, error) { return nil, nil },
		Identify:   func(context.Context) (Identity, error) { return Identity{Node: n}, unidentified },
	})
}

func TestDoctorWritesOnlyOnAWorkingPrimary(t *testing.T) {
	silent := errors.New("no response")
	for name, c := range map[string]struct {
		node         hosts.Node
		unidentified error
		role         []store.Finding
		writes       bool
		problem      bool
	}{
		"a single server":              {writes: true},
		"a primary with its quorum":    {node: hosts.Node{Quorum: hosts.NeedsQuorum}, writes: true},
		"a primary without its quorum": {node: hosts.Node{Quorum: hosts.LacksQuorum}, problem: true},
		"a node outside its cluster":   {node: hosts.Node{Role: hosts.Outsider}},
		"a replica":                    {node: hosts.Node{Role: hosts.Replica, Quorum: hosts.LacksQuorum}},
		"an unknown role":              {role: UnknownRole(silent)},
		"an unknown identity":          {unidentified: silent, problem: true},
	} {
		t.Run(name, func(t *testing.T) {
			wrote := false
			found := serverWith(c.node, c.unidentified).Diagnose(t.Context(), renewer{}, Checks{
				Role: func(context.Context) []store.Finding { return c.role },
				Trial: func(context.Context) []store.Finding {
					wrote = true
					return nil
				},
			})

			assert.Equal(t, c.writes, wrote)
			assert.Equal(t, c.problem, slices.ContainsFunc(found, problem), "%+v", found)
			if !c.writes {
				assert.Equal(t, "locks", found[len(found)-1].Check)
				assert.Contains(t, found[len(found)-1].Found, "locks are not proven")
			}
		})
	}
}

func TestMissingQuorumIsAProblemWithoutATrial(t *testing.T) {
	found := serverWith(hosts.Node{Quorum: hosts.LacksQuorum}, nil).Diagnose(t.Context(), renewer{}, Checks{})
	assert.True(t, slices.ContainsFunc(found, problem))
}

func TestSweepPausesUntilTheLastTrialEnds(t *testing.T) {
	s := serverWith(hosts.Node{}, nil)
	sweeps := func() (swept bool) {
		s.primary.Sweeper.Start(func(context.Context) bool {
			swept = true
			return false
		})
		s.primary.Sweeper.Wait()
		return swept
	}
	duringTrial := func(f func()) {
		s.Diagnose(t.Context(), renewer{}, Checks{Trial: func(context.Context) []store.Finding {
			f()
			return nil
		}})
	}

	duringTrial(func() {
		duringTrial(func() { assert.False(t, sweeps()) })
		assert.False(t, sweeps())
	})
	assert.True(t, sweeps())
}
