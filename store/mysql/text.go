package mysql

import (
	"fmt"
	"strings"

	"github.com/aaravsoft/leasehold/store"
)

// text is a text for one table in two forms, which do the same.
type text struct{ one, many string }

// skipping returns a text that skips the rows which another session has locked.
func (t table) skipping(sql string) text {
	return t.text(strings.ReplaceAll(sql, "{skip locked}", "SKIP LOCKED"))
}

// waiting returns a text that waits for such rows, for a second.
func (t table) waiting(sql string) text { return t.text(strings.ReplaceAll(sql, "{skip locked}", "")) }

func (t table) text(sql string) text { return text{one: t.fill(forOne(sql)), many: t.fill(sql)} }

// forOne rewrites a text for a single claim, whose elements are in variables with the names of [columns]. Without the
// list and its joins, a statement takes the server about half the time. @chosen is 1 or NULL.
func forOne(sql string) string {
	const (
		both  = ` FORCE INDEX (PRIMARY) WHERE name IN (@name, @place)`
		row   = `IFNULL(MAX(IF(name = @name, ` + packedRow + `, NULL)), '')`
		place = `IFNULL(MAX(IF(name = @place, ` + packedRow + `, NULL)), '')`
	)
	sql = strings.NewReplacer( // an outer join would need a table, so one statement reads both rows and aggregates them
		chooseFree, `SELECT UTC_TIMESTAMP(6), IF(COUNT(*) = 0, 1, NULL) INTO @now, @chosen FROM {table} AS p`+both+`
	AND (name = @name OR `+reserved+`);`,
		packed, `JSON_OBJECT('1', CONCAT(`+row+`, '|', `+place+`))`,
		withPlaces, `{table} AS l`+both,
	).Replace(sql)
	return strings.NewReplacer(
		"{claims} STRAIGHT_JOIN ", "", "{claims}", "DUAL",
		"GROUP_CONCAT(c.i)", "IF(COUNT(*) > 0, 1, NULL)", "FIND_IN_SET(c.i, ", "(",
		placeKey, "@place", "UNHEX(c.", "(@", "c.", "@",
	).Replace(sql)
}

// columns are the elements of a claim in @claims. other is its Predecessor, or the owner that it leaves behind. The
// lengths are those of the table's columns, in hex.
var columns = []struct{ name, kind string }{
	{"name", "VARBINARY(1200)"}, {"place", "VARBINARY(1200)"},
	{"owner", "VARBINARY(768)"}, {"other", "VARBINARY(768)"}, {"note", "VARBINARY(6144)"},
	{"ttl", "BIGINT"}, {"waited", "BIGINT"},
}

// claimsFor returns the claims as a table c, with the columns that a statement uses. Each column costs the server time.
func claimsFor(statement string) string {
	list := []string{"i FOR ORDINALITY"}
	for i, c := range columns {
		if strings.Contains(statement, "c."+c.name) {
			list = append(list, fmt.Sprintf("%s %s PATH '$[%d]'", c.name, c.kind, i))
		}
	}
	return "JSON_TABLE(@claims, '$[*]' COLUMNS (" + strings.Join(list, ", ") + ")) AS c"
}

// fill replaces the placeholders in a text.
func (t table) fill(sql string) string {
	statements := strings.SplitAfter(sql, ";")
	for i, s := range statements {
		statements[i] = strings.ReplaceAll(s, "{claims}", claimsFor(s))
	}
	return strings.NewReplacer("{table}", t.String(), "{tokens}", t.tokens().String(),
		"{now}", "CAST(@now AS DATETIME(6))", "{places}", literal(store.Place("")), "{batch}", fmt.Sprint(store.MaxBatch),
		"{live place}", fmt.Sprint("TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), p.expires) BETWEEN 1 AND ", store.PlaceTTL.Microseconds()),
	).Replace(strings.Join(statements, ""))
}
