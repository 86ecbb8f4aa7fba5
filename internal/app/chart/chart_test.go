package chart_test

import (
	"encoding/xml"
	"errors"
	"flag"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/app/chart"
	"github.com/aaravsoft/leasehold/internal/testkit/plot"
)

var keep = flag.String("keep", "", "write the pictures into this directory, to look at them")

// TestPictures draws one of each kind, with names that have to be escaped.
func TestPictures(t *testing.T) {
	for name, picture := range map[string]interface{ Write(io.Writer) error }{
		"rows": chart.Rows{
			Title: "Answers of <a store> & \x1b\xff\uffff more", Subtitle: "half of the answers to 99 %; the thin line leads to the slowest", Axis: chart.LogAxis, Format: chart.Seconds,
			Rows: []chart.Row{
				{Label: "one store"},
				{Label: "acquire", From: 0.0004, To: 0.002, Far: 0.03, Color: chart.Blue, Text: "0.4 ms, 2 ms, 30 ms"},
				{Label: "round trip", From: 0, To: 0.001, Color: chart.Blue},
				{Label: "release", From: 0.0005, To: 0.0005, Far: 0.0005, Color: chart.Green, Text: "0.5 ms"},
			},
		},
		"bars": chart.Rows{
			Title: "Two holders", Axis: plot.LinearAxis, Format: chart.Seconds,
			Rows: []chart.Row{
				{Label: "leasehold", To: -0.3, Color: chart.Green, Text: "-0.3 s"},
				{Label: "another one", To: 8.3, Color: chart.Red, Text: "8.3 s"},
			},
		},
		"lines": plot.Lines{
			Title: "Growth", X: "locks", Format: chart.Number,
			Lines: []plot.Line{
				{Name: "calls", Color: chart.Blue, Points: [][2]float64{{10, 2}, {1000, 7}, {100000, 90}}},
				{Name: "formula", Color: chart.Red, Dashed: true, Points: [][2]float64{{10, 1}, {100000, 300}}},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var b strings.Builder
			require.NoError(t, picture.Write(&b))
			for dec := xml.NewDecoder(strings.NewReader(b.String())); ; {
				token, err := dec.Token()
				if errors.Is(err, io.EOF) {
					break
				}
				require.NoError(t, err)
				if start, ok := token.(xml.StartElement); ok {
					for _, a := range start.Attr {
						assert.NotRegexp(t, `NaN|Inf`, a.Value)
					}
				}
			}
			if *keep != "" {
				require.NoError(t, os.WriteFile(*keep+"/"+name+".svg", []byte(b.String()), 0o600))
			}
		})
	}
}

func TestDecadesAreEquallyWide(t *testing.T) {
	axis := chart.LogAxis(576e-6, 231e-3, 100, 500)
	require.Len(t, axis.Ticks, 5)
	for i, tick := range axis.Ticks {
		assert.InDelta(t, 100*(i+1), axis.At(tick), 0.01, "the tick at %v", tick)
	}

	assert.InDelta(t, 100, chart.LogAxis(0, 1, 100, 500).At(0), 0.01, "a time of zero stands at the first tick")
}

func TestNumbers(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 0.00025: "250 µs", 0.0013: "1.3 ms", 0.9999: "1 s", 1: "1 s", 42.4: "42 s", -0.3: "-300 ms", 12345: "12,345 s",
	} {
		assert.Equal(t, want, chart.Seconds(v))
	}
	assert.Equal(t, "1,234,567", chart.Number(1234567))
}
