package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"
)

// maxLogFiles bounds the memory of a listing. It allows for three files per second during a week.
const maxLogFiles = 2_000_000

// Catalog holds the lineages in a location, ordered by the time of their newest snapshot.
type Catalog []*Lineage

// List lists the snapshots and log files in a location, without reading them. It ignores all other files. Errors come from
// the storage, or wrap backup.ErrTooMany.
func List(ctx context.Context, storage backup.Storage) (Catalog, error) {
	catalog, err := ListSnapshots(ctx, storage)
	if err != nil {
		return nil, err
	}
	for _, l := range catalog {
		if err := l.listLogs(ctx, storage); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(catalog, func(l *Lineage) bool { return len(l.Snapshots)+len(l.Logs) == 0 }), nil
}

// ListLineage is like [List] for one lineage, which may have no files.
func ListLineage(ctx context.Context, storage backup.Storage, name string) (*Lineage, error) {
	l, err := listSnapshotsOf(ctx, storage, name)
	if err != nil {
		return nil, err
	}
	if err := l.listLogs(ctx, storage); err != nil {
		return nil, err
	}
	return l, nil
}

func listSnapshotsOf(ctx context.Context, storage backup.Storage, name string) (*Lineage, error) {
	catalog, err := ListSnapshots(ctx, storage)
	if err != nil {
		return nil, err
	}
	return cmp.Or(catalog.Find(name), &Lineage{Name: name}), nil
}

// ListSnapshots is like [List], but omits the log files, of which a location can have many thousands.
func ListSnapshots(ctx context.Context, storage backup.Storage) (Catalog, error) {
	return listSnapshots(ctx, storage, backup.Query{})
}

// ListSnapshotsSince is like [ListSnapshots], but lists only the Regular snapshots from a time on.
func ListSnapshotsSince(ctx context.Context, storage backup.Storage, since time.Time) (Catalog, error) {
	return listSnapshots(ctx, storage, backup.Query{After: string(Regular) + "-" + since.UTC().Format(TimeLayout)}) // the other kinds sort first
}

func listSnapshots(ctx context.Context, storage backup.Storage, query backup.Query) (catalog Catalog, _ error) {
	byName := map[string]*Lineage{}
	count := 0
	add := func(name string, snapshots ...Snapshot) {
		if byName[name] == nil {
			byName[name] = &Lineage{Name: name}
			catalog = append(catalog, byName[name])
		}
		byName[name].Snapshots = append(byName[name].Snapshots, snapshots...)
		count++
	}
	for f, err := range storage.Find(ctx, query) {
		if err != nil {
			return nil, err
		}
		if s, ok := ParseSnapshot(f.Name); ok && !errors.Is(f.Err, fs.ErrNotExist) {
			s.Bytes = f.Size
			add(s.Lineage, s)
		} else if match := logDirPattern.FindStringSubmatch(f.Name); match != nil {
			add(match[1]) // even without its snapshots, so that an older lineage is not mistaken for the only one
		}
		if count > backup.MaxFound {
			return nil, backup.ErrTooMany
		}
	}
	for _, l := range catalog {
		slices.SortFunc(l.Snapshots, func(a, b Snapshot) int { return cmp.Or(a.Compare(b.Point), cmp.Compare(a.Kind, b.Kind)) })
	}
	slices.SortFunc(catalog, func(a, b *Lineage) int {
		return cmp.Or(a.End().Time.Compare(b.End().Time), cmp.Compare(a.Name, b.Name))
	})
	return catalog, nil
}

// Find returns the lineage with the given name, or nil.
func (c Catalog) Find(name string) *Lineage {
	for _, l := range c {
		if l.Name == name {
			return l
		}
	}
	return nil
}

// Select returns the lineage with the given name, or the only lineage if name is empty. It never chooses among several,
// because any of them may come from a drill, or from an empty cluster that was started by accident. The error wraps ErrEmpty
// or ErrSeveralLineages.
func (c Catalog) Select(name string) (*Lineage, error) {
	if len(c) == 0 {
		return nil, ErrEmpty
	}
	var names []string
	for _, l := range c {
		if l.Name == name || name == "" && len(c) == 1 {
			return l, nil
		}
		names = append(names, l.Name)
	}
	if name != "" {
		return nil, fmt.Errorf("%w for lineage %.64q; the location has %s", ErrEmpty, name, strings.Join(names, ", "))
	}
	return nil, fmt.Errorf("%w: %s", ErrSeveralLineages, strings.Join(names, ", "))
}

// Lineage holds the files of one lineage in a location.
type Lineage struct {
	// Name is a result of [LineageName].
	Name string
	// Snapshots is sorted by log index, and Logs by the last index of each file.
	Snapshots []Snapshot
	Logs      []LogFile
	// Unlisted is the highest index at which a file that Logs omits can begin. It is 0 unless [ListRecent] has set it.
	Unlisted kernel.LogIndex
}

func (l *Lineage) listLogs(ctx context.Context, storage backup.Storage) (err error) {
	l.Logs, err = ListLogs(ctx, storage, l.Name, 0, math.MaxInt64)
	return err
}

// ListLogs lists the log files of a lineage, from the first that begins at or after the index from, up to the first that begins
// after the index to. They are sorted like [Lineage.Logs], and the errors are those of [List].
func ListLogs(ctx context.Context, storage backup.Storage, lineage string, from, to kernel.LogIndex) ([]LogFile, error) {
	return listLogsUntil(ctx, storage, lineage, from, func(logs []LogFile) bool { return logs[len(logs)-1].First > to })
}

// listLogsUntil is like [ListLogs], but stops once isEnough accepts the files so far, which are in the order of their names.
func listLogsUntil(
	ctx context.Context, storage backup.Storage, lineage string, from kernel.LogIndex, isEnough func([]LogFile) bool,
) (logs []LogFile, _ error) {
	query := backup.Query{Dir: logDirPrefix + lineage, Suffix: logSuffix}
	if from > 0 {
		query.After = logNamePrefix(lineage, from)
	}
	for f, err := range storage.Find(ctx, query) {
		if err != nil {
			return nil, err
		}
		if len(logs) == maxLogFiles {
			return nil, backup.ErrTooMany
		}
		if file, ok := parseLogFile(f.Name, lineage); ok && !errors.Is(f.Err, fs.ErrNotExist) {
			file.Bytes = f.Size
			logs = append(logs, file)
			if isEnough(logs) {
				break
			}
		}
	}
	slices.SortFunc(logs, compareLogs)
	return logs, nil
}

func compareLogs(a, b LogFile) int {
	return cmp.Or(a.Last.Compare(b.Last), cmp.Compare(a.First, b.First),
		cmp.Compare(a.Last.Revision, b.Last.Revision), cmp.Compare(a.Bytes, b.Bytes))
}

// findLog returns the position in Logs of the file with the same name and size.
func (l *Lineage) findLog(file LogFile) (position int, found bool) {
	return slices.BinarySearchFunc(l.Logs, file, compareLogs)
}

func (l *Lineage) hasFile(name string) bool {
	return slices.ContainsFunc(l.Snapshots, func(s Snapshot) bool { return s.Name() == name }) ||
		slices.ContainsFunc(l.Logs, func(f LogFile) bool { return f.Name() == name })
}

// lastSnapshotUpTo returns the newest snapshot at or before a log index, or the zero Snapshot.
func (l *Lineage) lastSnapshotUpTo(index kernel.LogIndex) Snapshot {
	later := sort.Search(len(l.Snapshots), func(i int) bool { return l.Snapshots[i].Index > index })
	if later == 0 {
		return Snapshot{}
	}
	return l.Snapshots[later-1]
}

// End returns the newest point in any file, or the zero Point if there are no files. It is beyond the last range if log
// files follow a gap and have no base yet.
func (l *Lineage) End() (end Point) {
	if n := len(l.Snapshots); n > 0 {
		end = l.Snapshots[n-1].Point
	}
	if n := len(l.Logs); n > 0 && l.Logs[n-1].Last.Compare(end) > 0 {
		end = l.Logs[n-1].Last
	}
	return end
}

// Newest returns the names of the newest files, newest first. There are at most count of them.
func (l *Lineage) Newest(count int) (names []string) {
	snapshots := l.Snapshots
	logs := l.Logs
	for len(names) < count && len(snapshots)+len(logs) > 0 {
		s := len(snapshots) - 1
		f := len(logs) - 1
		if f < 0 || s >= 0 && snapshots[s].Compare(logs[f].Last) > 0 {
			names = append(names, snapshots[s].Name())
			snapshots = snapshots[:s]
		} else {
			names = append(names, logs[f].Name())
			logs = logs[:f]
		}
	}
	return names
}

// LaterThanEnd returns the log file with the latest time, if that is later than the time of [Lineage.End]. Unless a clock was
// wrong, two clusters have then continued from the same state, and the end belongs to the one that has more entries.
func (l *Lineage) LaterThanEnd() (_ LogFile, found bool) {
	if len(l.Logs) == 0 {
		return LogFile{}, false
	}
	latest := slices.MaxFunc(l.Logs, func(a, b LogFile) int { return a.Last.Time.Compare(b.Last.Time) })
	return latest, latest.Last.Time.After(l.End().Time)
}

// Ranges returns what can be recovered if all files are intact, oldest first. There is a gap between any two ranges,
// unless the first has AwaitsLog.
func (l *Lineage) Ranges() (ranges []Range) {
	logs := slices.Clone(l.Logs)
	slices.SortFunc(logs, func(a, b LogFile) int { return cmp.Compare(a.First, b.First) })
	for _, base := range l.Snapshots {
		if len(ranges) == 0 || ranges[len(ranges)-1].Last.Index < base.Index {
			ranges = append(ranges, Range{First: base.Point})
		}
		last := &ranges[len(ranges)-1].Last
		if base.Compare(*last) > 0 {
			*last = base.Point
		}
		for ; len(logs) > 0 && logs[0].First <= last.Index+1; logs = logs[1:] {
			if logs[0].Last.Index > last.Index {
				*last = logs[0].Last
			}
		}
	}
	passed := l.uploaderPosition()
	for i := range len(ranges) - 1 {
		ranges[i].AwaitsLog = ranges[i].Last.Index >= passed
	}
	return ranges
}

// uploaderPosition returns the highest log index that the uploads are known to have passed. The leader saves an extra base when
// it has skipped entries.
func (l *Lineage) uploaderPosition() (index kernel.LogIndex) {
	if n := len(l.Logs); n > 0 {
		index = l.Logs[n-1].Last.Index
	}
	for _, s := range l.Snapshots {
		if s.Kind == ExtraBase {
			index = max(index, s.Index)
		}
	}
	return index
}

// outline returns the bounds of the ranges and the ends of the log files, in log order. It omits the snapshots within a
// range, whose times may come from a follower's clock.
func (l *Lineage) outline() (points []Point) {
	for _, r := range l.Ranges() {
		points = append(points, r.First, r.Last)
	}
	for _, f := range l.Logs {
		points = append(points, f.Last)
	}
	slices.SortFunc(points, Point.Compare)
	return points
}

// locate returns the range that holds a target, or an error of [Reader.Rebuild] if the names alone rule that out.
func (l *Lineage) locate(target Target) (Range, error) {
	if !target.Time.IsZero() {
		c := crossings{target: target}
		for _, p := range l.outline() {
			c.add(p)
		}
		if err := c.check(); err != nil {
			return Range{}, err
		}
	}
	// Every range is tried, because a clock may have stepped back in a gap.
	ranges := l.Ranges()
	for _, r := range slices.Backward(ranges) {
		if r.Contains(target) || target.isEnd() && r.Last.Index == l.End().Index {
			return r, nil
		}
	}
	failure := &UnrecoverableError{Target: target}
	for _, r := range slices.Backward(ranges) {
		if !target.precedes(r.First) {
			failure.Before = &r.Last
			failure.AwaitsLog = r.AwaitsLog
			break
		}
		failure.After = &r.First
	}
	return Range{}, failure
}
