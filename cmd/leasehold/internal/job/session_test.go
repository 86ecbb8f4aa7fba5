package job

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/environ"
)

func TestEnclosureIsDecidedForEachRun(t *testing.T) {
	env := environ.List{heldVar + "=old/1\nweb 1/2\nweb 1/3", fmt.Sprintf("%s=%d web 1/2", sessionsVar, sessionID()+1)}
	env = withSession(env, "web 1/3")
	assert.Equal(t, Outside, EnclosureIn(env, "other/4"))
	assert.Equal(t, Inside, EnclosureIn(env, "old/1"), "the environment lacks the session of this run")
	assert.Equal(t, Daemon, EnclosureIn(env, "web 1/2"))
	assert.Equal(t, Inside, EnclosureIn(env, "web 1/3"))
}
