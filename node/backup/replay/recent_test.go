package replay

import (
	"context"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// countedNames is a storage that has only names, and counts those that it lists.
type countedNames struct {
	backup.Storage
	names  []string // sorted
	listed int
}

func (s *countedNames) Find(_ context.Context, q backup.Query) iter.Seq2[backup.File, error] {
	return func(yield func(backup.File, error) bool) {
		for _, name := range s.names {
			if strings.Contains(name, "/") == (q.Dir != "") && q.Matches(name) {
				s.listed++
				if !yield(backup.File{Name: name}, nil) {
					return
				}
			}
		}
	}
}

func TestRecentListingSkipsOldFilesOfAnySize(t *testing.T) {
	const lineage, oldFiles = "0123abcd", 50 * maxOlderFiles
	point := func(index kernel.LogIndex) Point {
		return Point{Index: index, Revision: int64(index), Time: time.Unix(int64(index), 0).UTC()}
	}
	// Each old file has one entry.
	for name, c := range map[string]struct{ newFileEnds, snapshots []kernel.LogIndex }{
		"quiet":                    {[]kernel.LogIndex{oldFiles + 1, oldFiles + 2}, []kernel.LogIndex{oldFiles, oldFiles + 2}},
		"burst between snapshots":  {[]kernel.LogIndex{9 * oldFiles}, []kernel.LogIndex{oldFiles, 9 * oldFiles}},
		"snapshots within a burst": {[]kernel.LogIndex{9 * oldFiles}, []kernel.LogIndex{8 * oldFiles, 8*oldFiles + 1}},
		"no snapshots":             {[]kernel.LogIndex{9 * oldFiles}, nil},
	} {
		storage := new(countedNames)
		var end kernel.LogIndex
		addLog := func(last kernel.LogIndex) {
			storage.names = append(storage.names, LogFile{Lineage: lineage, First: end + 1, Last: point(last)}.Name())
			end = last
		}
		for range oldFiles {
			addLog(end + 1)
		}
		for _, last := range c.newFileEnds {
			addLog(last)
		}
		start := end
		for _, index := range c.snapshots {
			storage.names = append(storage.names, Snapshot{Kind: Regular, Lineage: lineage, Point: point(index)}.Name())
			start = min(start, index)
		}
		slices.Sort(storage.names)

		l, err := ListRecent(t.Context(), storage, lineage, end)
		require.NoError(t, err, name)
		require.Len(t, l.Snapshots, len(c.snapshots), name)
		require.NotEmpty(t, l.Logs, name)
		assert.LessOrEqual(t, l.FirstLogged(), start+1, name)
		assert.Equal(t, l.FirstLogged()-1, l.Unlisted, name)
		assert.Equal(t, end, l.End().Index, name)
		assert.Less(t, storage.listed, oldFiles/4, name)
	}
}
