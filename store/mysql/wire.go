package mysql

import (
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/internal/sqlpool"
)

// entry is a claim in the form in which a batch receives it.
type entry struct {
	name   string
	owner  string
	note   string
	setKey string // names the next-waiter row that a set shares; see [store.Claim.Line]
	waited time.Duration

	// other is a second owner. A handoff, and a claim that takes over a next-waiter row, expect to find it in the row.
	// Finish and Break write it to the row.
	other string

	// ttl is how long the row will live. For Finish, it counts from the grant. For a waiter that is not next, it is the
	// time until that waiter's next poll.
	ttl time.Duration
}

func entryOf(c store.Claim) entry {
	return entry{
		name:   c.Name,
		owner:  c.Owner,
		note:   c.Metadata,
		setKey: c.Line,
		waited: c.Waited,
		other:  c.Predecessor,
		ttl:    c.TTL,
	}
}

// key identifies the entry's own row.
func (e entry) key() store.Claim { return store.Claim{Name: e.name, Owner: e.owner} }

func (e entry) nextWaiter() string { return store.Claim{Name: e.name, Line: e.setKey}.Place() }

// request holds the claims of one batch.
type request struct {
	claims []entry
	order  []int // indexes into claims, sorted by name, so that all batches lock rows in the same order
}

func newRequest(claims []entry) request {
	order := make([]int, len(claims))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(claims[a].name, claims[b].name) })
	return request{claims, order}
}

// with returns the SQL to send: a SET statement with the claims, whose fields follow the order of [columns], and then
// the batch.
func (q request) with(t batchText) string {
	if len(q.claims) == 1 {
		const variables = `SET @name = X'%x',
	@waiter_row = X'%x',
	@owner = X'%x',
	@other = X'%x',
	@note = X'%x',
	@ttl = %d,
	@waited = %d,
	`

		return string(appendClaim(nil, variables, &q.claims[0], q.claims[0].nextWaiter())) + t.one
	}

	b := make([]byte, 0, len(t.many)+256*len(q.claims))
	b = append(b, "SET @claims = '["...)
	for n, i := range q.order {
		if n > 0 {
			b = append(b, ',')
		}

		c := &q.claims[i]
		nextWaiter := c.nextWaiter()
		if nextWaiter == store.Place("")+c.name { // see [manyClaims]
			nextWaiter = ""
		}

		b = appendClaim(b, `["%x","%x","%x","%x","%x",%d,%d]`, c, nextWaiter)
	}

	b = append(b, "]',\n\t"...)
	b = append(b, t.many...)
	return string(b)
}

func appendClaim(b []byte, format string, c *entry, nextWaiter string) []byte {
	waited := max(0, c.waited.Microseconds())
	return fmt.Appendf(b, format, c.name, nextWaiter, c.owner, c.other, c.note, c.ttl.Microseconds(), waited)
}

// claimResult is the result of a batch for one claim.
type claimResult struct {
	now        time.Time
	token      uint64
	chosen     bool        // the batch has locked the row, and has changed it if the claim was entitled to
	row        store.Lease // the lease's row just before the commit; zero if missing
	nextWaiter store.Lease // the next-waiter row at the same moment; zero if missing
}

// scan reads the result of a batch. It returns the results in the order of the claims.
func (q request) scan(rows *sql.Rows) ([]claimResult, error) {
	var now time.Time
	var token uint64
	var chosen sql.NullString
	var packed sql.RawBytes
	if err := rows.Scan((*clock)(&now), &token, &chosen, &packed); err != nil {
		return nil, err
	}

	results, err := q.unpack(packed, now)
	if err != nil || !chosen.Valid {
		return results, err
	}

	for ordinal := range strings.SplitSeq(chosen.String, ",") {
		i, err := q.indexOf(ordinal)
		if err != nil {
			return nil, err
		}
		results[i].chosen = true
		results[i].token = token
	}
	return results, nil
}

// indexOf returns the index of a claim, given its number in the batch. Numbers start at 1.
func (q request) indexOf(ordinal string) (int, error) {
	n, err := strconv.Atoi(ordinal)
	err = errors.Join(err, sqlpool.CheckOrdinal(n-1, len(q.order)))
	if err != nil {
		return 0, err
	}
	return q.order[n-1], nil
}

// unpack parses a JSON object that maps the number of each claim to "row|next waiter". The server may truncate or drop a long
// string without an error, and a missing row would look like a lost lease. So unpack fails unless every claim is
// present.
func (q request) unpack(packed []byte, now time.Time) ([]claimResult, error) {
	rows := make(map[string]string, len(q.claims))
	err := json.Unmarshal(packed, &rows)
	if err != nil || len(rows) != len(q.claims) {
		return nil, sqlpool.ErrNoResult
	}

	results := make([]claimResult, len(q.claims))
	for ordinal, both := range rows {
		i, err := q.indexOf(ordinal)
		if err != nil {
			return nil, err
		}

		row, nextWaiter, whole := strings.Cut(both, "|")
		if !whole {
			return nil, sqlpool.ErrNoResult
		}

		r := &results[i]
		r.now = now
		r.row, err = unpackRow(q.claims[i].name, row, now)
		if err != nil {
			return nil, err
		}

		r.nextWaiter, err = unpackRow(q.claims[i].nextWaiter(), nextWaiter, now)
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// unpackRow parses "owner,acquired,renewed,expires,metadata", where the metadata may be missing. An empty string means
// that there is no row.
func unpackRow(name, packed string, now time.Time) (store.Lease, error) {
	if packed == "" {
		return store.Lease{}, nil
	}

	fields := append(strings.Split(packed, ","), "")
	if len(fields) < 5 {
		return store.Lease{}, sqlpool.ErrNoResult
	}

	l := store.Lease{Name: name}
	owner, err := hex.DecodeString(fields[0])
	metadata, metadataErr := hex.DecodeString(fields[4])
	for i, t := range []*time.Time{&l.Acquired, &l.Renewed, &l.Expires} {
		if err == nil {
			*t, err = time.Parse(time.DateTime, fields[1+i])
		}
	}

	l.Owner = string(owner)
	l.Metadata = string(metadata)
	l.Left = max(0, l.Expires.Sub(now))
	return l, errors.Join(err, metadataErr)
}

// clock scans a time from the server, which is always in UTC.
type clock time.Time

// Scan implements [sql.Scanner].
func (c *clock) Scan(value any) error {
	text, _ := value.([]byte)
	t, err := time.Parse(time.DateTime, string(text))
	*c = clock(t)
	return err
}
