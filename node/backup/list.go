package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/kernel"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

const (
	// listReaders is how many manifests List reads concurrently. Each costs a round trip to a bucket.
	listReaders = 32
	// maxListBytes limits the total size of the table names in a listing, plus tableOverhead per table.
	maxListBytes  = 64 << 20
	tableOverhead = 16
)

// Listing is the result of List.
type Listing struct {
	// Backups is sorted by time, oldest first.
	Backups []Summary `json:"backups"`
	// Warnings list the manifests and directories that were skipped, and why.
	Warnings []string `json:"warnings,omitempty"`
}

// Summary describes a backup found by List.
type Summary struct {
	BackupID  string    `json:"backup_id"`
	Timestamp time.Time `json:"timestamp"`
	Tables    []string  `json:"tables"`
	// Location is the location to specify when restoring this backup.
	Location      string `json:"location"`
	AntflyVersion string `json:"antfly_version"`
}

// List recursively lists the backups at a location. It skips corrupt or unreadable entries with a warning. Any other
// failure is an error. An oversized listing also results in an error rather than being truncated.
func (b *Creator) List(ctx context.Context, location string) (_ *Listing, err error) {
	s, err := b.Locations.open(ctx, location, "")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	files, err := s.Find(ctx, manifestSuffix, true /* recursive */)
	if err != nil {
		return nil, err
	}
	listed, err := readSummaries(ctx, s, location, files)
	if err != nil {
		return nil, err
	}
	l := &Listing{Backups: []Summary{}}
	for i, f := range files {
		if f.Err != nil {
			l.Warnings = append(l.Warnings, "skipped "+joinLocation(location, f.Name)+": "+stripPath(f.Err).Error())
		} else {
			l.Backups = append(l.Backups, listed[i])
		}
	}
	slices.SortFunc(l.Backups, func(a, b Summary) int {
		return cmp.Or(a.Timestamp.Compare(b.Timestamp), cmp.Compare(a.BackupID, b.BackupID),
			cmp.Compare(a.Location, b.Location))
	})
	return l, nil
}

// readSummaries reads manifests concurrently. It sets Err for each file that is skipped.
func readSummaries(ctx context.Context, s Storage, location string, files []File) ([]Summary, error) {
	listed := make([]Summary, len(files))
	memory := semaphore.NewWeighted(MaxManifestBytes)
	var total atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(listReaders)
	for i := range files {
		f := &files[i]
		if f.Err != nil {
			continue
		}
		group.Go(func() error {
			size := min(max(f.Size, 0), MaxManifestBytes)
			if err := memory.Acquire(ctx, size); err != nil {
				return err
			}
			defer memory.Release(size)
			m, err := readManifest(ctx, s, f.Name)
			invalid := errors.Is(err, errDamaged) || errors.Is(err, kernel.ErrNewerVersion)
			unreadable := errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
			if invalid || unreadable {
				f.Err = err
				return nil
			}
			if err != nil {
				return err
			}
			listed[i] = Summary{
				BackupID:      m.BackupID,
				Timestamp:     m.Timestamp,
				Tables:        make([]string, 0, len(m.Tables)),
				Location:      parentLocation(location, f.Name),
				AntflyVersion: m.AntflyVersion,
			}
			for _, t := range m.Tables {
				listed[i].Tables = append(listed[i].Tables, t.Name)
				if total.Add(int64(len(t.Name)+tableOverhead)) > maxListBytes {
					return ErrTooMany
				}
			}
			return nil
		})
	}
	return listed, group.Wait()
}
