package dashboard_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
	"github.com/aaravsoft/leasehold/store"
)

// center returns the position of an element's center, after scrolling it into view.
func (b *browser) center(selector string) (x, y float64) {
	element := `$(` + strconv.Quote(selector) + `)`
	b.await(element + `.scrollIntoView({block: "center"}), true`)
	x = b.number(`(box => box.x + box.width / 2)(` + element + `.getBoundingClientRect())`)
	y = b.number(`(box => box.y + box.height / 2)(` + element + `.getBoundingClientRect())`)
	return x, y
}

func (b *browser) tap(selector string) {
	x, y := b.center(selector)
	b.call("Input.dispatchTouchEvent", params{"type": "touchStart", "touchPoints": []params{{"x": x, "y": y}}})
	b.call("Input.dispatchTouchEvent", params{"type": "touchEnd", "touchPoints": []params{}})
}

func (b *browser) click(selector string) {
	x, y := b.center(selector)
	for _, event := range []string{"mousePressed", "mouseReleased"} {
		b.call("Input.dispatchMouseEvent", params{"type": event, "x": x, "y": y, "button": "left", "clickCount": 1})
	}
}

// record returns the row that records a job's run for the tick of a day in January 2027.
func record(t *testing.T, job string, day, code int, detail string) store.Lease {
	tick := time.Date(2027, 1, day, 0, 0, 0, 0, time.FixedZone("CET", 3600))
	outcome := "succeeded"
	if code != 0 {
		outcome = "failed"
	}
	text, err := json.Marshal(params{
		"name": job, "outcome": outcome, "began": tick, "tick": tick, "took_ms": 3000, "ttl_ms": 30_000, "code": code, "detail": detail,
	})
	require.NoError(t, err)
	return lease(fmt.Sprint(store.Records, job, " #", day), fmt.Sprint("web", day), string(text), 0, 30)
}

// overlapWithFocus is a function in JavaScript. It returns how many pixels of the focused control's height a notice covers.
const overlapWithFocus = `(selector => {
	const notice = $(selector).getBoundingClientRect();
	const focus = document.activeElement.getBoundingClientRect();
	return Math.max(Math.min(notice.bottom, focus.bottom) - Math.max(notice.top, focus.top), 0);
})`

func TestHistoryInChromium(t *testing.T) {
	pace.Long(t)
	b := startBrowser(t)
	const markup = `"'><i>x</i>`
	records := []store.Lease{record(t, "a", 1, 1, ""), record(t, "z", 1, 3, markup), record(t, "z", 2, 0, "")}
	for i := range 30 {
		records = append(records, record(t, fmt.Sprint("job", i), 1, 0, ""))
	}
	server, show := stage(t, "", scene{leases: records})
	b.emulate(320, 568, "light")
	b.open(server.URL + "/admin/locks")

	t.Log("on a phone, a tap on a mark shows the details of the earlier runs, as text")
	const details = `failed after 3s (exit code 3; ` + markup + `) by web1 began Dec 31, 2026, 23:00:00 UTC tick 2027-01-01T00:00:00+01:00`
	readable := `$("[data-name=z]").innerText.replace(/\s+/g, " ").includes(` + strconv.Quote(details) + `)`
	b.await(`!` + readable)
	b.tap("[data-name=z] .runs .failed")
	b.await(readable + ` && !$("i") && document.documentElement.scrollWidth == 320`)
	b.tap("[data-name=z] .runs .failed")
	b.await(`!` + readable)

	t.Log("on a desktop, Tab and Enter do the same")
	b.emulate(1400, 700, "light")
	b.await(`$("[data-name=job9] summary").focus(), true`)
	b.press("Tab", "Enter")
	b.await(readable)

	t.Log("the details stay open, in focus and in place, while their row moves to the top and a lock appears")
	const focused = `document.activeElement == $("[data-name=z] summary")`
	const position = `document.activeElement.getBoundingClientRect().top`
	b.await(`scrollBy(0, ` + position + ` - 200), true`)
	before := b.number(position)
	failing := slices.Concat(records[1:], []store.Lease{record(t, "z", 3, 1, "")})
	show(scene{leases: append(crowd(8), failing...)})
	b.await(`$("#jobs tbody tr").dataset.name == "z" && ` + focused + ` && ` + readable)
	assert.InDelta(t, before, b.number(position), 2)

	t.Log("one click selects a tick, and it stays selected while a run is added and its row moves down")
	const selected = `getSelection().toString() == "2027-01-01T00:00:00+01:00"`
	b.click("[data-name=z] li:first-child .tick")
	b.await(selected)
	show(scene{leases: append(failing, record(t, "z", 4, 0, ""))})
	b.await(`$("#jobs tbody tr:last-child").dataset.name == "z" && $$("[data-name=z] li").length == 4 && ` + selected + ` && ` + readable)

	t.Log("at any width, a tick stays on one line, and within its column")
	const ticksFit = `$$(".tick").filter(tick => tick.checkVisibility()).every(tick => {
		const box = tick.getBoundingClientRect();
		const column = tick.closest("li > span, td, th").getBoundingClientRect();
		return box.height < 25 && box.right < column.right + 16; // It may reach into the gap after its column.
	})`
	for _, width := range []int{320, 880, 945, 1024, 1400} {
		b.emulate(width, 700, "light")
		b.await(fmt.Sprint(`document.documentElement.scrollWidth == `, width, ` && `, ticksFit))
	}

	t.Log("no notice covers the focus, whichever way it moves")
	walk := func(modifiers int, notice string) {
		for range 20 {
			b.call("Input.dispatchKeyEvent", params{"type": "keyDown", "key": "Tab", "windowsVirtualKeyCode": '\t', "modifiers": modifiers})
			require.Zero(t, b.number(overlapWithFocus+`("`+notice+`")`), notice)
		}
	}
	const shift = 8
	show(scene{leases: records, err: os.ErrDeadlineExceeded})
	b.await(`$("#jobs tbody tr:last-child summary").focus(), $("#age") != null`)
	walk(shift, "#problem")
	b.emulate(375, 700, "light")
	b.await(`$("#pause").click(), $("#jobs summary").focus(), true`)
	walk(0, "#frozen")
	b.await(`$("#pause").click(), true`)

	t.Log("a link of the summary keeps the focus while another link appears before it")
	show(scene{leases: records})
	b.await(`$("p.summary a.failed").focus(), document.activeElement.innerText == "1 job needs attention"`)
	show(weekOfJobs(t))
	b.await(`$("p.summary a.paused") != null && document.activeElement.innerText == "3 jobs need attention"`)
}
