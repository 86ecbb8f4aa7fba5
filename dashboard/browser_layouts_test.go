package dashboard_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// layouts returns how many layouts the tab has computed since the call of Performance.enable.
func (b *browser) layouts() int {
	b.t.Helper()
	for _, metric := range b.call("Performance.getMetrics", params{}).Metrics {
		if metric.Name == "LayoutCount" {
			return int(metric.Value)
		}
	}
	require.FailNow(b.t, "Chromium does not count its layouts")
	return 0
}

func TestRefreshNeedsFewLayoutsInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)

	// Every row changes, and the last row of each table moves to the top.
	const rows = 200
	var before, after scene
	for i := range rows {
		lock := fmt.Sprintf("shop/lock%03d", i)
		job := fmt.Sprintf("shop/job%03d", i)
		left, code := 25, 0
		if i == rows-1 {
			left, code = 5, 1
		}
		before.leases = append(before.leases, lease(lock, "web1", "", 60, 20), record(t, job, 1, 0, ""))
		after.leases = append(after.leases, lease(lock, "web2", "", 5, left), record(t, job, 2, code, ""))
	}
	server, show := stage(t, "", before)

	// The intervals move the bars and count the age of the rows. With them, the result would depend on the machine's speed.
	b.call("Page.enable", params{})
	b.call("Page.addScriptToEvaluateOnNewDocument", params{"source": "setInterval = () => {}"})
	b.call("Performance.enable", params{})
	b.open(server.URL + "/admin/locks")
	b.await(`$("#pause").click(), true`)
	b.await(`$("[data-name='shop/job199'] summary").focus(), true`)

	// A frozen page refreshes once for each new search.
	search := func(prefix, firstRows string) {
		b.await(`$("input").value = "` + prefix + `", $("form").requestSubmit(), true`)
		b.await(`$$("tbody tr:first-child").map(row => row.dataset.name) == "` + firstRows + `"`)
	}

	// Nothing may be selected yet, because Chromium needs a layout only to read an empty selection.
	b.await(`getSelection().removeAllRanges(), true`)
	show(after)
	first := b.layouts()
	search("shop/", "shop/lock199,shop/job199")
	layouts := b.layouts() - first

	t.Log(layouts, "layouts")
	assert.Positive(t, layouts)
	assert.LessOrEqual(t, layouts, 10)
	assert.Equal(t, 2*rows, int(b.number(`$$("tbody tr").filter(row => row.textContent.includes("web2")).length`)))

	t.Log("the focus and a selection stay in a row that moves up")
	b.await(`document.activeElement == $("[data-name='shop/job199'] summary")`)
	b.await(`getSelection().selectAllChildren($("[data-name='shop/lock190'] .name")), true`)
	show(before)
	search("shop/lock19", "shop/lock190")
	b.await(`getSelection() == "shop/lock190"`)
}
