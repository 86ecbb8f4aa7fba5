package postgres

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWildcardAmongTheStandbys(t *testing.T) {
	for names, want := range map[string]bool{
		"*": true, "ANY 1 (*)": true, `FIRST 2 (a, "*" )`: true, "a,*": true, "ANY 1 (a, b)": false, `"a*"`: false,
	} {
		assert.Equal(t, want, anyStandby.MatchString(names), names)
	}
}
