package storetest

import (
	"fmt"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const (
	ruleExpired = "database-clock rule: at Expires <= now a lease is expired for every client: Renew fails and Acquire succeeds"
	ruleLate    = "never-shorten rule: the new Expires is now+TTL if that is later; else the old value if it is at most now+2*TTL; else now+TTL"
)

// expiryCases check the database-clock and never-shorten rules.
var expiryCases = []testCase{
	{name: "expired for all clients", run: func(s *suite) {
		c := claim("job", s.h.Short)
		s.grantAndExpire(c)
		s.lost(s.renew(c), ruleExpired)
		s.grant(claim("job", long))
		s.refuse(c)
	}},
	{name: "expired at Expires, not before", needs: exact, run: func(s *suite) {
		const ttl = 10 * time.Second
		tick := time.Millisecond + s.h.Granularity
		live, late, taken := claim("live", ttl), claim("late", ttl), claim("taken", ttl)
		s.grant(live)
		s.grant(late)
		s.grant(taken)

		s.elapse(ttl - tick)
		s.holds(live, "database-clock rule: a lease is valid until Expires")
		shown := s.refuse(claim("taken", ttl))
		require.InDelta(s, tick, shown.Left, float64(s.h.Granularity), ruleLeft)

		s.elapse(tick + s.h.Granularity)
		s.lost(s.renew(late), ruleExpired)
		s.grant(claim("taken", ttl))
	}},
	{name: "Left counts down", needs: exact, run: func(s *suite) {
		s.grant(claim("job", 10*time.Second))
		s.elapse(3 * time.Second)
		require.InDelta(s, 7*time.Second, s.refuse(claim("job", long)).Left, float64(s.h.Granularity), ruleLeft)
		s.elapse(4 * time.Second)
		require.InDelta(s, 3*time.Second, s.refuse(claim("job", long)).Left, float64(s.h.Granularity), ruleLeft)
	}},
	{name: "clock steps over the expiry", needs: steps, run: func(s *suite) {
		mine, other := claim("job", 30*time.Minute), claim("job", 30*time.Minute)
		s.grant(mine)
		s.step(40 * time.Minute)
		s.lost(s.renew(mine), ruleExpired)
		l := s.grant(other)
		s.expiresAfter(other.TTL, l, ruleFresh)
		shown := s.lost(s.renew(mine), ruleExpired)
		require.Equal(s, other.Owner, shown.Owner, "a lost renewal shows the row now under that name")
	}},
	{name: "clock steps back before another's claim", needs: steps, run: func(s *suite) {
		mine := claim("job", 30*time.Minute)
		old := s.grant(mine)
		s.step(-12 * time.Hour)
		shown := s.refuse(claim("job", 30*time.Minute))
		s.sameRow(old, shown, "database-clock rule: a lease keeps its Expires when the clock steps")
		require.Greater(s, shown.Left, mine.TTL, ruleLeft)

		l := s.grant(claim("new job", 30*time.Minute))
		s.expiresAfter(30*time.Minute, l, ruleFresh)
	}},
	{name: "renew never shortens", run: func(s *suite) { neverShortens(s, s.extend) }},
	{name: "renew after a step", needs: steps, run: func(s *suite) { extendsAfterStep(s, s.extend) }},
	{name: "a batch never shortens", methodsOnly: true, run: func(s *suite) { neverShortens(s, s.extendInBatch) }},
	{name: "a batch after a step", needs: steps, methodsOnly: true, run: func(s *suite) { extendsAfterStep(s, s.extendInBatch) }},
	{name: "acquire again never shortens", run: func(s *suite) { neverShortens(s, s.grant) }},
	{name: "acquire again after a step", needs: steps, run: func(s *suite) { extendsAfterStep(s, s.grant) }},
}

func (s *suite) extend(c store.Claim) store.Lease { return s.holds(c, ruleLate) }

// extendInBatch renews a lease together with another claim, because a store may have a separate statement for batches.
func (s *suite) extendInBatch(c store.Claim) store.Lease {
	r := s.renewAll([]store.Claim{c, claim("no row", long)})[0]
	require.NoError(s, r.Err, ruleLate)
	return r.Lease
}

// neverShortens sends two requests with different TTLs, which needs no waiting. The second request comes a moment after
// the first, and the table's values are far enough apart that this does not matter.
func neverShortens(s *suite, send func(store.Claim) store.Lease) {
	for i, line := range []struct {
		first, second time.Duration
		keeps         bool // keeps the old Expires
	}{
		{first: 60 * time.Minute, second: 90 * time.Minute},
		{first: 60 * time.Minute, second: 60 * time.Minute},
		{first: 60 * time.Minute, second: 59 * time.Minute, keeps: true},
		{first: 60 * time.Minute, second: 40 * time.Minute, keeps: true},
		{first: 60 * time.Minute, second: 30 * time.Minute, keeps: true}, // the old value is now+2*TTL, at most
		{first: 60 * time.Minute, second: 29 * time.Minute},              // it is even later
		{first: 24 * time.Hour, second: time.Minute},
	} {
		c := claim(fmt.Sprintf("line %d", i), line.first)
		old := s.grant(c)
		s.moment()
		c.TTL = line.second
		l := send(c)

		rule := fmt.Sprintf("%s: TTL was %v, is %v", ruleLate, line.first, line.second)
		if line.keeps {
			s.sameTime(old.Expires, l.Expires, rule)
		} else {
			s.expiresAfter(line.second, l, rule)
		}
		require.True(s, l.Renewed.After(old.Renewed), "never-revive rule: Renew changes Renewed")
		s.sameRow(l, s.refuse(claim(c.Name, long)), rule)
	}
}

func extendsAfterStep(s *suite, send func(store.Claim) store.Lease) {
	const ttl = 30 * time.Minute
	for i, line := range []struct {
		step  time.Duration
		keeps bool // keeps the old Expires
	}{
		{step: 20 * time.Minute},
		{step: time.Minute},
		{step: -10 * time.Minute, keeps: true},
		{step: -30*time.Minute + 30*time.Second, keeps: true},
		{step: -31 * time.Minute},
		{step: -12 * time.Hour},
	} {
		c := claim(fmt.Sprintf("line %d", i), ttl)
		old := s.grant(c)
		s.step(line.step)
		l := send(c)
		s.step(-line.step)

		rule := fmt.Sprintf("%s: the clock stepped by %v", ruleLate, line.step)
		if line.keeps {
			s.sameTime(old.Expires, l.Expires, rule)
		} else {
			s.expiresAfter(ttl, l, rule)
		}
		s.sameTime(old.Acquired, l.Acquired, "never-revive rule: Acquired stays")
	}
}
