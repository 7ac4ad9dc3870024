package versus

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"holdfast/jepsen/figures"
)

// ErrNotHeld is wrapped by errors about a comparison beyond its bound.
var ErrNotHeld = errors.New("threshold missed")

// Line is one comparison. Smaller values are better in all of them.
type Line struct {
	// Name is what was measured, Unit its unit, such as "s" or "MB".
	Name, Unit string
	// A line has one of three bounds, in Unit except for AtMost. A line without a bound is only
	// reported.
	AtMost float64 // for the ratio, ours to theirs
	Beyond float64 // for how much our median exceeds theirs
	Within float64 // for our greatest value, whatever theirs are
	// Ours and Theirs have the values of all rounds, in Unit.
	Ours, Theirs []float64
	// Missing is the reason for missing values, if known.
	Missing string
}

// Ratio returns the ratio of the medians, ours to theirs, if there is one.
func (l *Line) Ratio() (ratio float64, known bool) {
	ours, theirs := median(l.Ours), median(l.Theirs)
	if len(l.Ours) == 0 || len(l.Theirs) == 0 || theirs <= 0 {
		return 0, false
	}
	return ours / theirs, true
}

// Err returns nil if the line is within its bound, and an error that wraps [ErrNotHeld] otherwise.
// A missing value is an error too.
func (l *Line) Err() error {
	if l.bound() == "—" {
		return nil
	}
	ratio, known := l.Ratio()
	switch {
	case l.Missing != "" || len(l.Ours) == 0 || l.Within == 0 && !known:
		why := l.Missing
		if why == "" {
			why = "no results"
		}
		return fmt.Errorf("%s: %w: not measured: %s", l.Name, ErrNotHeld, why)
	case l.AtMost > 0 && ratio > l.AtMost:
		return fmt.Errorf("%s: %w: ×%.3f, at most %s", l.Name, ErrNotHeld, ratio, l.bound())
	case l.Beyond > 0 && median(l.Ours)-median(l.Theirs) > l.Beyond:
		return fmt.Errorf("%s: %w: +%.3f %s, at most %s", l.Name, ErrNotHeld, median(l.Ours)-median(l.Theirs), l.Unit, l.bound())
	case l.Within > 0 && slices.Max(l.Ours) > l.Within:
		return fmt.Errorf("%s: %w: %.3f %s, at most %s", l.Name, ErrNotHeld, slices.Max(l.Ours), l.Unit, l.bound())
	}
	return nil
}

// bound returns the bound as the table shows it.
func (l *Line) bound() string {
	switch {
	case l.AtMost > 0:
		return fmt.Sprintf("×%.2f", l.AtMost)
	case l.Beyond > 0:
		return fmt.Sprintf("+%g %s", l.Beyond, l.Unit)
	case l.Within > 0:
		return fmt.Sprintf("%g %s", l.Within, l.Unit)
	}
	return "—"
}

// median returns 0 if there are no values.
func median(values []float64) float64 {
	if s := figures.SpreadOf(values); s != nil {
		return s.Median
	}
	return 0
}

// Report has all comparisons of a run.
type Report struct {
	// Ours and Theirs are the names of the programs.
	Ours, Theirs string
	Lines        []*Line
}

// Err joins the errors of all lines; nil if there are none.
func (r *Report) Err() error {
	var all error
	for _, l := range r.Lines {
		all = errors.Join(all, l.Err())
	}
	return all
}

// Write prints the report as a table: for each line the medians with the least and greatest values,
// the ratio of the medians, the bound, and the verdict.
func (r *Report) Write(w io.Writer) error {
	t := figures.Table{Heads: []string{"", r.Ours, r.Theirs, "ratio", "at most", ""}}
	for _, l := range r.Lines {
		ratio, verdict := "—", ""
		if x, known := l.Ratio(); known {
			ratio = fmt.Sprintf("×%.2f", x)
		}
		if l.bound() != "—" {
			verdict = "ok"
		}
		if l.Err() != nil {
			verdict = "FAILED"
		}
		t.Add(l.Name, show(l.Ours, l.Unit), show(l.Theirs, l.Unit), ratio, l.bound(), verdict)
	}
	return t.WriteText(w)
}

// show returns a cell: the median, the least and greatest values, and their number.
func show(values []float64, unit string) string {
	s := figures.SpreadOf(values)
	if s == nil {
		return "not measured"
	}
	digits := map[string]int{"s": 3, "ms": 1, "/s": 1}[unit]
	return fmt.Sprintf("%.*f %s (%.*f to %.*f, %d)", digits, s.Median, unit, digits, s.Min, digits, s.Max, len(values))
}
