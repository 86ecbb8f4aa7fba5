package dashboard_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/dashboard"
	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store/memory"
)

// inView returns a condition that is true if all of an element is visible without scrolling.
func inView(selector string) string {
	return `(box => box.height > 0 && box.top >= 0 && box.bottom <= innerHeight)($("` + selector + `").getBoundingClientRect())`
}

// picture takes a screenshot if the test runs with -pictures.
func (b *browser) picture(name string) {
	if *pictures != "" {
		require.NoError(b.t, os.WriteFile(filepath.Join(*pictures, name+".png"), b.call("Page.captureScreenshot", params{}).Data, 0o644))
	}
}

func TestJobsInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)
	st := memory.New()
	locks, err := mutex.New(st, mutex.Config{Instance: "web1"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, locks.Close(context.Background())) })
	server := httptest.NewServer(dashboard.Handler(st, dashboard.Config{}))
	t.Cleanup(server.Close)
	history := mutex.WithHistory(time.Hour)

	t.Log("on a phone, the summary counts the paused jobs, and leads to them")
	for i := range 230 {
		_, err := locks.Once(t.Context(), fmt.Sprint("tenant/", i), time.Hour, succeed)
		require.NoError(t, err)
	}
	require.NoError(t, locks.Pause(t.Context(), "tenant/7", 10*time.Minute, "moving"))
	b.emulate(375, 700, "light")
	b.open(server.URL)
	b.await(`$$("p.summary a").map(a => a.innerText) == "230 jobs,1 paused" && ` + inView("p.summary"))
	b.picture("summary")
	b.await(`$("p.summary a").click(), ` + inView("#jobs tr.paused"))

	t.Log("a pause within a minimum hold ends when the job can run again")
	row, err := st.Get(t.Context(), "tenant/7")
	require.NoError(t, err)
	b.await(`$("#jobs tr.paused").innerText.includes(` + strconv.Quote(row.Expires.UTC().Format("until Jan 2, 15:04:05")) + `)`)
	b.picture("paused")

	t.Log("a job is running while one of its slots is")
	b.emulate(1400, 700, "light")
	b.press("/", "s")
	slow, err := locks.Counted("sync", 2).Lock(t.Context(), history)
	require.NoError(t, err)
	require.NoError(t, locks.Counted("sync", 2).Do(t.Context(), succeed, history))
	b.await(`$$("#jobs mark").map(e => e.innerText) == "running" && $$(".runs span").length == 2`)

	t.Log("the note of a pause does not keep the color of a failure")
	require.Error(t, locks.Counted("sync", 2).Do(t.Context(), fail, history))
	const note = `getComputedStyle($("#jobs tbody th small")).color`
	const muted = `getComputedStyle($("footer")).color`
	b.await(`$("#jobs .failure") && ` + note + ` != ` + muted)
	b.picture("running")

	b.await(`$("#pause").click(), true`) // so that the page goes straight from the failure to the pause
	require.NoError(t, slow.Unlock())
	require.NoError(t, locks.Pause(t.Context(), "sync", time.Hour, "repairing"))
	b.await(`/read ([2-9]|\d\d) seconds ago/.test($("#frozen").innerText)`) // the shared reading has ended
	b.await(`$("#pause").click(), true`)
	b.await(`$("#jobs tbody th small").innerText == "repairing" && ` + note + ` == ` + muted)

	t.Log("the pauses of all slots are one mark in the history")
	b.picture("slots-paused")
	b.await(`$$(".runs span").map(e => e.title) == "succeeded,succeeded,failed,paused"`)
}

func TestOldRowsAreMarkedInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)
	healthy := scene{leases: crowd(60)}
	server, show := stage(t, "", healthy)
	b.emulate(375, 700, "dark")
	b.open(server.URL + "/admin/locks")

	t.Log("a frozen page says so in view, with the age of its rows")
	const age = `Number($("#frozen").innerText.match(/frozen. Its rows were read (\d+) seconds? ago/)[1])`
	b.await(`$("#pause").click(), scrollTo(0, 3000), true`)
	b.await(`scrollY == 3000 && ` + age + ` >= 2 && ` + inView("#frozen"))
	b.picture("frozen")

	t.Log("an outage says that a search was not applied")
	show(scene{leases: healthy.leases, err: os.ErrDeadlineExceeded})
	b.press("/")
	b.call("Input.insertText", params{"text": "invoice/00042 "})
	b.await(`$("#problem").innerText.includes("search has not been applied") && $$(".name").length == 60`)
	b.picture("unapplied")

	t.Log("after the outage, even a frozen page applies the search, without the space at its end")
	show(healthy)
	b.await(`$("#problem").innerText == "" && $$(".name").map(e => e.innerText) == "invoice/00042"`)
	b.await(`$("#pause").click(), true`)
	b.await(`$("#frozen").innerText == ""`)

	t.Log("another outage does not deny the search that is shown")
	show(scene{leases: healthy.leases, err: os.ErrDeadlineExceeded})
	b.await(`$("#problem").innerText.includes("rows below were read") && !$("#unapplied")`)
}
