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
		began := time.Now()
		assert.Contains(t, words(get(h, "/")), "no response within 5s")
		assert.Equal(t, 5*time.Second, time.Since(began))

		for _, prefix := range []string{"a", "a", "b", "c", "d"} {
			time.Sleep(4 * time.Second)
			response := get(h, "/?prefix="+prefix)
			assert.Equal(t, http.StatusServiceUnavailable, response.Code)
			assert.Contains(t, words(response), "The store cannot be read. no response")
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

func TestPageGuessesNoSlotsFromNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		for _, name := range []string{"exports", "exports (2)", "exports (5)", "photo (7)"} {
			_, err := st.Acquire(t.Context(), store.Claim{Name: name, Owner: store.NewOwner("web1"), TTL: time.Minute})
			require.NoError(t, err)
		}
		page := words(get(dashboard.Handler(st, dashboard.Config{}), "/"))
		assert.Contains(t, page, "4 held")
		assert.NotContains(t, page, "slot")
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

func TestBadgesOfHandles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memory.New()
		owners := map[string]string{
			"deploy": handle.New("deploy", time.Hour).NewDetachedOwner("web1"),
			"step":   handle.New("step", time.Hour).NewBorrowedOwner("web1"),
		}
		for name, owner := range owners {
			_, err := st.Acquire(t.Context(), store.Claim{Name: name, Owner: owner, TTL: time.Hour})
			require.NoError(t, err)
		}
		h := dashboard.Handler(st, dashboard.Config{})
		time.Sleep(50 * time.Minute)
		assert.Regexp(t, `2 held 0 waited for 0 expiring .* deploy handle .* step handle `, words(get(h, "/")))

		for name, owner := range owners {
			_, err := st.Break(t.Context(), name, owner)
			require.NoError(t, err)
		}
		time.Sleep(time.Second)
		assert.Contains(t, get(h, "/?prefix=deploy").Body.String(), "until the handle is released or the lock expires")
		assert.Contains(t, get(h, "/?prefix=step").Body.String(), "free when the holder has stopped")
	})
}

// behindLogin mounts a handler at /admin/locks, and sends visitors without a session to a login page.
func behindLogin(h http.Handler, session *atomic.Bool) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /login", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("password") != "sesame" {
			w.Write([]byte("<h1>Please log in</h1>"))
			return
		}
		session.Store(true)
		http.SetCookie(w, &http.Cookie{Name: "session", Value: "ada", Path: "/admin/locks"})
		http.Redirect(w, r, "/admin/locks", http.StatusSeeOther)
	})
	mux.HandleFunc("GET /admin/locks", func(w http.ResponseWriter, r *http.Request) {
		if _, err := r.Cookie("session"); err != nil || !session.Load() {
			http.Redirect(w, r, "/login", http.StatusSeeOther)
			return
		}
		h.ServeHTTP(w, r)
	})
	return mux
}

func TestEverythingIsServedUnderThePathBehindTheLogin(t *testing.T) {
	st := scene{leases: []store.Lease{lease("invoice/42", "web1", "", 0, 30)}}
	site := behindLogin(dashboard.Handler(st, dashboard.Config{}), new(atomic.Bool))
	assert.NotContains(t, get(site, "/admin/locks").Body.String(), "invoice")

	cookie := get(site, "/login?password=sesame").Header().Get("Set-Cookie")
	visit := func(target string) *httptest.ResponseRecorder {
		request := httptest.NewRequest(http.MethodGet, target, nil)
		request.Header.Set("Cookie", cookie)
		response := httptest.NewRecorder()
		site.ServeHTTP(response, request)
		require.Equal(t, http.StatusOK, response.Code, target)
		return response
	}
	page := visit("/admin/locks")
	assert.Regexp(t, `1 held .* invoice/42`, words(page))

	links := regexp.MustCompile(`(?:href|src)="([^"]*)"`).FindAllStringSubmatch(page.Body.String(), -1)
	require.Len(t, links, 4)
	for _, link := range links {
		visit("/admin/locks" + link[1])
		assert.Equal(t, http.StatusSeeOther, get(site, "/admin/locks"+link[1]).Code)
	}
}
