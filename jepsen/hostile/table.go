//go:build linux

package hostile

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/figures"
)

const heading = `# What the daemon does about hostile clients

` + "`holdfast-jepsen hostile`" + ` writes this page from runs of the real daemon. Each row is an
attack on a process of its own, over TCP on this machine. The command fails if a
value is beyond its bound or an answer is not the expected one (jepsen/hostile).

Goroutines, open descriptors and resident memory (MiB) are given *before* the
attack, at the *peak* of samples during it, and %v *after* the attacker's
connections have been closed. After it the daemon may have at most %d goroutines, %d
descriptors and %s more than before. During the attack a well-behaved client
writes a key and reads it back with quorum, on one connection and at the end on a new
one. *served* is the number of its answers and the longest time until one, at most %v.
The log may grow by %d KiB, and nothing may panic.

An answer is a status and its text; for a refusal of the API it is errorCode, message
and cause. *held* is a connection that the daemon leaves open, because its time limits
(docs/http-api.md) are longer than the attack. The limits, and where to see
them, are in docs/metrics.md.

`

// WriteTable writes the results as Markdown.
func WriteTable(w io.Writer, results []Result) error {
	if _, err := fmt.Fprintf(w, heading, Settle, MoreGoroutines, MoreDescriptors, mebibytes(MoreResident), ServedWithin, maxLogBytes>>10); err != nil {
		return fmt.Errorf("write the heading: %w", err)
	}
	t := figures.Table{Heads: []string{
		"attack", "what was done", "response", "goroutines before, peak, after", "descriptors", "resident MiB", "served",
	}}
	three := func(before, peak, after int) string { return fmt.Sprintf("%d, %d, %d", before, peak, after) }
	for i := range results {
		r := &results[i]
		t.Add(r.Name, r.did(), r.said(),
			three(r.Before.Goroutines, r.Peak.Goroutines, r.After.Goroutines),
			three(r.Before.Descriptors, r.Peak.Descriptors, r.After.Descriptors),
			three(int(r.Before.Resident>>20), int(r.Peak.Resident>>20), int(r.After.Resident>>20)),
			fmt.Sprintf("%d, %v", r.Served.Asked, r.Served.Worst.Round(time.Millisecond)))
	}
	return t.WriteMarkdown(w)
}

// said returns the tally, the most frequent answers first.
func (r *Result) said() string {
	if len(r.Answers) == 0 {
		return "—"
	}
	answers := slices.Collect(maps.Keys(r.Answers))
	slices.SortFunc(answers, func(a, b string) int {
		if d := r.Answers[b] - r.Answers[a]; d != 0 {
			return d
		}
		return strings.Compare(a, b)
	})
	var parts []string
	for _, a := range answers {
		parts = append(parts, fmt.Sprintf("%d × %s", r.Answers[a], figures.Code(a)))
	}
	return strings.Join(parts, ", ")
}
