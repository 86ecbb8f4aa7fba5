package compat

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/testenv"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	m.Run()
}

// forEachFormat runs a subtest for each fixture with the given file name.
func forEachFormat(t *testing.T, name string, test func(t *testing.T, file string)) {
	files, err := filepath.Glob(filepath.Join("testdata", "*", name))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) { test(t, file) })
	}
}

func newClient(t *testing.T, st store.Store) *mutex.Client {
	locks, err := mutex.New(st, mutex.Config{Instance: "web1:7"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, locks.Close(context.WithoutCancel(t.Context()))) })
	return locks
}
