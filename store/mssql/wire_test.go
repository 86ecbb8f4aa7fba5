package mssql

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

func TestJobRecordsAreBatchedOnBabelfish(t *testing.T) {
	var p pool
	texts := newBatches(table{"lease", "Leases"}, variantOf("1"), "Latin1_General_100_BIN2")
	p.batches.Store(texts)
	record := store.Claim{Name: "job", Metadata: `{"error":"a \"b\"\n"}`}
	assert.True(t, p.fitsJSON(record))
	for _, e := range []sqlpool.Exchange[claimResult]{insertMany(texts, []store.Claim{record}), handoffMany(texts, []store.Claim{record})} {
		assert.NotContains(t, e.Args[0], `\`)
		assert.Contains(t, e.SQL(0), unmaskSQL("c.m", 1024))
	}
	for _, c := range []store.Claim{{Name: `"`}, {Metadata: "\n"}, {Metadata: maskedQuote}, {Metadata: maskedBackslash}} {
		assert.False(t, p.fitsJSON(c), "%+v", c)
	}
}
