package chart

import (
	"io"
	"math"
	"unicode/utf8"
)

// Rows is a bar chart with one row for each measured thing.
type Rows struct {
	Title, Subtitle string
	Axis            func(least, most, low, up float64) Axis
	Format          func(float64) string // of the values
	Rows            []Row
}

// Row is a bar, or a heading if it has no colour.
type Row struct {
	Label    string
	From, To float64 // the bar
	Far      float64 // the end of a thin line after the bar, if it is greater than To
	Colour   string
	Text     string // at the right margin
}

// Write writes the chart as an SVG file.
func (r Rows) Write(w io.Writer) error {
	const height, thick, gap = 26, 15, 12
	least, most, labels, texts := math.Inf(1), math.Inf(-1), 0, 0
	for _, row := range r.Rows {
		if row.Colour == "" {
			continue
		}
		labels = max(labels, utf8.RuneCountInString(row.Label))
		texts = max(texts, utf8.RuneCountInString(row.Text))
		least, most = min(least, row.From, row.To), max(most, row.From, row.To, row.Far)
	}
	right := Width - Letter*float64(texts) - gap
	x := r.Axis(least, most, Letter*float64(labels)+gap, right)

	var c Canvas
	top := c.Title(r.Title, r.Subtitle)
	bottom := top + height*float64(len(r.Rows)) + 4
	for _, v := range x.Ticks {
		c.Text(x.At(v), bottom+18, "middle", Grey, r.Format(v))
	}
	for i, row := range r.Rows {
		middle := top + height*(float64(i)+0.5) + 2
		if row.Colour == "" {
			c.Text(0, middle+5, "start", Grey, row.Label, `font-weight="600"`)
			continue
		}
		for _, v := range x.Ticks { // the grid leaves room for headings
			c.Line(x.At(v), middle-height/2, x.At(v), middle+height/2, Grey, `stroke-opacity=".35"`)
		}
		c.Text(0, middle+5, "start", Grey, row.Label)
		from, to := x.At(min(row.From, row.To)), x.At(max(row.From, row.To))
		c.Line(from, middle, max(to, from+3), middle, row.Colour, `stroke-width="15"`)
		if row.Far > row.To {
			to = x.At(row.Far)
			c.Line(from, middle, to, middle, row.Colour, `stroke-width="2"`)
		}
		c.Text(right+gap, middle+5, "start", Grey, row.Text)
	}
	return c.Finish(w, r.Title, bottom+26)
}
