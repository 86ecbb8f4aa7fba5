package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim"
	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/simtest"
)

func TestUntrustedReplicaIsNamed(t *testing.T) {
	t.Parallel()
	_, env := onServer(t)
	replica := simtest.Run(t, mssqlsim.Options{})
	target := withoutPassword(t, replica.DSNFor("app", secret, "encrypt=true"))

	code, out, errs := inProcess(t, env, "run", "job", "-n", "--ttl", "3s", "--replica", target, "--", "echo", "never")
	assert.Equal(t, codeMisconfigured, code, errs)
	assert.Empty(t, out)
	assert.Regexp(t, "replica "+replica.Wire.Addr().String()+": .*certificate is not trusted", errs)
	assert.Zero(t, replica.Wire.Stats().Logins)
}
