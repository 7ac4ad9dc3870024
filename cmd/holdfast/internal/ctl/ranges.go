package ctl

import (
	"fmt"
	"strings"
	"time"

	"holdfast/node/backup/replay"
)

// describeRanges returns a line for each range of a lineage that can be recovered, and for each gap. end is the newest point
// in any of its files. Consecutive snapshots without a log share a line, because that is normal if the log is off or has
// expired.
func describeRanges(lineage string, ranges []replay.Range, end replay.Point) string {
	var text strings.Builder
	line := func(label, format string, args ...any) {
		fmt.Fprintf(&text, "%s: lineage %s, %s\n", label, printableKey(lineage), fmt.Sprintf(format, args...))
	}
	if len(ranges) == 0 && end.Index != 0 {
		line("Gap", "up to %v: the log has no snapshot to start from", end)
	}
	isSinglePoint := func(r replay.Range) bool { return r.First.Index == r.Last.Index }
	for len(ranges) > 0 {
		n := 1
		for n < len(ranges) && isSinglePoint(ranges[0]) && isSinglePoint(ranges[n]) {
			n++
		}
		first := ranges[0].First
		last := ranges[n-1].Last
		switch {
		case n > 1:
			line("Recoverable", "the snapshots from %v to %v, with no log between them", first, last)
		case first == last:
			line("Recoverable", "the snapshot of %v", first)
		default:
			line("Recoverable", "%v to %v", first, last)
		}

		awaitsLog := ranges[n-1].AwaitsLog
		ranges = ranges[n:]
		switch {
		case len(ranges) > 0 && awaitsLog:
			line("Not uploaded", "the log between %v and %v", last, ranges[0].First)
		case len(ranges) > 0:
			line("Gap", "between %v and %v", last, ranges[0].First)
		case end.Index > last.Index:
			line("Gap", "after %v: the later log, up to %v, has no snapshot to start from", last, end)
		}
	}
	return text.String()
}

// describeAge returns a sentence with the age of a backup's end. A former leader's directory would otherwise look current.
func describeAge(age time.Duration) string {
	if age = age.Truncate(time.Second); age < 0 {
		return fmt.Sprintf("The backup ends %v in the future, so a clock is wrong.", -age)
	}
	return fmt.Sprintf("The backup ends %v ago.", age)
}
