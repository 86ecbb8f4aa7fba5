package mssql

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/syntax"
)

// allTexts returns all statements for a table, by name.
func allTexts(t table) map[string]string {
	all := map[string]string{"schema": t.script(), "collation": collationSQL, "columns": columnsSQL, "keys": keysSQL, "triggers": triggersSQL, "database": databaseSQL}
	var add func(name string, v reflect.Value)
	add = func(name string, v reflect.Value) {
		switch {
		case v.Type() == reflect.TypeFor[text]():
			for n := range lockWaits {
				all[fmt.Sprintf("%s, lock timeout %s", name, lockWaits[n])] = v.Index(n).String()
			}
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				add(strings.TrimSpace(name+" "+v.Type().Field(i).Name), v.Field(i))
			}
		}
	}
	add("", reflect.ValueOf(*newStatements(t)))
	add("", reflect.ValueOf(*newBatches(t, variantOf(""), "SQL_Latin1_General_CP1_CI_AS")))
	return all
}

// TestOnlyTheSweepCanUseTheIndexOfExpiries reads the texts, because the simulated server has no such index. TestRealServer
// checks the plans.
func TestOnlyTheSweepCanUseTheIndexOfExpiries(t *testing.T) {
	seekable := regexp.MustCompile(`(WHERE|AND|OR|BY)[\s(]+(\w+\.)?ExpiresAtUtc\b`)
	for name, text := range allTexts(table{"lease", "Leases"}) {
		text = strings.ReplaceAll(text, "l.ExpiresAtUtc < l.AcquiredAtUtc", "") // no index can compare two columns
		want := 0
		if strings.HasPrefix(name, "sweep") {
			want = 1
		}
		assert.Len(t, seekable.FindAllString(text, -1), want, "%s: %s", name, text)
	}
}

// TestStatementsParse finds typing errors, with the T-SQL parser of package teesql.
func TestStatementsParse(t *testing.T) {
	for _, names := range []table{{"lease", "Leases"}, {"a]b", "le'ase; --"}} {
		for name, text := range allTexts(names) {
			_, err := syntax.Parse(text)
			assert.NoError(t, err, "%s: %s", name, text)
			assert.NotContains(t, strings.ReplaceAll(text, names.String(), ""), "{", "a placeholder was not replaced: %s", name)
		}
	}
	_, err := syntax.Parse("UPDAT x SET a = 1")
	require.Error(t, err, "otherwise this test checks nothing")
}

// The server's lock timeout must be much shorter than the client's timeout.
func TestLockTimeouts(t *testing.T) {
	all := newStatements(table{"lease", "Leases"})
	for ttl := 200 * time.Millisecond; ttl < 24*time.Hour; ttl = ttl * 11 / 10 {
		var wait int
		_, rest, found := strings.Cut(all.insert.within(lockWait(ttl)), "SET LOCK_TIMEOUT ")
		require.True(t, found)
		_, err := fmt.Sscan(strings.TrimSuffix(strings.Fields(rest)[0], ";"), &wait)
		require.NoError(t, err)
		assert.LessOrEqual(t, time.Duration(wait)*time.Millisecond, ttl/20)
		assert.Positive(t, wait)
	}
}
