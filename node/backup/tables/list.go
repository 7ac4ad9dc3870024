package tables

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

const (
	// listReaders is how many manifests List reads concurrently. Each costs a round trip to a bucket.
	listReaders = 32
	// maxListBytes limits the total size of the names in a listing, plus tableOverhead per table.
	maxListBytes  = 64 << 20
	tableOverhead = 16
)

// Listing is the result of List.
type Listing struct {
	// Backups is sorted oldest first; see [backup.SortByPosition].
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

	position backup.Position
}

// List recursively lists the backups at a location. It skips corrupt or unreadable entries with a warning. Any other
// failure is an error. An oversized listing also results in an error rather than being truncated.
func (b *Creator) List(ctx context.Context, location string) (_ *Listing, err error) {
	storage, err := b.Locations.Open(ctx, location, "")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, storage.Close()) }()
	files, err := backup.FindAll(ctx, storage, manifestSuffix, true /* recursive */)
	if err != nil {
		return nil, err
	}
	summaries, err := readSummaries(ctx, storage, location, files)
	if err != nil {
		return nil, err
	}
	listing := &Listing{Backups: []Summary{}}
	for i, file := range files {
		if file.Err != nil {
			listing.Warnings = append(listing.Warnings,
				"skipped "+joinLocation(location, file.Name)+": "+backup.StripPath(file.Err).Error())
		} else {
			listing.Backups = append(listing.Backups, summaries[i])
		}
	}
	slices.SortFunc(listing.Backups, func(a, b Summary) int {
		return cmp.Or(a.Timestamp.Compare(b.Timestamp), cmp.Compare(a.BackupID, b.BackupID),
			cmp.Compare(a.Location, b.Location))
	})
	backup.SortByPosition(listing.Backups, func(s Summary) backup.Position { return s.position })
	return listing, nil
}

// readSummaries reads manifests concurrently, and returns a summary at the index of each file. It sets Err for each
// file that is skipped.
func readSummaries(ctx context.Context, storage backup.Storage, location string, files []backup.File) ([]Summary, error) {
	summaries := make([]Summary, len(files))
	// The manifests that are being read may together be as large as the largest valid one.
	memory := semaphore.NewWeighted(MaxManifestBytes)
	var listingBytes atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(listReaders)
	for i := range files {
		file := &files[i]
		if file.Err != nil {
			continue
		}
		group.Go(func() error {
			size := min(max(file.Size, 0), MaxManifestBytes)
			if err := memory.Acquire(ctx, size); err != nil {
				return err
			}
			defer memory.Release(size)

			manifest, err := readManifest(ctx, storage, file.Name)
			if isSkippable(err) {
				file.Err = err
				return nil
			}
			if err != nil {
				return err
			}

			summaries[i] = Summary{
				BackupID:      manifest.BackupID,
				Timestamp:     manifest.Timestamp,
				Tables:        make([]string, 0, len(manifest.Tables)),
				Location:      parentLocation(location, file.Name),
				AntflyVersion: manifest.AntflyVersion,
				position:      backup.Position{Lineage: manifest.Lineage, Index: uint64(manifest.Index) + uint64(manifest.Revision)},
			}
			kept := len(manifest.BackupID) + len(manifest.AntflyVersion) + len(manifest.Lineage)
			for _, t := range manifest.Tables {
				summaries[i].Tables = append(summaries[i].Tables, t.Name)
				kept += len(t.Name) + tableOverhead
			}
			if listingBytes.Add(int64(kept)) > maxListBytes {
				return backup.ErrTooMany
			}
			return nil
		})
	}
	return summaries, group.Wait()
}

// isSkippable reports whether an error concerns only one manifest, so that a listing can continue without it.
func isSkippable(err error) bool {
	invalid := errors.Is(err, errDamaged) || errors.Is(err, kernel.ErrNewerVersion)
	unreadable := errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
	return invalid || unreadable
}
