package display

import (
	"strings"
	"testing"

	"github.com/rivo/uniseg"
	"github.com/stretchr/testify/assert"
)

func TestTable(t *testing.T) {
	t.Parallel()
	table := func(width int) *table {
		return &table{width: width, columns: []column{{cutMiddles, 8}, {}, {cutEnds, 15}}, rows: [][]cell{
			cells("NAME", "AGE", "NOTE"),
			cells("invoices/customer-4711/settlement", "3m12s", "by cron on the laptop"),
			cells("日本語の名前/夜間バッチ", "1s", ""),
			{{text: "job", style: bold}, {text: "2s"}, {text: "a"}},
		}}
	}
	assert.Equal(t, []string{
		"NAME                               AGE    NOTE",
		"invoices/customer-4711/settlement  3m12s  by cron on the laptop",
		"日本語の名前/夜間バッチ            1s",
		"\x1b[1mjob\x1b[m                                2s     a",
	}, table(0).lines())
	assert.Equal(t, []string{
		"NAME                    AGE    NOTE",
		"invoices/cu…settlement  3m12s  by cron on the…",
		"日本語の名…/夜間バッチ  1s",
	}, table(46).lines()[:3])
	for width := 32; width < 70; width++ {
		plain := table(width)
		plain.plain = true
		for _, line := range plain.lines() {
			assert.LessOrEqual(t, uniseg.StringWidth(line), width)
			assert.Equal(t, strings.TrimRight(line, " "), line)
		}
	}
}

func TestCut(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		text        string
		width       int
		end, middle string
	}{
		{"short", 5, "short", "short"},
		{"longer", 5, "long…", "lo…er"},
		{"日本語", 6, "日本語", "日本語"},
		{"日本語", 5, "日本…", "日…語"},
		{"日本語", 4, "日…", "日…"}, // half a character is left out
		{"e\u0301te\u0301", 2, "e\u0301…", "e\u0301…"},
		{"🇩🇪🇫🇷🇮🇹", 5, "🇩🇪🇫🇷…", "🇩🇪…🇮🇹"},
	} {
		assert.Equal(t, test.end, cutEnd(test.text, test.width), "%s %d", test.text, test.width)
		assert.Equal(t, test.middle, cutMiddle(test.text, test.width), "%s %d", test.text, test.width)
	}
}
