package replay

import "holdfast/node/health"

// Summarize describes a lineage for a report, with at most limit of its newest ranges. end is [Lineage.End], or zero.
func Summarize(lineage string, ranges []Range, end Point, limit int) health.Backup {
	summary := health.Backup{
		Lineage: lineage,
		Ranges:  []health.BackupRange{},
		Gaps:    []health.BackupGap{},
		Omitted: max(len(ranges)-limit, 0),
		End:     health.BackupPoint(end),
	}
	var last health.BackupPoint
	for i, r := range ranges[summary.Omitted:] {
		first := health.BackupPoint(r.First)
		if i > 0 && !summary.Ranges[i-1].AwaitsLog {
			summary.Gaps = append(summary.Gaps, health.BackupGap{After: last, Before: first})
		}
		last = health.BackupPoint(r.Last)
		summary.Ranges = append(summary.Ranges, health.BackupRange{First: first, Last: last, AwaitsLog: r.AwaitsLog})
	}
	if last.Index < end.Index {
		summary.Gaps = append(summary.Gaps, health.BackupGap{After: last})
	}
	return summary
}
