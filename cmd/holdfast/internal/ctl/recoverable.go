package ctl

import (
	"fmt"
	"strings"
	"time"

	"holdfast/httpd/inspect"
	"holdfast/node/backup/replay"
	"holdfast/node/health"
)

// describeLocations returns what can be recovered from the locations of a running cluster, its log interval and its keys.
func describeLocations(list inspect.Snapshots) (text string) {
	for _, l := range list.Lineages {
		heading := "Backup"
		if l.Lineage != list.Lineage {
			heading = "Backup of another lineage"
		}
		text += describeRecoverable(heading+" in "+printableKey(l.Location), l.Backup)
	}
	switch {
	case list.Schedule == nil:
	case list.Schedule.LogIntervalMillis == 0:
		text += "\nThe log is not stored, because --snapshot-log-interval is 0.\n"
	default:
		text += fmt.Sprintf("\nThe leader stores the log every %v.\n", time.Duration(list.Schedule.LogIntervalMillis)*time.Millisecond)
	}
	return text + describeEncryption(list.Members)
}

// describeRecoverable returns a section with the ranges and gaps that a cluster has reported.
func describeRecoverable(heading string, b health.Backup) string {
	if len(b.Members) > 0 {
		heading += " on " + printableKey(strings.Join(b.Members, ","))
	}
	if b.Omitted > 0 {
		heading += fmt.Sprintf(" (the newest %d of %d ranges)", len(b.Ranges), len(b.Ranges)+b.Omitted)
	}
	var ranges []replay.Range
	for _, r := range b.Ranges {
		ranges = append(ranges, replay.Range{First: replay.Point(r.First), Last: replay.Point(r.Last), AwaitsLog: r.AwaitsLog})
	}
	lines := describeRanges(b.Lineage, ranges, replay.Point(b.End))
	if lines == "" {
		lines = "The leader has not reported any files yet; see \"holdfast snapshot list\".\n"
	}
	return "\n" + heading + ":\n" + lines
}
