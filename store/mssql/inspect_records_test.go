package mssql_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func TestListSkipsRecords(t *testing.T) {
	t.Parallel()
	for table, dotnet := range map[string]bool{"own table": false, "table of the .NET package": true} {
		bubble(t, table, func(t *testing.T) {
			sim := server(t)
			if dotnet {
				exec(t, database(t, sim), dotnetTable)
			}
			st := ready(t, sim)
			locks := []string{"Z", "a", "leasehold/other", "\uFFFC", "😀"}
			for _, name := range locks {
				grant(t, st, claim(name, time.Hour))
			}
			atOnce(1100, func(i int) {
				record := claim(fmt.Sprint(store.Records, locks[i%len(locks)], i), time.Hour)
				record.Record = true
				_, err := st.Acquire(t.Context(), record)
				assert.NoError(t, err)
			})

			var listed []string
			sent := requests(sim, func() {
				for row, err := range st.List(t.Context(), "") {
					require.NoError(t, err)
					listed = append(listed, row.Name)
				}
			})
			assert.Equal(t, locks, listed)
			assert.Equal(t, 3, sent)
		})
	}
}
