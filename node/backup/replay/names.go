package replay

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup/archive"
)

const (
	// SnapshotSuffix is the file name extension of snapshots.
	SnapshotSuffix = ".snap"
	// TimeLayout is the format of the time in a file name.
	TimeLayout = "20060102T150405.000Z"

	logSuffix    = ".log"
	logDirPrefix = "log-"
)

var (
	snapshotPattern = regexp.MustCompile(`^(holdfast|base|before-restore)-([^-]+)-r(\d+)-i(\d+)-([0-9a-f]{8})\.snap$`)
	logDirPattern   = regexp.MustCompile(`^log-([0-9a-f]{8})/$`)
	logPattern      = regexp.MustCompile(`^log-[0-9a-f]{8}/(\d+)-(\d+)-r(\d+)-([^-]+)\.log$`)
)

// LineageName returns the abbreviation of a lineage in file names: eight hexadecimal digits. Unlike the cluster ID, the
// lineage changes when a cluster is re-created, so a new cluster never deletes or continues its predecessor's files.
func LineageName(lineage kernel.Lineage) string { return hex.EncodeToString(lineage[:4]) }

// Kind is the reason for a snapshot, and the first part of its name. A snapshot of any kind can serve as a base.
type Kind string

// The kinds of snapshots. Only Regular ones count toward the retention.
const (
	Regular       Kind = "holdfast"       // scheduled, or requested by an operator
	ExtraBase     Kind = "base"           // saved because the log files needed a base
	BeforeRestore Kind = "before-restore" // the data that a restore was about to replace
)

// Snapshot describes a snapshot in a location.
type Snapshot struct {
	Point
	Kind Kind
	// Lineage is a result of [LineageName].
	Lineage string
	// Bytes is the size of the file, which is not part of its name.
	Bytes int64
}

// Name returns the name of the file, relative to the location.
func (s Snapshot) Name() string {
	return fmt.Sprintf("%s-%s-r%d-i%d-%s%s", s.Kind, s.Time.Format(TimeLayout), s.Revision, s.Index, s.Lineage, SnapshotSuffix)
}

// ParseSnapshot parses a result of [Snapshot.Name]. It returns false for any other name.
func ParseSnapshot(name string) (Snapshot, bool) {
	match := snapshotPattern.FindStringSubmatch(name)
	if match == nil {
		return Snapshot{}, false
	}
	point, err := parsePoint(match[4], match[3], match[2])
	s := Snapshot{Point: point, Kind: Kind(match[1]), Lineage: match[5]}
	return s, err == nil && s.Name() == name
}

// Verify checks that an archive is intact, and is the snapshot that the name describes. Encryption does not cover the name, so
// anyone who can write to a location can rename its files. The error wraps ErrDamaged or an error of [archive.Verify].
func (s Snapshot) Verify(r io.Reader) error {
	meta, info, err := archive.Verify(r)
	if err != nil {
		return err
	}
	if err := s.checkContents(info.Lineage, Point{Index: meta.Index, Revision: info.Revision, Time: meta.Time}); err != nil {
		return err
	}
	if s.Time.Before(meta.Time) { // a rebuild detects this from the times in the state
		return fmt.Errorf("%w: it was saved at %s, after the time in its name", ErrDamaged, FormatTime(meta.Time))
	}
	return nil
}

// checkContents compares the name with the lineage and the point of an archive. The error wraps ErrDamaged.
func (s Snapshot) checkContents(lineage kernel.Lineage, at Point) error {
	if name := LineageName(lineage); name != s.Lineage || at.Index != s.Index || at.Revision != s.Revision {
		return fmt.Errorf("%w: it holds log index %d and revision %d of lineage %s, which does not match its name",
			ErrDamaged, at.Index, at.Revision, name)
	}
	if s.Time.After(at.Time) { // a stale backup would look current
		return fmt.Errorf("%w: it was saved at %s, before the time in its name", ErrDamaged, FormatTime(at.Time))
	}
	return nil
}

// LogFile describes a file with the entries from First to Last, inclusive.
type LogFile struct {
	First kernel.LogIndex
	Last  Point
	// Lineage and Bytes are as in [Snapshot].
	Lineage string
	Bytes   int64
}

// Name returns the name of the file, relative to the location. The indices are padded, so that names sort in log order.
func (f LogFile) Name() string {
	return fmt.Sprintf("%s-%012d-r%d-%s%s",
		logNamePrefix(f.Lineage, f.First), f.Last.Index, f.Last.Revision, f.Last.Time.Format(TimeLayout), logSuffix)
}

// logNamePrefix returns the beginning of the names of the log files that begin at an index.
func logNamePrefix(lineage string, first kernel.LogIndex) string {
	return fmt.Sprintf("%s%s/%012d", logDirPrefix, lineage, first)
}

// parseLogFile parses the name of a log file of a lineage. It returns false for any other name.
func parseLogFile(name, lineage string) (LogFile, bool) {
	match := logPattern.FindStringSubmatch(name)
	if match == nil {
		return LogFile{}, false
	}
	first, firstErr := parseIndex(match[1])
	last, lastErr := parsePoint(match[2], match[3], match[4])
	f := LogFile{First: first, Last: last, Lineage: lineage}
	return f, firstErr == nil && lastErr == nil && 0 < first && first <= last.Index && f.Name() == name
}

func parsePoint(indexText, revisionText, timeText string) (Point, error) {
	index, indexErr := parseIndex(indexText)
	revision, revisionErr := strconv.ParseInt(revisionText, 10, 64)
	at, timeErr := time.Parse(TimeLayout, timeText)
	return Point{Index: index, Revision: revision, Time: at}, errors.Join(indexErr, revisionErr, timeErr)
}

func parseIndex(text string) (kernel.LogIndex, error) {
	index, err := strconv.ParseUint(text, 10, 63) // so that the next index cannot overflow
	return kernel.LogIndex(index), err
}
