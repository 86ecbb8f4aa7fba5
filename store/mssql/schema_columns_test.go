package mssql

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestFurtherColumns checks columns that the simulated server does not support.
func TestFurtherColumns(t *testing.T) {
	for name, test := range map[string]struct {
		further column
		wrong   int
	}{
		"obligatory": {column{name: "N", typ: "int"}, 1},
		"IDENTITY":   {column{name: "N", typ: "int", identity: true}, 0},
		"computed":   {column{name: "N", typ: "int", computed: true}, 0},
		"a default":  {column{name: "N", typ: "int", defaultID: 7}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Len(t, compare(append(slices.Clone(wanted), test.further)), test.wrong)
		})
	}
}
