package main

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/environ"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
)

// TestSecretsOfProcesses checks the process list and the environment of the command.
func TestSecretsOfProcesses(t *testing.T) {
	t.Parallel()
	sim, _ := onServer(t)
	at, err := url.Parse(sim.DSNFor("app", secret, "app name=x"))
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte(secret+"\n"), 0o600))
	safe := withoutPassword(t, at.String())
	parameters := url.URL{Scheme: at.Scheme, Host: at.Host}
	parameters.RawQuery = url.Values{"User ID": {"app"}, "Password": {secret}, "database": at.Query()["database"], "encrypt": {"disable"}}.Encode()

	for name, test := range map[string]struct{ env, args []string }{
		"in the URL":         {env: []string{storeVar + "=" + at.String()}},
		"in a parameter":     {env: []string{storeVar + "=" + parameters.String()}},
		"in the environment": {env: []string{storeVar + "=" + safe, passwordVar + "=" + secret}},
		"in a file":          {env: []string{storeVar + "=" + safe}, args: []string{"--password-file", file}},
		"of a store that is not used, and cannot be read": {
			env: []string{storeVar + "=server=x;user id=u;password=" + secret}, args: []string{"--store", safe, "--password-file", file},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := append([]string{"run", "job " + name, "-v"}, test.args...)
			w := newWorld(t)
			w.env = minimalEnv(test.env...)
			tl := w.start(append(args, "--", "stay")...).ready()
			assert.NotContains(t, commandLineOf(t, tl.cmd.Process.Pid), secret)
			require.Len(t, tl.living(), 2, "the supervisor and the command")
			var shown strings.Builder
			for _, pid := range tl.living() {
				assert.NotEmpty(t, commandLineOf(t, pid))
				shown.WriteString(commandLineOf(t, pid) + environmentOf(t, pid))
			}
			assert.Contains(t, shown.String(), "LEASEHOLD_NAME=job")
			assert.NotContains(t, shown.String(), "S3cret")
			tl.in.Close()
			assert.Zero(t, tl.wait())
			<-tl.silent
			assert.NotContains(t, tl.errs.String(), "S3cret")
		})
	}
}

func TestPassword(t *testing.T) {
	t.Parallel()
	sim, _ := onServer(t)
	sim.Node.AddUser("app", secret)
	sim.Node.AddOwner("sa", mssqlsim.Password)
	target, err := url.Parse(sim.DSN())
	require.NoError(t, err)
	with := func(user *url.Userinfo) string {
		u := *target
		u.User = user
		return u.String()
	}
	user := with(url.User("app"))
	dir := t.TempDir()
	file, empty := filepath.Join(dir, "password"), filepath.Join(dir, "empty")
	require.NoError(t, os.WriteFile(file, []byte(secret+"\n"), 0o600))
	require.NoError(t, os.WriteFile(empty, []byte("\n"), 0o600))
	code, _, errs := inProcess(t, []string{storeVar + "=" + with(url.UserPassword("sa", mssqlsim.Password))}, "schema", "--apply", "--grant", "app")
	require.Zero(t, code, errs)

	for name, test := range map[string]struct {
		env, args []string
		code      int
	}{
		"in the URL":                         {env: []string{storeVar + "=" + with(url.UserPassword("app", secret))}},
		"in the environment":                 {env: []string{storeVar + "=" + user, passwordVar + "=" + secret}},
		"in a file":                          {env: []string{storeVar + "=" + user}, args: []string{"--password-file", file}},
		"in a file of the environment":       {env: []string{storeVar + "=" + user, passwordFileVar + "=" + file}},
		"the file wins over the environment": {env: []string{storeVar + "=" + user, passwordFileVar + "=" + file, passwordVar + "=wrong"}},
		"the flag wins over the environment": {env: []string{storeVar + "=" + user, passwordFileVar + "=" + empty}, args: []string{"--password-file", file}},
		"none":                               {env: []string{storeVar + "=" + user}, code: codeMisconfigured},
		"two":                                {env: []string{storeVar + "=" + with(url.UserPassword("app", secret)), passwordVar + "=" + secret}, code: codeMisconfigured},
		"no user":                            {env: []string{storeVar + "=" + with(nil), passwordVar + "=" + secret}, code: codeMisconfigured},
		"no file":                            {env: []string{storeVar + "=" + user}, args: []string{"--password-file", file + "x"}, code: codeMisconfigured},
		"an empty file":                      {env: []string{storeVar + "=" + user}, args: []string{"--password-file", empty}, code: codeMisconfigured},
		"a URL without a host":               {env: []string{storeVar + "=sqlserver:app:" + secret}, code: codeMisconfigured},
		"a URL that cannot be parsed":        {env: []string{storeVar + "=sqlserver://u:" + secret + "@[bad].host?database=d"}, code: codeMisconfigured},
		"in a parameter":                     {env: []string{storeVar + "=" + with(nil) + "&User+ID=app&Password=" + url.QueryEscape(secret)}},
		"a user in a parameter":              {env: []string{storeVar + "=" + with(nil) + "&User+ID=app", passwordVar + "=" + secret}},
		"two, and one in a parameter":        {env: []string{storeVar + "=" + user + "&password=" + url.QueryEscape(secret), passwordVar + "=" + secret}, code: codeMisconfigured},
		"a login of Azure in capitals":       {env: []string{storeVar + "=" + with(url.UserPassword("app", secret)) + "&FedAuth=nonsense"}, code: codeMisconfigured},
		"a login of Azure without ways":      {env: []string{storeVar + "=" + with(url.UserPassword("app", secret)) + "&fedauth=nonsense"}, code: codeMisconfigured},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, out, errs := inProcess(t, test.env, append(test.args, "list")...)
			assert.Equal(t, test.code, code, errs)
			assert.NotContains(t, out+errs, secret)
			if test.code != 0 {
				assert.NotEmpty(t, errs)
			}
			assert.Equal(t, name == "none", strings.Contains(errs, "there is no password in the URL"), errs)
		})
	}
}

func TestNestedCallWithoutAPasswordGetsAdviceThatWorks(t *testing.T) {
	t.Parallel()
	sim, env := onServer(t)
	sim.Node.AddOwner("app", secret) // without users, the simulator accepts every login
	target, _ := environ.List(env).Lookup(storeVar)
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte(secret+"\n"), 0o600))

	for name, env := range map[string][]string{
		"in the URL":         minimalEnv(storeVar + "=" + target),
		"in the environment": minimalEnv(storeVar+"="+withoutPassword(t, target), passwordVar+"="+secret),
	} {
		code, _, errs := inProcess(t, env, "run", "a", "--", "leasehold", "run", "b", "--", "true")
		assert.Equal(t, codeMisconfigured, code, name)
		assert.Contains(t, errs, "an enclosing run has removed the password", name)
		assert.Contains(t, errs, "pass that to this call with --password-file", name)
		assert.NotContains(t, errs, secret, name)

		code, _, errs = inProcess(t, env, "run", "a", "--", "leasehold", "run", "b", "--password-file", file, "--", "true")
		assert.Zero(t, code, errs)
	}
}
