package address

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/environ"
)

// openIn opens the store of a call without connecting.
func openIn(t *testing.T, env environ.List, call string) *Settings {
	t.Helper()
	flags := new(pflag.FlagSet)
	s := New(flags, env, func(string, ...any) {})
	require.NoError(t, flags.Parse(strings.Fields(call)))

	st, err := s.Open(t.Context(), Existing)
	require.NoError(t, err)
	require.NoError(t, st.Close())
	return s
}

func TestLoginHintSaysThatARunHasRemovedThePassword(t *testing.T) {
	clearLibpq(t)
	const (
		with    = "postgres://app:S3cret@db/orders"
		without = "postgres://app@db/orders"
		other   = "--store postgres://app@db/billing"
	)
	for name, test := range map[string]struct {
		exported, variable string
		calls              []string
		removed            bool
	}{
		"from the variable":          {without, "S3cret", []string{"", ""}, true},
		"from the exported URL":      {with, "", []string{"", ""}, true},
		"from an ADO.NET string":     {"Server=db;Database=orders;Uid=app;Pwd=S3cret", "", []string{"", ""}, true},
		"from --store":               {"", "", []string{"--store " + with, ""}, true},
		"two levels up":              {with, "", []string{"", "", ""}, true},
		"with the URL that had it":   {with, "", []string{other, "--store " + without}, true},
		"from the variable, for all": {without, "S3cret", []string{"", other}, true},

		"there is no run":         {without, "", []string{""}, false},
		"the run had none":        {without, "", []string{"", ""}, false},
		"it is for another store": {with, "", []string{"", other}, false},
		"the call has its own":    {with, "", []string{"", "--store " + with}, false},
	} {
		env := environ.List{StoreVar + "=" + test.exported, PasswordVar + "=" + test.variable}
		var s *Settings
		for _, call := range test.calls {
			s = openIn(t, env, call)
			env = s.Environ()
			assert.NotContains(t, strings.Join(env, " "), "S3cret", name)
		}
		assert.Equal(t, test.removed, strings.Contains(s.LoginHint(), "an enclosing run has removed"), name)
	}
}

func TestNestedCallFindsThePasswordFileFromAnotherDirectory(t *testing.T) {
	clearLibpq(t)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "password"), []byte("S3cret\n"), 0o600))
	const exported = StoreVar + "=postgres://app@db/orders"

	t.Chdir(dir)
	byFlag := openIn(t, environ.List{exported}, "--password-file password").Environ()
	byVariable := openIn(t, environ.List{exported, PasswordFileVar + "=password"}, "").Environ()

	t.Chdir(t.TempDir())
	assert.Empty(t, openIn(t, byFlag, "").LoginHint())
	assert.Empty(t, openIn(t, byVariable, "").LoginHint())
}
