package display

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/client/jobs"
	"github.com/aaravsoft/leasehold/store"
)

func TestListTellsNamesApartIn80Columns(t *testing.T) {
	for pattern, want := range map[string]string{
		"tenants/europe/customer-%02d/settlement":                          "tenants/europe/customer-%02d/settlement ",
		strings.Repeat("long/", 12) + "%02d" + strings.Repeat("/long", 12): "/%02d/",
	} {
		var out strings.Builder
		list := NewList(&out, Short, 80)
		for i := range 12 {
			l := at(start, "billing-7d9f8b6c5d-x2x4z:1", 0, 0)
			l.Name, l.Metadata = fmt.Sprintf(pattern, i), strings.Repeat("a long note ", 9)
			require.NoError(t, list.Add(l))
		}
		require.NoError(t, list.Flush())
		for i, line := range strings.Split(out.String(), "\n")[1:13] {
			assert.Contains(t, line, fmt.Sprintf(want, i))
			assert.LessOrEqual(t, widthOf(line), 80)
		}
	}
}

func TestListTellsNamesApartThatDifferInSeveralPlaces(t *testing.T) {
	for pattern, parts := range map[string][]string{
		"production/billing/%s/invoice-export/shard-%d/nightly-reconciliation":            {"acme", "globex", "initech"},
		"production/billing-service/%s-%d/nightly-invoice-reconciliation":                 {"ap-northeast", "ap-southeast", "eu-west"},
		strings.Repeat("日本語", 6) + "%s" + strings.Repeat("/夜間", 9) + "%d/バッチ/バッチ/バッチ/バッチ": {"é", "e\u0301", "e\u0300"},
	} {
		for width := 64; width <= 120; width++ {
			var out strings.Builder
			list := NewList(&out, Short, width)
			for i := range 12 {
				l := at(start, "billing-7d9f8b6c5d-x2x4z:1", 0, 0)
				l.Name, l.Metadata = fmt.Sprintf(pattern, parts[i/4], i%4), "build 123456"
				require.NoError(t, list.Add(l))
			}
			require.NoError(t, list.Flush())
			lines := strings.Split(out.String(), "\n")[1:13]
			for _, line := range lines {
				require.LessOrEqual(t, widthOf(line), width)
			}
			slices.Sort(lines)
			require.Len(t, slices.Compact(lines), 12, out.String())
		}
	}
}

func TestListPrintsRowsAsTheyCome(t *testing.T) {
	for format, headings := range map[Format]int{Short: 1, Wide: 1, JSONLines: 0} {
		var out strings.Builder
		list := NewList(&out, format, 0)
		for range 2 * listBlock {
			require.NoError(t, list.Add(at(start, "a/1", 0, 0)))
		}
		assert.Greater(t, strings.Count(out.String(), "\n"), listBlock)
		require.NoError(t, list.Flush())
		lines := slices.Collect(strings.Lines(out.String()))[headings:]
		assert.Len(t, lines, 2*listBlock)
		assert.Len(t, slices.Compact(lines), 1, "all blocks are aligned alike")
	}
}

func TestOneLongNameLeavesRoomForHoldersAndNotes(t *testing.T) {
	var out strings.Builder
	list := NewList(&out, Short, 100)
	for _, name := range []string{"account/7", "nightly", strings.Repeat("long/", 13), "report"} {
		l := at(start, "billing-7d9f8b6c5d-x2x4z:1", 0, 0)
		l.Name, l.Metadata = name, "by the cashier"
		require.NoError(t, list.Add(l))
	}
	require.NoError(t, list.Flush())
	assert.Equal(t, 4, strings.Count(out.String(), "billing-7d9f8b6c5d-x2x4z:1  0s        in 30s   by the cashier\n"), out.String())
}

func TestListKeepsTheOutcomeWhenItCutsAHolder(t *testing.T) {
	var out strings.Builder
	list := NewList(&out, Short, 50)
	list.Jobs = Jobs{"job": {{Owner: "billing-7d9f8b6c5d-x2x4z:1", Outcome: jobs.Failed}}}
	require.NoError(t, list.Add(at(start, "done/billing-7d9f8b6c5d-x2x4z:1", 0, 0)))
	require.NoError(t, list.Flush())
	assert.Regexp(t, `job +bill\S*…\S*:1 \(failed\) `, out.String())
}

func TestListSaysWhoIsNext(t *testing.T) {
	var out strings.Builder
	list := NewList(&out, Short, 0)
	list.Next = func([]store.Lease) map[string]store.Lease {
		return map[string]store.Lease{"700": {Owner: "web2"}, "1200": {Owner: "web3"}}
	}
	for i := range 3 * listBlock {
		l := at(start, "web1", 0, 0)
		l.Name, l.Metadata = fmt.Sprint(i), "note"
		require.NoError(t, list.Add(l))
	}
	require.NoError(t, list.Flush())
	assert.Regexp(t, `(?s)^NAME +HOLDER +HELD FOR +EXPIRES +NOTE\n.*EXPIRES +NEXT +NOTE\n.*\n700 [^\n]* web2 +note\n.*\n1200 [^\n]* web3 +note\n`, out.String())
}
