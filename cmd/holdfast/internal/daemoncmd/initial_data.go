package daemoncmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/internal/logs"
	"holdfast/node"
	"holdfast/node/backup/replay"

	"github.com/urfave/cli/v3"
)

const (
	initialSnapshotFlag = "initial-snapshot"
	initialBackupFlag   = "initial-backup"
	initialLineageFlag  = "initial-backup-lineage"
	initialAtFlag       = "initial-backup-at"
	initialKeyFlag      = "initial-data-key-file"
)

// InitialData is the source of a new cluster's data. At most one of Snapshot and Backup is set.
type InitialData struct {
	Snapshot, Backup string
	// Lineage and At select a moment of the Backup. They may be zero.
	Lineage string
	At      replay.Target
	KeyFile string
}

func initialDataFlags(b flagBuilder) []cli.Flag {
	return []cli.Flag{
		b.text(initialSnapshotFlag, "",
			"snapshot `FILE` of etcd or Holdfast, or s3://bucket/key, that a new cluster loads before it serves clients"),
		b.text(initialBackupFlag, "",
			"snapshot `LOCATION` of another cluster, whose data a new cluster loads before it serves clients"),
		b.text(initialLineageFlag, "", "`LINEAGE` to load, if --initial-backup has several"),
		b.text(initialAtFlag, "",
			"`MOMENT` of --initial-backup to load: a revision, or a time such as 2027-01-05T09:30:00Z (default: the end of the backup)"),
		b.text(initialKeyFlag, "", "`FILE` containing the keys of an encrypted --initial-snapshot or --initial-backup"),
	}
}

// initialData parses the flags of the initial data. The source need not exist once the node has data, or if it may be joining.
func (p *optionParser) initialData(o *Options) InitialData {
	d := InitialData{
		Snapshot: p.optional(initialSnapshotFlag),
		Backup:   p.optional(initialBackupFlag),
		Lineage:  p.optional(initialLineageFlag),
		At:       p.initialMoment(),
		KeyFile:  p.optional(initialKeyFlag),
	}
	for _, flag := range []string{initialLineageFlag, initialAtFlag} {
		if d.Backup == "" && p.optional(flag) != "" {
			p.fail(flag, "--"+initialBackupFlag+" is missing", "specify a directory or s3://bucket/path")
		}
	}
	flag, parse := initialBackupFlag, bucket.ParseLocation
	if d.Snapshot != "" {
		flag, parse = initialSnapshotFlag, snapshotfile.ParseName
	}
	source, err := parse(cmp.Or(d.Snapshot, d.Backup))
	switch {
	case d.Snapshot == "" && d.Backup == "":
		if d.KeyFile != "" {
			p.fail(initialKeyFlag, "there is no initial data", "add --"+initialSnapshotFlag+" or --"+initialBackupFlag)
		}
	case err != nil: // omit the value, which may contain credentials
		p.err = cmp.Or[error](p.err, &program.UsageError{Text: fmt.Sprintf("%s: --%s: %v", program.CommandName(p.cmd), flag, err)})
	case d.Snapshot != "" && d.Backup != "":
		p.fail(flag, "cannot be combined with --"+initialBackupFlag, "remove one of the flags")
	case o.Mode == node.ModeClient:
		p.fail(flag, "a client agent does not store data", "set this flag on the members")
	case d.Snapshot == snapshotfile.StdioName:
		p.fail(flag, "standard input can be read only once", "specify a file")
	case d.Backup != "" && isSameLocation(source, o.Schedule.Location):
		p.fail(flag, "the new cluster would write to this location", "give the new cluster another --snapshot-location")
	case o.createsCluster():
		if _, err := os.Stat(source.Path); err != nil && source.Bucket == "" {
			p.fail(flag, snapshotfile.StripPath(err).Error(), "check the path")
		}
		if _, err := snapshotfile.ReadKeys(d.KeyFile); err != nil {
			p.fail(initialKeyFlag, err.Error(), "specify a copy of the source's --snapshot-key-file")
		}
	}
	return d
}

// initialMoment parses --initial-backup-at. It accepts no relative or local time, because any member may evaluate it at any time.
func (p *optionParser) initialMoment() (target replay.Target) {
	text := p.optional(initialAtFlag)
	if revision, err := strconv.ParseInt(text, 10, 64); err == nil && revision > 0 {
		return replay.Target{Revision: revision}
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil && at.Unix() > 0 {
		return replay.Target{Time: at}
	}
	if text != "" {
		p.fail(initialAtFlag, "not a revision or a time with a time zone", "use a form such as 90210 or 2027-01-05T09:30:00Z")
	}
	return target
}

// isSameLocation reports whether other, which may be empty, is another spelling of a location.
func isSameLocation(location bucket.Location, other string) bool {
	parsed, err := bucket.ParseLocation(other)
	if err != nil || other == "" || parsed.Bucket != location.Bucket {
		return false
	}
	if location.Bucket != "" {
		return strings.Trim(parsed.Path, "/") == strings.Trim(location.Path, "/")
	}
	first, firstErr := os.Stat(location.Path)
	second, secondErr := os.Stat(parsed.Path)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second) || filepath.Clean(parsed.Path) == filepath.Clean(location.Path)
}

// opener returns the value of node.Config.InitialData.
func (d InitialData) opener(log *logs.Logger) func(context.Context) (io.ReadSeekCloser, error) {
	if d.Snapshot == "" && d.Backup == "" {
		return nil
	}
	files := &snapshotfile.Opener{KeyFile: d.KeyFile, Activity: func(string) func() { return func() {} }, Warn: log.Warnf, Note: log.Infof}
	return func(ctx context.Context) (io.ReadSeekCloser, error) {
		var file *os.File
		var err error
		if d.Snapshot != "" {
			file, err = files.OpenSnapshot(ctx, d.Snapshot)
		} else {
			file, err = d.rebuild(ctx, log)
		}
		switch {
		case err == nil:
			return file, nil
		case errors.Is(err, replay.ErrSeveralLineages):
			err = fmt.Errorf("%w; select one with --%s", err, initialLineageFlag)
		case errors.As(err, new(replay.KeyError)) || errors.Is(err, snapshotfile.ErrPlaintextInBucket):
			err = fmt.Errorf("%w; set --%s to the key of an encrypted source, and omit it for any other", err, initialKeyFlag)
		}
		return nil, fmt.Errorf("%s: %w", cmp.Or(d.Snapshot, d.Backup), err)
	}
}

// rebuild replays the backup, and returns the result as an archive in a temporary file.
func (d InitialData) rebuild(ctx context.Context, log *logs.Logger) (*os.File, error) {
	keys, err := snapshotfile.ReadKeys(d.KeyFile)
	if err != nil {
		return nil, err
	}
	location, err := bucket.OpenLocation(ctx, d.Backup, "" /* writer */, bucket.Environment)
	if err != nil {
		return nil, err
	}
	defer location.Close()
	reader := replay.Reader{
		Storage: replay.WithKeys(location, func() (replay.Keys, error) { return keys, nil }),
		Skipped: func(err error) { log.Warnf("restore: skipped %v", err) },
	}
	catalog, err := replay.List(ctx, reader.Storage)
	if err != nil {
		return nil, err
	}
	if reader.Lineage, err = catalog.Select(d.Lineage); err != nil {
		return nil, err
	}
	result, err := reader.Rebuild(ctx, d.At)
	if err != nil {
		return nil, err
	}
	log.Infof("restore: rebuilt lineage %s at %v", reader.Lineage.Name, result.Point)
	return snapshotfile.WriteTemporary(func(w io.Writer) error { return result.WriteArchive(ctx, w) })
}
