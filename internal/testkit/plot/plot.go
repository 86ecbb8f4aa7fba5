// Package plot draws the charts that only the benchmarks need.
package plot

import (
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/aaravsoft/leasehold/internal/app/chart"
)

// Lines is a line chart.
type Lines struct {
	Title, Subtitle string
	X               string // the label of the horizontal axis
	Format          func(float64) string
	Lines           []Line
	Linear          bool // otherwise both axes are logarithmic
}

// Line is one line of the chart. Its name is written below its first point, or next to its last point if the line is
// dashed or the chart is linear.
type Line struct {
	Name   string
	Color  string
	Dashed bool
	Points [][2]float64 // x and y
}

// Write writes the chart as an SVG file.
func (l Lines) Write(w io.Writer) error {
	const height, left = 300, 70
	low, high := [2]float64{math.Inf(1), math.Inf(1)}, [2]float64{}
	names := 0
	for _, line := range l.Lines {
		if line.Dashed || l.Linear {
			names = max(names, len(line.Name))
		}
		for _, p := range line.Points {
			for i := range p {
				low[i], high[i] = min(low[i], p[i]), max(high[i], p[i])
			}
		}
	}
	var c chart.Canvas
	top := c.Title(l.Title, l.Subtitle) + 6
	bottom, right := top+height, chart.Width-chart.Letter*float64(names)-16
	axis := chart.LogAxis
	if l.Linear {
		axis = LinearAxis
	}
	x, y := axis(low[0], high[0], left, right), axis(low[1], high[1], bottom, top)
	for _, v := range x.Ticks {
		c.Line(x.At(v), bottom, x.At(v), top, chart.Grey, `stroke-opacity=".35"`)
		c.Text(x.At(v), bottom+18, "middle", chart.Grey, chart.Number(v))
	}
	for _, v := range y.Ticks {
		c.Line(left, y.At(v), right, y.At(v), chart.Grey, `stroke-opacity=".35"`)
		c.Text(left-8, y.At(v)+4, "end", chart.Grey, l.Format(v))
	}
	c.Text((left+right)/2, bottom+38, "middle", chart.Grey, l.X)
	for _, line := range l.Lines {
		var path strings.Builder
		for i, p := range line.Points {
			fmt.Fprintf(&path, "%c%.1f %.1f", "ML"[min(i, 1)], x.At(p[0]), y.At(p[1]))
		}
		first, last := line.Points[0], line.Points[len(line.Points)-1]
		nameX, nameY, dashes := x.At(first[0])+6, y.At(first[1])+18, ""
		if nameY > bottom {
			nameY -= 26 // above it, not on the axis
		}
		if line.Dashed || l.Linear {
			nameX, nameY = x.At(last[0])+8, y.At(last[1])+4
		}
		if line.Dashed {
			dashes = `stroke-dasharray="5 4"`
		}
		fmt.Fprintf(&c, `<path d="%s" fill="none" stroke="%s" stroke-width="2.5" %s/>`+"\n", &path, line.Color, dashes)
		c.Text(nameX, nameY, "start", line.Color, line.Name)
	}
	return c.Finish(w, l.Title, bottom+48)
}

// LinearAxis is like [chart.LogAxis], but linear. It includes zero.
func LinearAxis(least, most, low, up float64) (a chart.Axis) {
	least = min(least, 0)
	step := tickDistance(most - least)
	from, to := math.Floor(least/step), math.Ceil(most/step)
	for n := from; n <= to; n++ {
		a.Ticks = append(a.Ticks, n*step)
	}
	a.At = func(v float64) float64 { return low + (v/step-from)/(to-from)*(up-low) }
	return a
}

// tickDistance returns 1, 2 or 5 times a power of ten, so that a span has about eight ticks.
func tickDistance(span float64) float64 {
	rough := span / 8
	size := math.Pow(10, math.Floor(math.Log10(rough)))
	for _, n := range []float64{1, 2, 5} {
		if n*size >= rough {
			return n * size
		}
	}
	return 10 * size
}
