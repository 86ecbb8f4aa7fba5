package sqlfile

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestOnlyUnlistedSQLIsMissing(t *testing.T) {
	literals, err := readLiterals(fstest.MapFS{
		"store_test.go": {Data: []byte(`package p; const testSQL = "SELECT 3"`)},
		"store.go": {Data: []byte(`package p
			const listedSQL = "SELECT a FROM {table} WHERE b = %d"
			const unlistedSQL = listedSQL + " FOR UPDATE"
			func orderSQL() string { return " ORDER BY a" }
			func run() { exec("select a name", "DELETE FROM %s") }`)},
	})
	require.NoError(t, err)
	var values []string
	for _, l := range missing(literals, "SELECT a\nFROM leases WHERE b = 7") {
		values = append(values, l.value)
	}
	require.Equal(t, []string{" FOR UPDATE", " ORDER BY a", "DELETE FROM %s"}, values)
}
