package replay

import (
	"cmp"
	"context"
	"slices"

	"holdfast/kernel"
	"holdfast/node/backup"
)

const (
	// lookBackFactor is the factor by which ListRecent extends a listing that began too late.
	lookBackFactor = 8
	// maxOlderFiles is the number of older files after which ListRecent abandons a listing that began too early. They are one
	// page of a bucket's listing.
	maxOlderFiles = 1000
)

// ListRecent is like [ListLineage], but its cost does not depend on the number of old log files. It lists the log from the
// second newest snapshot on, or from the applied index if that is lower, and sets [Lineage.Unlisted].
//
// Names sort by their first index, and a file can have one entry or millions, so ListRecent searches for a distance at which the
// listing has a file that begins early enough, but not many. It can still miss a file that begins earlier and overlaps that one,
// which then looks like a gap.
func ListRecent(ctx context.Context, storage backup.Storage, name string, applied kernel.LogIndex) (*Lineage, error) {
	l, err := listSnapshotsOf(ctx, storage, name)
	if err != nil {
		return nil, err
	}
	start, distance := applied, kernel.LogIndex(1)
	if n := len(l.Snapshots); n > 0 {
		start = min(start, l.Snapshots[max(n-2, 0)].Index)
		distance = max(min(l.End().Index, applied)-start, 1)
	}
	var tooShort, tooLong kernel.LogIndex // distances; 0 if none has been found
	for {
		distance = min(distance, start)
		from := start - distance + 1
		isLastResort := distance == tooLong
		abandoned := false
		l.Logs, err = listLogsUntil(ctx, storage, name, from, func(logs []LogFile) bool {
			abandoned = !isLastResort && len(logs) == maxOlderFiles && logs[len(logs)-1].First <= start
			return abandoned
		})
		switch first := l.FirstLogged(); {
		case err != nil:
			return nil, err
		case abandoned:
			tooLong = distance
		case from == 1:
			return l, nil
		case isLastResort || first != 0 && first <= start+1:
			l.Unlisted = max(first, from) - 1
			return l, nil
		default:
			tooShort = distance
		}
		distance *= lookBackFactor
		if tooLong > 0 {
			distance = (tooShort + tooLong + 1) / 2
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
