package measure

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/display"
	"github.com/aaravsoft/leasehold/internal/app/chart"
	"github.com/aaravsoft/leasehold/internal/database/dsn"
	"github.com/aaravsoft/leasehold/internal/protocol/limits"
	"github.com/aaravsoft/leasehold/mutex/tune"
)

// Report is a measurement together with the settings that are recommended for it.
type Report struct {
	*Measurement
	Store  string        // the connection string, without its password
	Advice tune.Advice   // it has no reasons if the goals cannot be met
	RunTTL time.Duration // the TTL with which "leasehold run" meets the goals, or zero if there is none
}

// Text formats the report as text whose lines fit into width. A width of 0 means no limit.
func (r Report) Text(width int) string {
	rows := [][]string{{"", "MEDIAN", "90 %", "99 %", "SLOWEST", "COUNT", ""}}
	for _, s := range r.series {
		rows = append(rows, []string{
			s.name,
			seconds(s.quantile(0.5)),
			seconds(s.quantile(0.9)),
			seconds(s.quantile(0.99)),
			seconds(s.quantile(1)),
			chart.Number(float64(len(s.took))),
			s.about,
		})
	}

	text := fmt.Sprintf("%s\n%s locks per second, when %d callers acquire and release different locks.\n",
		display.Fit(rows, width), chart.Number(r.locks), benchHandlers)
	if len(r.Advice.Reasons) == 0 {
		return text
	}

	rows = nil
	for _, reason := range r.Advice.Reasons {
		if reason.Setting == "connections" && r.Advice.Connections <= limits.DefaultConns {
			reason.Value = "default"
		}
		rows = append(rows,
			[]string{reason.Setting, reason.Value, reason.Why},
			[]string{"", "", "worst case: " + reason.Worst},
		)
	}

	return fmt.Sprintf("%s\nRecommended:\n\n%s\n%s\n", text, display.Fit(rows, width), r.toPaste())
}

// toPaste returns the settings as flags and as Go code. It omits settings that follow from the TTL.
func (r Report) toPaste() string {
	c := r.Advice.Config
	code := "mutex.Config{TTL: " + goDuration(c.TTL)
	if c.Renew != c.TTL/3 || c.Margin != c.TTL/10 {
		code += ", Renew: " + goDuration(c.Renew) + ", Margin: " + goDuration(c.Margin)
	}
	if c.ConfirmTimeout > 0 {
		code += ", ConfirmTimeout: " + goDuration(c.ConfirmTimeout)
	}

	text := code + "}"
	if r.RunTTL > 0 {
		text = fmt.Sprintf("leasehold run --ttl %v … # longer, since its command needs time to stop\n", r.RunTTL) + text
	} else {
		text = "// Only for the library: with this TTL, leasehold run may miss these goals.\n" + text
	}

	n := r.Advice.Connections
	if n <= limits.DefaultConns {
		return text
	}

	text += fmt.Sprintf("\nstoreConfig.MaxConns = %d // in the Config that you pass to Open", n)
	switch dsn.Of(r.Store) {
	case dsn.Postgres:
		text += fmt.Sprintf("\npoolConfig.MaxConns += %d // instead, if the store uses your pgxpool.Pool", n)
	case dsn.SQLServer:
		text += fmt.Sprintf("\n// If the store uses your pool, raise its SetMaxOpenConns by %d.", n)
	}

	return text
}

// enoughSamples is the least number of samples that is reported without a caveat.
const enoughSamples = 20

// Caveat names the figures that come from too few samples. It returns "" if there are none.
func (r Report) Caveat() string {
	var few []string
	for _, s := range r.series {
		if len(s.took) < enoughSamples {
			few = append(few, fmt.Sprintf("%s (%d)", s.name, len(s.took)))
		}
	}
	if len(few) == 0 {
		return ""
	}

	return "these figures come from too few samples to rely on: " + strings.Join(few, ", ") + "; use a longer --duration"
}

func goDuration(d time.Duration) string {
	switch {
	case d%time.Minute == 0:
		return fmt.Sprintf("%d * time.Minute", d/time.Minute)
	case d%time.Second == 0:
		return fmt.Sprintf("%d * time.Second", d/time.Second)
	}
	return fmt.Sprintf("%d * time.Millisecond", d.Milliseconds())
}

func seconds(d time.Duration) string { return chart.Seconds(d.Seconds()) }

// WriteJSON writes the report as one line of JSON.
func (r Report) WriteJSON(w io.Writer) error {
	type times struct {
		Name   string  `json:"name"`
		About  string  `json:"about"`
		Count  int     `json:"count"`
		Median float64 `json:"p50_seconds"`
		P90    float64 `json:"p90_seconds"`
		P99    float64 `json:"p99_seconds"`
		Max    float64 `json:"max_seconds"`
	}

	type reason struct {
		Setting string `json:"setting"`
		Value   string `json:"value"`
		Why     string `json:"why"`
		Worst   string `json:"worst_case"`
	}

	type settings struct {
		TTL         float64  `json:"ttl_seconds"`
		RunTTL      float64  `json:"run_ttl_seconds,omitempty"`
		Renew       float64  `json:"renew_seconds"`
		Margin      float64  `json:"margin_seconds"`
		Confirm     float64  `json:"confirm_timeout_seconds,omitempty"`
		Connections int      `json:"connections,omitempty"`
		Takeover    float64  `json:"takeover_seconds"`
		Reasons     []reason `json:"reasons"`
	}

	out := struct {
		Store       string    `json:"store"`
		Locks       float64   `json:"locks_per_second"`
		Measured    []times   `json:"measured"`
		Recommended *settings `json:"recommended"`
	}{Store: r.Store, Locks: r.locks}

	for _, s := range r.series {
		out.Measured = append(out.Measured, times{
			Name:   s.name,
			About:  s.about,
			Count:  len(s.took),
			Median: s.quantile(0.5).Seconds(),
			P90:    s.quantile(0.9).Seconds(),
			P99:    s.quantile(0.99).Seconds(),
			Max:    s.quantile(1).Seconds(),
		})
	}

	if len(r.Advice.Reasons) > 0 {
		c := r.Advice.Config
		out.Recommended = &settings{
			TTL:         c.TTL.Seconds(),
			Renew:       c.Renew.Seconds(),
			Margin:      c.Margin.Seconds(),
			Confirm:     c.ConfirmTimeout.Seconds(),
			RunTTL:      r.RunTTL.Seconds(),
			Connections: r.Advice.Connections,
			Takeover:    r.Advice.Takeover.Seconds(),
		}

		for _, why := range r.Advice.Reasons {
			out.Recommended.Reasons = append(out.Recommended.Reasons, reason(why))
		}
	}
	return display.JSON(w, out)
}

// WriteSVG writes a chart of the latencies to a file.
func (r Report) WriteSVG(file string) error {
	picture := chart.Rows{
		Title:    "How long locks take on " + display.Plain(r.Store),
		Subtitle: "Bars: from the median to 99 %. Thin lines lead to the slowest. At the right: median, 99 %, slowest.",
		Axis:     chart.LogAxis,
		Format:   chart.Seconds,
	}

	for _, s := range r.series {
		if s.name == "timer" {
			continue // it measures this machine instead of the store, and is often close to zero
		}

		color := chart.Blue
		if s.name == "hand-over" || s.name == "contention" {
			color = chart.Green
		}

		median := s.quantile(0.5)
		p99 := s.quantile(0.99)
		slowest := s.quantile(1)
		picture.Rows = append(picture.Rows, chart.Row{
			Label: s.name,
			Color: color,
			From:  median.Seconds(),
			To:    p99.Seconds(),
			Far:   slowest.Seconds(),
			Text:  seconds(median) + " · " + seconds(p99) + " · " + seconds(slowest),
		})
	}

	var out bytes.Buffer
	if err := picture.Write(&out); err != nil {
		return err
	}
	return os.WriteFile(file, out.Bytes(), 0o644)
}
