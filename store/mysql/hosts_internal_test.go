package mysql

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store/internal/hosts"
)

func TestOnlyASecondaryOfAGroupIsAStandby(t *testing.T) {
	readOnly := variables{"read_only": "ON"}

	assert.True(t, readOnly.node(onePrimary, &address{}).Standby)
	assert.False(t, readOnly.node(galera, &address{}).Standby)
	assert.False(t, variables{}.node(onePrimary, &address{}).Standby)
}

// rivals returns two primaries that only a test commit could tell apart.
func rivals(committed *atomic.Bool) *hosts.List {
	return hosts.New(hosts.Config{
		Names:   []string{"a", "b"},
		Meaning: meaningOf,
		Open: func(_ context.Context, host int, _ hosts.Dial) (hosts.Session, error) {
			return hosts.Session{
				Node:  hosts.Node{Server: fmt.Sprint(host), Quorum: hosts.NeedsQuorum},
				Read:  func(context.Context) error { return nil },
				Close: func() {},
				Commit: func(context.Context) error {
					committed.Store(true)
					return nil
				},
			}, nil
		},
	})
}

func TestOnlyAReadBeforeALockAllowsTestCommits(t *testing.T) {
	plain, cancel := context.WithCancel(t.Context())
	cancel() // the reads need no server
	marked := call.BeforeWrite(plain)

	for name, test := range map[string]struct {
		read    func(*Store)
		commits bool
	}{
		"Get":                 {func(s *Store) { _, _ = s.Get(plain, "job") }, false},
		"List":                {func(s *Store) { s.List(plain, "") }, false},
		"Get before a write":  {func(s *Store) { _, _ = s.Get(marked, "job") }, true},
		"List before a write": {func(s *Store) { s.List(marked, "") }, true},
		"Survey":              {func(s *Store) { _, _ = s.Survey(plain, []string{"job"}) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := Open("app@unix("+filepath.Join(t.TempDir(), "absent")+")/shop", Config{})
			require.NoError(t, err)
			defer s.Close()

			var committed atomic.Bool
			s.hosts = rivals(&committed)
			defer s.hosts.Close()

			test.read(s)

			_, err = s.hosts.Choose(t.Context())
			require.ErrorContains(t, err, "split brain")
			assert.Equal(t, test.commits, committed.Load())
		})
	}
}
