package dashboard_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/store"
)

// crowd returns n healthy locks, sorted by name.
func crowd(n int) (leases []store.Lease) {
	for i := range n {
		leases = append(leases, lease(fmt.Sprintf("invoice/%05d", i), "web1", "", 60, 25))
	}
	return leases
}

func rowNames(html string) (names []string) {
	for _, match := range regexp.MustCompile(`data-name="([^"]*)"`).FindAllStringSubmatch(html, -1) {
		names = append(names, match[1])
	}
	return names
}

func TestLocksAreCountedUpToTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scene{
			leases:      []store.Lease{lease("a/expired", "web1", "", 60, 0)},
			nextWaiters: map[string]store.Lease{"x/awaited": lease("", "web2", "", 5, 1)},
		}
		s.leases = append(s.leases, crowd(9997)...)
		s.leases = append(s.leases,
			lease("x/awaited", "web1", "", 60, 25), lease("y/expiring", "web1", "", 60, 5), lease("z/broken", "broken/web1", "", 60, 25))

		response := get(dashboard.Handler(s, dashboard.Config{}), "/")
		assert.Contains(t, words(response), "Freeze 9999 held 1 waited for 1 expiring 1 broken These are the 200 most urgent of 10001 locks.")
		names := rowNames(response.Body.String())
		assert.Len(t, names, 200)
		assert.Equal(t, []string{"z/broken", "y/expiring", "x/awaited", "invoice/00000"}, names[:4])

		s.leases = crowd(10_001)
		assert.Contains(t, words(get(dashboard.Handler(s, dashboard.Config{}), "/")), "at least 10000 held an unknown number waited for "+
			"an unknown number expiring These are the 200 most urgent of the first 10000 locks.")
	})
}

func TestUrgentLocksComeFirstInASmallTableToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scene{leases: []store.Lease{lease("a", "web1", "", 60, 0), lease("b", "web1", "", 60, 12), lease("c", "web1", "", 60, 11)}}
		response := get(dashboard.Handler(s, dashboard.Config{}), "/")
		assert.Equal(t, []string{"c", "b", "a"}, rowNames(response.Body.String()))
		assert.NotRegexp(t, `Search to find|broken|Read \S+ ago`, words(response))
	})
}

func TestFinishedLockWithoutAHistoryIsDone(t *testing.T) {
	s := scene{leases: []store.Lease{lease("report", "done/web1", "", 60, 20)}}
	assert.Contains(t, words(get(dashboard.Handler(s, dashboard.Config{}), "/")), "report done")
}

func TestExpiredLocksAreNotListedWithoutEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		response := get(dashboard.Handler(endless{begin: func() error { return nil }}, dashboard.Config{}), "/")
		assert.Equal(t, 200, strings.Count(response.Body.String(), "<progress"))
		assert.Regexp(t, `an unknown number held .* of the first 50000 locks`, words(response))
	})
}
