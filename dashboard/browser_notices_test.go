package dashboard_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
)

// number returns the value of an expression in JavaScript.
func (b *browser) number(expression string) float64 {
	b.t.Helper()
	r := b.call("Runtime.evaluate", params{"expression": expression, "includeCommandLineAPI": true})
	value, ok := r.Result.Value.(float64)
	require.True(b.t, ok, "not a number: %s", expression)
	return value
}

func TestHangingServerInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)
	h := dashboard.Handler(scene{leases: crowd(60)}, dashboard.Config{})
	var hanging atomic.Bool
	recovered := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hanging.Load() {
			select {
			case <-recovered:
			case <-t.Context().Done():
			}
		}
		h.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	b.emulate(320, 568, "light")
	b.open(server.URL)
	b.await(`AbortSignal.timeout = () => new AbortController().signal, true`) // the notice must not wait for the timeout

	t.Log("after a return to the tab, the page says that it is waiting, and how old its rows are")
	const live = `(getComputedStyle($("#pause"), "::before").backgroundColor != getComputedStyle($("footer")).color)`
	const waiting = `/Waiting for the server. The rows were read \d+ seconds ago/.test($("#frozen").innerText)`
	b.call("Target.createTarget", params{"url": "about:blank"})
	b.await(`document.hidden`)
	hanging.Store(true)
	b.call("Page.bringToFront", params{})
	b.await(`!document.hidden && ` + waiting + ` && !` + live + ` && ` + inView("#frozen"))
	b.picture("waiting")

	t.Log("a frozen page does not wait, but a resumed one does")
	b.await(`$("#pause").click(), $("#frozen").innerText.startsWith("The page is frozen")`)
	b.await(`$("#pause").click(), true`)
	b.await(waiting)

	t.Log("the response removes the notice")
	close(recovered)
	b.await(`$("#frozen").innerText == "" && ` + live)
}

func TestNoticeOfAnOutageInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)
	healthy := scene{leases: crowd(60)}
	refused := "failed to connect to `user=orders database=orders`: 10.0.3.17:5432 (db.example.com): dial error: " +
		"dial tcp 10.0.3.17:5432: connect: connection refused"
	down := scene{leases: healthy.leases, err: errors.New(refused)}
	server, show := stage(t, "", healthy)
	b.emulate(320, 568, "light")
	b.open(server.URL + "/admin/locks")

	t.Log("on a small phone, the notice leaves most of the page to the rows")
	show(down)
	b.await(`scrollTo(0, 3000), $("#age") != null && ` + inView("#age"))
	b.picture("outage-320")
	share := b.number(`$("#problem").offsetHeight / innerHeight`)
	t.Logf("it covers %.1f %%", 100*share)
	assert.Less(t, share, 0.3)
	b.await(`document.documentElement.scrollWidth == 320`)

	t.Log("a frozen page cannot see the end of an outage, so it only says how old its rows are")
	b.await(`$("#pause").click(), true`)
	b.await(`$("#problem").innerText == "" && $("#frozen").innerText.includes("rows were read") && $$(".name").length == 60`)

	t.Log("a resumed page reports the outage again, in one notice")
	b.await(`$("#pause").click(), true`)
	b.await(`$("#problem").innerText.includes("connection refused") && $("#frozen").innerText == ""`)
	show(healthy)
	b.await(`$("#problem").innerText == ""`)
}

// contrastOfBadge is a function in JavaScript. It gives a row a state, and returns the contrast ratio of the row's badge
// as WCAG 2 defines it. A canvas blends the translucent background with the table's.
const contrastOfBadge = `(state => {
	$("tbody tr").className = state;
	const canvas = new OffscreenCanvas(1, 1).getContext("2d");
	const luminance = (...layers) => {
		for (const color of layers) {
			canvas.fillStyle = color;
			canvas.fillRect(0, 0, 1, 1);
		}
		const linear = c => c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4;
		const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map(c => linear(c / 255));
		return 0.2126 * r + 0.7152 * g + 0.0722 * b;
	};
	const badge = getComputedStyle($("tbody mark"));
	const text = luminance(badge.color) + 0.05;
	const background = luminance(getComputedStyle($("table")).backgroundColor, badge.backgroundColor) + 0.05;
	return Math.max(text / background, background / text);
})`

func TestContrastOfBadgesInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)
	server, _ := stage(t, "", scene{leases: []store.Lease{lease("export", "web1", "", 60, 0)}})
	b.open(server.URL + "/admin/locks")

	states := strings.Fields("held running expiring stopped broken failed lost unfinished done succeeded paused expired")
	for _, scheme := range []string{"light", "dark"} {
		b.emulate(1400, 700, scheme)
		for _, state := range states {
			contrast := b.number(fmt.Sprintf("%s(%q)", contrastOfBadge, state))
			t.Logf("%s, %s: %.2f", scheme, state, contrast)
			assert.GreaterOrEqual(t, contrast, 4.5, "%s, %s", scheme, state)
		}
	}
}
