package dsn_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/store"
)

func TestSlipsInTheNameOfATable(t *testing.T) {
	for problem, names := range map[string][]string{
		"is in quotes or brackets":        {"[Leases]", `"leases"`, "`leases`", "'leases'", "“leases”"},
		"begins or ends with white space": {" leases", "leases\u00a0", "\ufeffleases", "leases\u200b"},
		"ends with a comment":             {"leases  #shared"},
		"has a variable":                  {"$TABLE", "locks_${STAGE}", "$(TABLE)", "%TABLE%"},
		"is a flag":                       {"--apply"},
	} {
		for _, name := range names {
			assert.Regexp(t, `^the schema's name ".*" `+problem, dsn.ReviewTable(name, "").Advice())
			assert.Regexp(t, `^the table's name ".*" `+problem, dsn.WhyNoNewTable("", name))
			assert.ErrorIs(t, dsn.CheckNewTable(name, ""), store.ErrInvalid)
		}
	}
	assert.ErrorContains(t, dsn.CheckNewTable("", "lease.Leases"), `"lease.Leases" has a dot`)

	for schema, table := range map[string]string{
		"": "", "lease": "Leases", "example.com": "job locks", "o'neil": "locks[1]", "日本": "a-b$c", "a--b": "team locks#2",
	} {
		assert.Empty(t, dsn.ReviewTable(schema, table))
		assert.NoError(t, dsn.CheckNewTable(schema, table))
	}
}
