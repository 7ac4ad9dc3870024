package replay

import (
	"cmp"
	"context"
	"math"
	"slices"

	"holdfast/kernel"
	"holdfast/node/backup"
)

// lookBackFactor is the factor by which ListRecent extends a listing that began too late.
const lookBackFactor = 8

// ListRecent is like [ListLineage], but its cost does not depend on the number of old log files. It lists the log from the
// second newest snapshot on, or from the applied index if that is lower, and sets [Lineage.Unlisted].
//
// Names sort by their first index, so the listing extends backward until it has a file that begins early enough. It can still miss
// a file that begins earlier and overlaps that one, which then looks like a gap.
func ListRecent(ctx context.Context, storage backup.Storage, name string, applied kernel.LogIndex) (*Lineage, error) {
	l, err := listSnapshotsOf(ctx, storage, name)
	if err != nil {
		return nil, err
	}
	start := applied
	if n := len(l.Snapshots); n > 0 {
		start = min(start, l.Snapshots[max(n-2, 0)].Index)
	}
	for distance := max(min(l.End().Index, applied)-start, 1); ; distance *= lookBackFactor {
		from := start - min(distance, start) + 1
		if l.Logs, err = ListLogs(ctx, storage, name, from, math.MaxInt64); err != nil {
			return nil, err
		}
		if from == 1 {
			return l, nil
		}
		if first := l.FirstLogged(); first != 0 && first <= start+1 {
			l.Unlisted = first - 1
			return l, nil
		}
	}
}

// FirstLogged returns the lowest index in any log file, or 0 if there is none.
func (l *Lineage) FirstLogged() kernel.LogIndex {
	if len(l.Logs) == 0 {
		return 0
	}
	return slices.MinFunc(l.Logs, func(a, b LogFile) int { return cmp.Compare(a.First, b.First) }).First
}

// RangesWith is like [Lineage.Ranges] for a result of [ListRecent]. It assumes that the unlisted files cover the given ranges,
// except for the entries before the index firstLogged.
func (l *Lineage) RangesWith(known []Range, firstLogged kernel.LogIndex) []Range {
	assumed := Lineage{Snapshots: l.Snapshots, Logs: slices.Clone(l.Logs)}
	for _, r := range known {
		file := LogFile{First: max(r.First.Index+1, firstLogged), Last: r.Last}
		file.Last.Index = min(file.Last.Index, l.Unlisted)
		if file.First <= file.Last.Index {
			assumed.Logs = append(assumed.Logs, file)
		}
	}
	slices.SortFunc(assumed.Logs, compareLogs)
	return assumed.Ranges()
}
