package mysql

import (
	"fmt"
	"strings"

	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/store"
)

// batchText is the multi-statement SQL of one round trip. It has two equivalent forms, for a single claim and for a list of
// claims.
type batchText struct {
	one  string
	many string
}

// batchText builds both forms of a batch. Its FOR UPDATE waits up to a second for a row that another session has locked.
func (t table) batchText(build func(form) string) batchText {
	return batchText{one: t.fill(build(oneClaim)), many: t.fill(build(manyClaims))}
}

// skipping is like [table.batchText], but the batch skips locked rows.
func (t table) skipping(build func(form) string) batchText {
	return batchText{one: t.fill(build(oneClaim.skipping())), many: t.fill(build(manyClaims.skipping()))}
}

// form holds the SQL fragments with which a batch refers to its claims. Each batch is written once, in terms of a form,
// and built for [oneClaim] and for [manyClaims].
type form struct {
	single bool

	// These are the decoded fields of a claim; see [columns].
	name       string
	nextWaiter string
	owner      string
	other      string
	note       string
	ttl        string
	waited     string

	claims string // a table with a row for each claim
	join   string // joins the claims to the table that follows

	numbers      string // an aggregate that lists the numbers of the claims that a statement has matched, or NULL
	isChosen     string // the claim's number is in @chosen
	isNextWaiter string // the claim's number is in @next_waiters

	noOther      string // the other owner is empty
	otherDiffers string // the other owner is not the owner

	skipLocked string // follows FOR UPDATE
}

// oneClaim reads the fields of a single claim from user variables. Without the JSON list and its joins, the server
// needs about half the time.
var oneClaim = form{
	single:       true,
	name:         `(@name)`,
	nextWaiter:   `@waiter_row`,
	owner:        `(@owner)`,
	other:        `(@other)`,
	note:         `(@note)`,
	ttl:          `@ttl`,
	waited:       `@waited`,
	claims:       `DUAL`,
	numbers:      `IF(COUNT(*) > 0, 1, NULL)`,
	isChosen:     `(@chosen)`,
	isNextWaiter: `(@next_waiters)`,
	noOther:      `@other = ''`,
	otherDiffers: `@other <> @owner`,
}

// manyClaims reads the claims from the JSON list in @claims. The list omits the name of a next-waiter row if the server
// can derive it, because each statement parses the whole list.
var manyClaims = form{
	name:         `UNHEX(c.name)`,
	owner:        `UNHEX(c.owner)`,
	other:        `UNHEX(c.other)`,
	note:         `UNHEX(c.note)`,
	ttl:          `c.ttl`,
	waited:       `c.waited`,
	nextWaiter:   `IF(c.waiter_row = '', CONCAT({waiter prefix}, UNHEX(c.name)), UNHEX(c.waiter_row))`,
	claims:       `{claims}`,
	join:         "{claims}\nSTRAIGHT_JOIN ",
	numbers:      `GROUP_CONCAT(c.i)`,
	isChosen:     `FIND_IN_SET(c.i, @chosen)`,
	isNextWaiter: `FIND_IN_SET(c.i, @next_waiters)`,
	noOther:      `c.other = ''`,
	otherDiffers: `c.other <> c.owner`,
}

func (f form) skipping() form {
	f.skipLocked = `SKIP LOCKED`
	return f
}

// columns are the fields of a claim in @claims, which [entry] explains. They are hex-encoded, so they are twice as long
// as the table's columns.
var columns = []struct {
	name string
	kind string
}{
	{"name", "VARBINARY(1200)"},
	{"waiter_row", "VARBINARY(1200)"},
	{"owner", "VARBINARY(768)"},
	{"other", "VARBINARY(768)"},
	{"note", "VARBINARY(6144)"},
	{"ttl", "BIGINT"},
	{"waited", "BIGINT"},
}

// claimsFor returns the claims as a table named c. It includes only the columns that the statement uses, because each
// column costs the server time.
func claimsFor(statement string) string {
	list := []string{"i FOR ORDINALITY"}
	for i, c := range columns {
		if strings.Contains(statement, "c."+c.name) {
			list = append(list, fmt.Sprintf("%s %s PATH '$[%d]'", c.name, c.kind, i))
		}
	}
	return "JSON_TABLE(@claims, '$[*]' COLUMNS (\n\t" + strings.Join(list, ",\n\t") + "\n)) AS c"
}

// fill replaces the placeholders in a batch.
func (t table) fill(sql string) string {
	statements := strings.SplitAfter(sql, ";")
	for i, s := range statements {
		statements[i] = strings.ReplaceAll(s, "{claims}", claimsFor(s))
	}

	liveWaiter := fmt.Sprint("TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), p.expires) BETWEEN 1 AND ",
		limits.LongestWaiterTTL.Microseconds())
	return strings.NewReplacer(
		"{table}", t.String(),
		"{tokens}", t.tokens().String(),
		"{now}", "CAST(@now AS DATETIME(6))",
		"{waiter prefix}", literal(store.Place("")),
		"{batch}", fmt.Sprint(store.MaxBatch),
		"{live waiter}", liveWaiter,
	).Replace(strings.Join(statements, ""))
}
