package jobs

import (
	"encoding/json"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/internal/limits"
	"github.com/aaravsoft/leasehold/internal/storeclock"
	"github.com/aaravsoft/leasehold/store"
)

// The format of records. It stays for good: fields may be added, and compat_test has a sample.
//
// Each run has a row of its own, so a write needs no read before it, and never meets that of another run:
//
//	name      store.Records, the job's name, " #", the nonce of the run's owner
//	owner     the owner of the run's lock
//	metadata  a record, as JSON
//
// The end of a run replaces its beginning. But if a write of the beginning had no answer, it may arrive later, and would
// replace the end (rule 6). Then the end gets a second row, and readers prefer it.
type record struct {
	Outcome Outcome   `json:"outcome"`
	Name    string    `json:"name"`
	Began   time.Time `json:"began"`
	Took    int64     `json:"took_ms,omitempty"`
	Late    int64     `json:"late_ms,omitempty"`
	TTL     int64     `json:"ttl_ms,omitempty"`
	Slots   int       `json:"slots,omitempty"`
	Code    int       `json:"code,omitempty"`
	Detail  string    `json:"detail,omitempty"`
}

// secondRow ends the name of such a row.
const secondRow = " end"

// nameRoom is how many bytes of a job's name fit into the name of a row. Longer names are cut; the record has all of it.
const nameRoom = 160

// rowsFrom returns the prefix of the rows of all jobs whose names start with prefix.
func rowsFrom(prefix string) string { return store.Records + cut(prefix, nameRoom) }

// rowsOf returns the prefix of a job's rows. Those of a few other jobs may have it too.
func rowsOf(name string) string { return rowsFrom(name) + " #" }

func cut(s string, bytes int) string { return strings.ToValidUTF8(s[:min(len(s), bytes)], "") }

// claim returns the claim that writes a run's record. If the row is there, the claim replaces its metadata (rule S5).
func (r Run) claim(keep time.Duration) store.Claim {
	c := store.Claim{Name: rowsOf(r.Name) + path.Base(r.Owner), Owner: r.Owner, TTL: keep, Record: true}
	rec := record{
		Outcome: r.Outcome, Name: r.Name, Began: r.Began.UTC(), Slots: r.Slots, Code: r.Code, Detail: r.Detail,
		Took: r.Took.Milliseconds(), Late: r.Late.Milliseconds(), TTL: r.TTL.Milliseconds(),
	}
	for room := len(r.Detail); ; rec.Detail = cut(r.Detail, room) + "…" {
		var text strings.Builder
		enc := json.NewEncoder(&text)
		enc.SetEscapeHTML(false)
		_ = enc.Encode(rec) // strings and numbers can always be encoded
		if c.Metadata = strings.TrimSpace(text.String()); room == 0 || c.Validate() == nil {
			return c
		}
		room = room * 3 / 4
	}
}

// CanKeep reports whether records can be kept this long: up to 400 days.
func CanKeep(keep time.Duration) bool {
	return keep == 0 || keep > 0 && store.Claim{Name: rowsOf(""), Owner: "any", TTL: limits.WholeMillis(keep), Record: true}.Validate() == nil
}

// parse returns the run in a row. It skips expired rows, and those that are no records.
func parse(row store.Lease) (Run, bool) {
	var rec record
	if row.Left <= 0 || json.Unmarshal([]byte(row.Metadata), &rec) != nil || rec.Outcome == "" || store.ValidateName(rec.Name) != nil {
		return Run{}, false
	}
	return Run{
		Name: rec.Name, Owner: row.Owner, Began: rec.Began, Outcome: rec.Outcome, Slots: rec.Slots, Code: rec.Code, Detail: withoutPasswords(rec.Detail),
		Took: time.Duration(rec.Took) * time.Millisecond, Late: time.Duration(rec.Late) * time.Millisecond,
		TTL: time.Duration(rec.TTL) * time.Millisecond, Age: storeclock.Now(row).Sub(rec.Began), row: row,
	}, true
}

// passwords finds a password after the first group. The first two reach to the last @, since a password may have one too.
var passwords = []*regexp.Regexp{
	regexp.MustCompile(`(://[^\s:/]*:)\S+(@)`),                                                       // postgres://app:PASSWORD@db
	regexp.MustCompile(`([^\s:/]:)\S+(@(?:tcp[46]?|unix)\(|@/)`),                                     // app:PASSWORD@tcp(db)/orders
	regexp.MustCompile(`(?i)((?:password|passwd|pwd)\s*=\s*)(?:'[^']*'|"[^"]*"|\{[^}]*\}|[^\s;&]+)`), // password=PASSWORD
}

// withoutPasswords hides the passwords of addresses in the text of an error. All who can read the table see that text.
func withoutPasswords(text string) string {
	for _, p := range passwords {
		text = p.ReplaceAllString(text, "${1}xxxxx${2}")
	}
	return text
}
