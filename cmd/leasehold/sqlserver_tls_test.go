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

	// The run takes 15 s. A shorter --ttl would save time, but would also shorten the timeout of the TLS handshake.
	code, out, errs := inProcess(t, env, "run", "job", "-n", "--replica", target, "--", "echo", "never")
	assert.Equal(t, codeMisconfigured, code, errs)
	assert.Empty(t, out)
	assert.Regexp(t, "replica "+replica.Wire.Addr().String()+": .*certificate is not trusted", errs)
	assert.Zero(t, replica.Wire.Stats().Logins)
}
