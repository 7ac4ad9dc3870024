package figures

import (
	"cmp"
	"errors"
	"fmt"
	"html"
	"io"
	"math"
	"slices"
	"strings"
)

// Chart is a diagram of lines.
type Chart struct {
	// Title says what the y axis shows, with its unit.
	Title string
	X, Y  Axis
	Lines []Line
	// Shaded is the value of the x axis up to which the chart is shaded.
	Shaded float64
	Marks  []Mark
}

// Line is a line of a chart. Lines with the same place in their charts have the same colour.
type Line struct {
	Name   string
	Points []Point
}

// Point is a point of a line. A Y that is not a number interrupts the line.
type Point struct {
	X, Y float64
	Text string // shown when the mouse is over the point; empty: the point has no mark of its own
}

// Mark marks a value on the x axis.
type Mark struct {
	X    float64
	Line int // whose colour it has
	Text string
}

// ErrEmpty is returned for a chart without points.
var ErrEmpty = errors.New("nothing was measured")

// Positions in the picture, in its own units.
const (
	width      = 800
	left       = 64
	right      = 600 // names of the lines are to the right of this
	tall, flat = 246, 120
	above      = 40 // for the title of a chart
	below      = 52 // for the texts of the x axis
	labelGap   = 16 // between two names
	colours    = 8
)

// style sets colours for light and dark pages.
const style = `<style>
svg { --page: #fcfcfb; --ink: #16181d; --soft: #5b616b; --grid: #e4e5e8;
  --s1: #2a78d6; --s2: #c8501e; --s3: #12805a; --s4: #4a3aa7; --s5: #9a6a00; --s6: #c93a39; --s7: #3f7a00; --s8: #b8497a; }
@media (prefers-color-scheme: dark) { svg { --page: #17181b; --ink: #eceef1; --soft: #a2a8b2; --grid: #2d3036;
  --s1: #5b9fef; --s2: #ee8050; --s3: #3cbd8c; --s4: #a79df0; --s5: #d9a326; --s6: #ee7b7a; --s7: #7fbf45; --s8: #e58bb0; } }
text { font: 13px system-ui, sans-serif; fill: var(--soft); }
.title, .name { fill: var(--ink); }
.page { fill: var(--page); } .grid { stroke: var(--grid); } .shaded { fill: var(--grid); opacity: 0.45; }
.line { fill: none; stroke-width: 2; stroke-linejoin: round; } .leader { fill: none; } .mark { stroke-width: 2.5; }
.spot { fill: var(--page); stroke-width: 2; }
.c1 { stroke: var(--s1); } .c2 { stroke: var(--s2); } .c3 { stroke: var(--s3); } .c4 { stroke: var(--s4); }
.c5 { stroke: var(--s5); } .c6 { stroke: var(--s6); } .c7 { stroke: var(--s7); } .c8 { stroke: var(--s8); }
</style>
`

// WriteSVG writes the charts as one picture, one below the other. Several charts are flatter than a single one.
func WriteSVG(w io.Writer, charts ...Chart) error {
	height := tall
	if len(charts) > 1 {
		height = flat
	}
	step := above + height + below
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img">`+"\n", width, step*len(charts))
	b.WriteString(style + `<rect class="page" width="100%" height="100%"/>` + "\n")
	for i := range charts {
		if err := charts[i].draw(&b, i*step+above, height); err != nil {
			return fmt.Errorf("draw %s: %w", charts[i].Title, err)
		}
	}
	b.WriteString("</svg>\n")
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write chart: %w", err)
	}
	return nil
}

func (c *Chart) draw(b *strings.Builder, top, height int) error {
	var xs, ys []float64
	for _, l := range c.Lines {
		for _, p := range l.Points {
			if !math.IsNaN(p.Y) {
				xs, ys = append(xs, p.X), append(ys, p.Y)
			}
		}
	}
	if len(xs) == 0 {
		return ErrEmpty
	}
	bottom := top + height
	x, y := c.X.place(xs, left, right), c.Y.place(ys, float64(bottom), float64(top))
	fmt.Fprintf(b, `<text class="title" x="%d" y="%d">%s</text>`+"\n", left, top-16, html.EscapeString(c.Title))
	if c.Shaded > 0 {
		fmt.Fprintf(b, `<rect class="shaded" x="%d" y="%d" width="%.1f" height="%d"/>`+"\n", left, top, x.position(c.Shaded)-left, height)
	}
	for _, v := range y.Ticks {
		fmt.Fprintf(b, `<path class="grid" d="M%d,%.1f H%d"/><text x="%d" y="%.1f" text-anchor="end">%s</text>`+"\n",
			left, y.position(v), right, left-8, y.position(v)+4, y.Text(v))
	}
	for _, v := range x.Ticks {
		fmt.Fprintf(b, `<path class="grid" d="M%.1f,%d V%d"/><text x="%.1f" y="%d" text-anchor="middle">%s</text>`+"\n",
			x.position(v), top, bottom, x.position(v), bottom+18, x.Text(v))
	}
	fmt.Fprintf(b, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", right, bottom+38, html.EscapeString(c.X.Name))
	for i, l := range c.Lines {
		l.draw(b, i%colours+1, x, y)
	}
	c.drawNames(b, x, y)
	for _, m := range c.Marks {
		fmt.Fprintf(b, `<path class="mark c%d" d="M%.1f,%d v-8"><title>%s</title></path>`+"\n", m.Line%colours+1, x.position(m.X), bottom, html.EscapeString(m.Text))
	}
	return nil
}

func (l *Line) draw(b *strings.Builder, colour int, x, y placed) {
	var path, spots strings.Builder
	verb := "M"
	for _, p := range l.Points {
		if math.IsNaN(p.Y) {
			verb = "M"
			continue
		}
		fmt.Fprintf(&path, "%s%.1f,%.1f", verb, x.position(p.X), y.position(p.Y))
		verb = "L"
		if p.Text != "" {
			fmt.Fprintf(&spots, `<circle class="spot c%d" cx="%.1f" cy="%.1f" r="3.5"><title>%s: %s</title></circle>`+"\n",
				colour, x.position(p.X), y.position(p.Y), html.EscapeString(l.Name), html.EscapeString(p.Text))
		}
	}
	if path.Len() == 0 {
		return
	}
	fmt.Fprintf(b, `<path class="line c%d" d="%s"/>`+"\n%s", colour, path.String(), spots.String())
}

// drawNames puts each name beside the end of its line, without overlaps.
func (c *Chart) drawNames(b *strings.Builder, x, y placed) {
	type label struct {
		name       string
		colour     int
		x, y, text float64
	}
	var labels []label
	for i, l := range c.Lines {
		for _, p := range slices.Backward(l.Points) {
			if !math.IsNaN(p.Y) {
				labels = append(labels, label{l.Name, i%colours + 1, x.position(p.X), y.position(p.Y), 0})
				break
			}
		}
	}
	slices.SortStableFunc(labels, func(a, b label) int { return cmp.Compare(a.y, b.y) })
	least := 0.0
	for _, l := range labels {
		l.text = max(l.y, least)
		least = l.text + labelGap
		fmt.Fprintf(b, `<path class="leader c%d" d="M%.1f,%.1f L%d,%.1f"/><text class="name" x="%d" y="%.1f">%s</text>`+"\n",
			l.colour, l.x, l.y, right+14, l.text, right+20, l.text+4, html.EscapeString(l.name))
	}
}
