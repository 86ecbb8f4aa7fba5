package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

const ruleConfirmed = "Confirm returns the expiry that every replica shows for the lease's name and owner"

// confirms checks a [store.Confirmer]. It is one case, because a database with a replica takes long to start.
func confirms(t *testing.T, h Harness) {
	if h.OpenReplicated == nil {
		t.Skip("no Harness.OpenReplicated")
	}
	h.Exec(t, func(t *testing.T) {
		st, catchUp := h.OpenReplicated(t)
		s := newSuite(t, h, st, methods)
		confirmer, ok := store.As[store.Confirmer](st)
		require.True(s, ok && confirmer.Replicas() > 0, "the store is not a store.Confirmer with replicas")
		shows := func(leases []store.Lease, want ...time.Time) {
			s.Helper()
			got, err := confirmer.Confirm(s.Context(), leases)
			require.NoError(s, err, "a replica that is behind is no error")
			require.Len(s, got, len(want), "Confirm returns a time for each lease, in order")
			for i := range want {
				s.sameTime(want[i], got[i], ruleConfirmed)
			}
		}
		var never time.Time

		c := claim("job", long)
		first := s.grant(c)
		shows([]store.Lease{first}, never)
		catchUp()
		second, stranger := s.grant(claim("other", long)), first
		stranger.Owner += "x"
		shows([]store.Lease{second, first, stranger}, never, first.Expires, never)

		c.TTL = 2 * long
		renewed := s.holds(c, ruleScoped)
		shows([]store.Lease{renewed}, first.Expires)
		catchUp()
		shows([]store.Lease{second, renewed}, second.Expires, renewed.Expires)

		s.mustRelease(c)
		catchUp()
		shows([]store.Lease{renewed}, never)
	})
}
