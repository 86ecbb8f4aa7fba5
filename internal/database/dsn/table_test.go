package dsn_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
)

func TestReviewTable(t *testing.T) {
	for _, test := range []struct{ schema, table, named string }{
		{"", "lease.Leases", `of the table "lease.Leases", so`},
		{"", "[Leases]", `of the table "[Leases]", so`},
		{"", `"leases"`, `of the table "\"leases\"", so`},
		{"", "`leases`", "of the table \"`leases`\", so"},
		{"", "'leases'", `of the table "'leases'", so`},
		{"", "“leases”", `of the table "“leases”", so`},
		{"[lease]", "Leases", `of the schema "[lease]", so`},
		{"[lease]", "[Leases]", `of the schema "[lease]" and of the table "[Leases]", so`},
	} {
		warnings := dsn.ReviewTable(test.schema, test.table)
		assert.Len(t, warnings, 1)
		assert.Contains(t, warnings.Advice(), test.named)
	}

	for schema, table := range map[string]string{"": "", "lease": "Leases", "example.com": "job locks", "o'neil": "locks[1]", "日本": "a-b$c"} {
		assert.Empty(t, dsn.ReviewTable(schema, table))
	}
}
