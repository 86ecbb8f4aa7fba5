package dashboard_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
)

// scene is a store whose rows never change.
type scene struct {
	store.Inspector
	leases      []store.Lease
	nextWaiters map[string]store.Lease
	err         error
}

func (s scene) List(_ context.Context, prefix string) iter.Seq2[store.Lease, error] {
	return func(yield func(store.Lease, error) bool) {
		for _, l := range s.leases {
			asked := strings.HasPrefix(l.Name, store.Records) == strings.HasPrefix(prefix, store.Records)
			if asked && strings.HasPrefix(l.Name, prefix) && !yield(l, s.err) {
				return
			}
		}
	}
}

func (s scene) Get(_ context.Context, name string) (store.Lease, error) {
	if i := slices.IndexFunc(s.leases, func(l store.Lease) bool { return l.Name == name }); i >= 0 {
		return s.leases[i], nil
	}
	return store.Lease{}, store.ErrNotFound
}

func (s scene) NextInLine(context.Context, []string) (map[string]store.Lease, error) {
	return s.nextWaiters, nil
}

// lease returns a lease with a TTL of 30 s. age and left are in seconds.
func lease(name, instance, note string, age, left int) store.Lease {
	now := time.Now()
	in := func(seconds int) time.Time { return now.Add(time.Duration(seconds) * time.Second) }
	return store.Lease{
		Name: name, Owner: store.NewOwner(instance), Metadata: note,
		Acquired: in(-age), Renewed: in(left - 30), Expires: in(left), Left: in(left).Sub(now),
	}
}

// stage serves the page of a scene under a prefix. show changes the scene.
func stage(t *testing.T, title string, first scene) (server *httptest.Server, show func(scene)) {
	var current atomic.Pointer[scene]
	current.Store(&first)
	mux := http.NewServeMux()
	mux.HandleFunc("/admin/locks", func(w http.ResponseWriter, r *http.Request) {
		dashboard.Handler(current.Load(), dashboard.Config{Title: title}).ServeHTTP(w, r)
	})
	server = httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server, func(s scene) { current.Store(&s) }
}

func TestInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)
	const markup = `"'></title><i>x</i><script>document.title = ""</script>`
	long := strings.Repeat("W", 200)
	s := scene{
		leases:      []store.Lease{lease(markup, markup, markup, 60, 20), lease(long, long, long, 60, 20), lease("job", "web1", "", 60, 20)},
		nextWaiters: map[string]store.Lease{markup: lease("", markup, "", 5, 1)},
	}
	server, show := stage(t, markup, s)
	b.open(server.URL + "/admin/locks")

	t.Log("markup stays text in title, name, note, holder and next")
	b.await(`!$("i") && document.body.innerText.split(` + strconv.Quote(markup) + `).length == 6`)

	t.Log("long texts fit, in both color schemes")
	b.emulate(375, 700, "dark")
	b.await(`document.documentElement.scrollWidth == 375 && getComputedStyle($("table")).backgroundColor == "rgb(23, 27, 33)"`)
	b.emulate(1400, 700, "light")
	b.await(`document.documentElement.scrollWidth == 1400 && getComputedStyle($("table")).backgroundColor == "rgb(255, 255, 255)"`)

	t.Log("the bar drains and jumps back, and selected text stays while rows come and go")
	b.await(`getSelection().selectAllChildren($("[data-name=job] .name")), $("progress").value < 19800`)
	s.leases = []store.Lease{lease("export", "web2", "", 0, 30), lease("job", "web1", "", 61, 30)}
	show(s)
	b.await(`$$(".name").map(e => e.innerText) == "export,job" && $("[data-name=job] progress").value > 20000 && getSelection() == "job"`)

	t.Log("search and pause by keyboard")
	b.press("/", "j", "Enter")
	b.await(`$$(".name").length == 1 && location.search == "?prefix=j"`)
	b.press("Tab", "Enter")
	b.await(`document.activeElement.innerText == "Resume"`)

	t.Log("an outage is named, keeps the last rows, and ends")
	show(scene{leases: s.leases, err: errors.New("connection refused")})
	b.press("Enter")
	b.await(`$("#problem").innerText.includes("connection refused") && $$(".name").length == 1`)
	show(s)
	b.press("/", "Enter")
	b.await(`$("#problem").innerText == ""`)
	server.Close()
	b.press("Enter")
	b.await(`$("#problem").innerText.includes("is not responding")`)
}

// switchable is a scene that hangs while it is down.
type switchable struct {
	scene
	down atomic.Bool
}

func (s *switchable) List(ctx context.Context, prefix string) iter.Seq2[store.Lease, error] {
	if !s.down.Load() {
		return s.scene.List(ctx, prefix)
	}
	return func(yield func(store.Lease, error) bool) {
		<-ctx.Done()
		yield(store.Lease{}, ctx.Err())
	}
}

func TestOutageBehindALoginInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)
	st := &switchable{}
	for i := range 60 {
		st.leases = append(st.leases, lease(fmt.Sprint("invoice/", i), "web1", "", 60, 20))
	}
	var session atomic.Bool
	server := httptest.NewServer(behindLogin(dashboard.Handler(st, dashboard.Config{}), &session))
	t.Cleanup(server.Close)
	b.emulate(375, 700, "dark")
	b.open(server.URL + "/login?password=sesame")
	b.await(`location.pathname == "/admin/locks" && getComputedStyle($("table")).backgroundColor == "rgb(23, 27, 33)"`)

	t.Log("while a request hangs, the bars stop before they look overdue")
	b.await(`scrollTo(0, 3000), scrollY == 3000`)
	st.down.Store(true)
	b.await(`$("#problem").innerText.includes("no response within")`)
	b.await(`$$("progress").every(bar => bar.value >= 17000)`)

	t.Log("the notice is in view, and says how old the rows are")
	const inView = `scrollY >= 3000 && $("#problem").getBoundingClientRect().top >= 0 && $("#problem").getBoundingClientRect().bottom < 350`
	const age = `Number($("#problem").innerText.match(/rows below were read (\d+) seconds ago/)[1])`
	b.await(inView + ` && $$(".name").length == 60 && (window.first = ` + age + `) >= 5`)
	b.await(age + ` > first`)

	t.Log("the page recovers by itself")
	st.down.Store(false)
	b.await(`$("#problem").innerText == "" && $$(".name").length == 60`)

	t.Log("the end of the session is reported like an outage")
	session.Store(false)
	b.await(`scrollTo(0, 3000), /session has expired[^]*rows below were read/.test($("#problem").innerText) && ` + inView)
	session.Store(true)
	b.await(`$("#problem").innerText == ""`)
}

var pictures = flag.String("pictures", "", "write screenshots into this directory; docs/img has locks-1400-light.png and jobs-1400-light.png")

func TestPictures(t *testing.T) {
	if *pictures == "" {
		t.Skip("only with -pictures DIR")
	}
	b := startBrowser(t)
	s := scene{
		leases: []store.Lease{
			lease("export/customers", "worker-3:207", "full export", 1265, 7),
			lease("invoices/2026-12", "billing-2:1", "monthly closing", 760, 28),
			lease("leader/scheduler", "web1:4711", "", 187_200, 22),
			lease("nightly-report", "done/web2:812", "", 14, 17),
			lease("search/reindex", "broken/worker-7:318", "products, all languages", 11_100, 13),
			lease("settle/4711", "api-7d9f8b6c5d-x2x4z:1", "", 2, 28),
			lease("thumbnails/batch-88", "worker-5:96", "", 410, 0),
		},
		nextWaiters: map[string]store.Lease{"export/customers": lease("", "worker-4:211", "", 95, 1), "leader/scheduler": lease("", "web2:812", "", 86_000, 1)},
	}
	server, show := stage(t, "orders, production", s)
	shoot := func(name, ready string, height int) {
		for _, width := range []int{320, 390, 1400} {
			for _, scheme := range []string{"light", "dark"} {
				b.emulate(width, height, scheme)
				b.await(ready)
				file := filepath.Join(*pictures, fmt.Sprintf("%s-%d-%s.png", name, width, scheme))
				require.NoError(t, os.WriteFile(file, b.call("Page.captureScreenshot", params{}).Data, 0o644))
			}
		}
	}
	b.open(server.URL + "/admin/locks")
	shoot("locks", "true", 690)
	show(weekOfJobs(t))
	shoot("jobs", `!!$("#jobs")`, 1045)
	shoot("history", `$("details").open = true, $("#jobs").scrollIntoView(), true`, 925)
	show(scene{leases: s.leases, err: &store.UnavailableError{Op: "list", Err: errors.New("connection refused")}})
	shoot("outage", `$("#problem").innerText != ""`, 690)
	shoot("outage-scrolled", `scrollTo(0, 300), true`, 400)
	show(scene{leases: crowd(10_001)})
	shoot("many", `scrollTo(0, 0), $$(".name").length == 200`, 690)
	b.press("/", "x")
	shoot("empty", `!$("table")`, 690)
}
