package dashboard_test

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/internal/protocol/handle"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/breaker"
	"github.com/aaravsoft/leasehold/store/memory"
)

func get(h http.Handler, target string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	h.ServeHTTP(response, httptest.NewRequest(http.MethodGet, target, nil))
	return response
}

// words returns the text of a page without its tags.
func words(response *httptest.ResponseRecorder) string {
	return strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(response.Body.String(), " ")), " ")
}

// endless is a store with more rows than anybody can read. It calls begin for each call of List.
type endless struct {
	store.Inspector
	begin func() error
}

func (s endless) List(context.Context, string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		for i, err := 0, s.begin(); yield(store.Lease{Name: strconv.Itoa(i)}, err); {
			i++
		}
	}
}

func TestRowFollowsTheLifeOfALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		h := dashboard.Handler(st, dashboard.Config{})
		assert.Contains(t, words(get(h, "/")), "No lock is held")
		c := store.Claim{Name: "job", Owner: store.NewOwner("web1"), TTL: 30 * time.Second, Metadata: "a\u202enote"}
		_, err := st.Acquire(t.Context(), c)
		require.NoError(t, err)

		time.Sleep(10 * time.Second)
		_, err = st.Acquire(t.Context(), store.Claim{Name: "job", Owner: store.NewOwner("web2"), TTL: c.TTL, Waits: true, Waited: 4 * time.Second})
		require.ErrorIs(t, err, store.ErrHeld)
		assert.Contains(t, words(get(h, "/")), `job a\u202enote web1 10s ago Jan 1, 00:00:00 UTC web2 waiting for 4s 20s`)
		time.Sleep(time.Second / 2)
		assert.Contains(t, get(h, "/").Body.String(), `max="30000" value="19500"`, "the bar drains in a shared reading too")
		assert.Contains(t, words(get(h, "/?prefix=+jo")), "1 held 1 waited for 0 expiring")
		for _, prefix := range []string{"ob", "%ff", "%00", strings.Repeat("j", 999)} {
			assert.Contains(t, words(get(h, "/?prefix="+prefix)), "No name starts with")
		}

		time.Sleep(10 * time.Second)
		assert.Contains(t, words(get(h, "/")), "1 held 0 waited for 1 expiring")
		_, err = st.Break(t.Context(), c.Name, c.Owner)
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		assert.Contains(t, words(get(h, "/")), "job broken")
		time.Sleep(10 * time.Second)
		assert.Contains(t, words(get(h, "/")), "job expired")
	})
}

func TestPageIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		page := get(dashboard.Handler(endless{begin: func() error { return nil }}, dashboard.Config{}), "/").Body.String()
		assert.Equal(t, 200, strings.Count(page, "<progress"))
		assert.Contains(t, page, "Only the first 200")
	})
}

func TestViewersShareOneReadingASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var readings atomic.Int32
		h := dashboard.Handler(endless{begin: func() error {
			readings.Add(1)
			time.Sleep(50 * time.Millisecond)
			return errors.New("connection refused")
		}}, dashboard.Config{})
		var viewers sync.WaitGroup
		for range 150 { // in three seconds
			viewers.Go(func() { assert.Contains(t, words(get(h, "/")), "The store cannot be read. connection refused") })
			time.Sleep(20 * time.Millisecond)
		}
		viewers.Wait()
		assert.EqualValues(t, 3, readings.Load())
	})
}

func TestSilentStoreIsReportedAndNotCrowded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var readings atomic.Int32
		back := make(chan struct{})
		h := dashboard.Handler(endless{begin: func() error { readings.Add(1); <-back; return nil }}, dashboard.Config{})
		for _, prefix := range []string{"a", "a", "b", "c", "d"} {
			began := time.Now()
			response := get(h, "/?prefix="+prefix)
			assert.Equal(t, 5*time.Second, time.Since(began))
			assert.Equal(t, http.StatusServiceUnavailable, response.Code)
			assert.Contains(t, words(response), "no response within 5s")
			assert.NotContains(t, words(response), "No name")
		}
		assert.EqualValues(t, 2, readings.Load())
		close(back)
		time.Sleep(2 * time.Second)
		assert.Equal(t, http.StatusOK, get(h, "/?prefix=d").Code)
	})
}

func TestPanicOfTheStoreIsShown(t *testing.T) {
	h := dashboard.Handler(endless{begin: func() error { panic("oh") }}, dashboard.Config{})
	assert.Contains(t, words(get(h, "/")), "the store panicked: oh")
}

func TestServesOnlyThePageAndItsAssets(t *testing.T) {
	h := dashboard.Handler(memory.New(), dashboard.Config{})
	assert.Contains(t, get(h, "/any/path").Header().Get("Content-Security-Policy"), "default-src 'none'")
	assert.Contains(t, get(h, "/any/index.html?asset=page.css").Body.String(), "color-scheme")
	assert.Equal(t, http.StatusNotFound, get(h, "/?asset=page.html").Code)
	response := httptest.NewRecorder()
	h.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/", nil))
	assert.Equal(t, http.StatusMethodNotAllowed, response.Code)
}

func TestPageCountsTheSlotsOfASemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		for _, name := range []string{"exports", "exports (2)", "exports (5)", "photo (7)"} {
			_, err := st.Acquire(t.Context(), store.Claim{Name: name, Owner: store.NewOwner("web1"), TTL: time.Minute})
			require.NoError(t, err)
		}
		page := words(get(dashboard.Handler(st, dashboard.Config{}), "/"))
		assert.Contains(t, page, "exports: 3 of at least 5 slots")
		assert.NotContains(t, page, "photo:")
	})
}

func TestForStoreLooksInsideWrappers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wrapped, err := breaker.New(memory.New(), breaker.Config{})
		require.NoError(t, err)
		assert.Contains(t, words(get(dashboard.ForStore(wrapped, dashboard.Config{}), "/")), "No lock is held")

		opaque := get(dashboard.ForStore(struct{ store.Store }{wrapped}, dashboard.Config{}), "/")
		assert.Equal(t, http.StatusServiceUnavailable, opaque.Code)
		assert.Contains(t, words(opaque), "give it an Unwrap method")
	})
}

func TestADetachedLockNeedsNoRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		_, err := st.Acquire(t.Context(), store.Claim{Name: "deploy", Owner: handle.New("deploy", time.Hour).NewDetachedOwner("web1"), TTL: time.Hour})
		require.NoError(t, err)
		time.Sleep(50 * time.Minute)
		assert.Contains(t, words(get(dashboard.Handler(st, dashboard.Config{}), "/")), "1 held 0 waited for 0 expiring")
	})
}
