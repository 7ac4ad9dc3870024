package load

import (
	"bytes"
	"fmt"
	"strconv"

	"holdfast/jepsen/figures"
)

// table has a row for each target.
func (r Run) table() figures.Table {
	t := figures.Table{Heads: []string{
		"target", r.Counts + "/s", "lowest", "highest", "p50", "p90", "p99", "p99.9", "max", "errors",
		"CPU s", r.Counts + "/CPU s", "RSS MB",
	}}
	for _, target := range r.Targets {
		t.Add(target.cells()...)
	}
	return t
}

// WriteTable writes a run as text: a line for each target and a line for each ratio.
func WriteTable(text *bytes.Buffer, run Run) {
	fmt.Fprintf(text, "%s: latency in ms\n", run.Title())
	table := run.table()
	_ = table.WriteText(text) // a buffer never fails
	for _, r := range run.Ratios {
		fmt.Fprintf(text, "  %s\n", r.Sentence(run.Counts))
	}
	for _, r := range run.Targets {
		if r.Errors > 0 {
			fmt.Fprintf(text, "  %s: sample error: %s\n", r.Target, r.ErrorSample)
		}
	}
	text.WriteByte('\n')
}

// cells returns the table row of a result, with a dash for what was not measured.
func (r Result) cells() []any {
	cells := []any{
		r.Target, whole(r.PerSecond.Median), whole(r.PerSecond.Min), whole(r.PerSecond.Max),
		millis(r.Latency.P50), millis(r.Latency.P90), millis(r.Latency.P99), millis(r.Latency.P999), millis(r.Latency.Max),
		r.Errors, "-", "-", "-",
	}
	optional := cells[len(cells)-3:]
	if r.CPUSeconds != nil {
		optional[0] = strconv.FormatFloat(*r.CPUSeconds, 'f', 2, 64)
	}
	if r.PerCPUSecond != nil {
		optional[1] = whole(*r.PerCPUSecond)
	}
	if r.RSSBytes != nil {
		optional[2] = whole(float64(*r.RSSBytes) / 1e6)
	}
	return cells
}

// Sentence returns a ratio as text.
func (r Ratio) Sentence(counts string) string {
	if r.PerSecond == nil {
		return fmt.Sprintf("%s/%s: nothing to compare", r.Of, r.Over)
	}
	text := fmt.Sprintf("%s/%s: %s/s %s", r.Of, r.Over, counts, r.PerSecond)
	if r.PerCPU != nil {
		text += fmt.Sprintf("; %s/CPU s %s", counts, r.PerCPU)
	}
	if r.P99 != nil {
		text += fmt.Sprintf("; p99 %s", r.P99)
	}
	return fmt.Sprintf("%s; %d pairs", text, len(r.Pairs))
}

func whole(v float64) string { return strconv.FormatFloat(v, 'f', 0, 64) }

func millis(v float64) string { return strconv.FormatFloat(v, 'f', 3, 64) }
