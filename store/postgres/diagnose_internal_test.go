package postgres

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWildcardAmongTheStandbys(t *testing.T) {
	for names, want := range map[string]bool{
		"*": true, "ANY 1 (*)": true, `FIRST 2 (a, "*" )`: true, "a,*": true, "ANY 1 (a, b)": false, `"a*"`: false,
	} {
		assert.Equal(t, want, anyStandby.MatchString(names), names)
	}
}

func TestInterruptedCheckDoesNotRuleOutAReplica(t *testing.T) {
	s, err := Open("postgres://app@db.invalid/app", Config{})
	require.NoError(t, err)
	defer s.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so the store never connects
	require.NotEmpty(t, s.diagnoseRole(ctx))
}
