package replay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"holdfast/kernel"
	"holdfast/node/backup"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// saveFiles writes a backup of up to 12 entries. In the layout, "s4" is a snapshot, "b4" an extra base and "2-5" a log file. It
// returns the path for each word.
func saveFiles(t testingT, layout string) (*source, map[string]string) {
	s := newSource(t, kernel.Lineage{1}).putAt(2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12)
	paths := map[string]string{}
	for word := range strings.FieldsSeq(layout) {
		var first, last int
		if _, err := fmt.Sscanf(word, "%d-%d", &first, &last); err == nil {
			paths[word] = s.saveLog(first, last)
			continue
		}
		_, err := fmt.Sscan(word[1:], &last)
		require.NoError(t, err)
		paths[word] = s.saveBase(last)
		if regular := paths[word]; word[0] == 'b' {
			paths[word] = filepath.Join(s.dir, strings.Replace(filepath.Base(regular), string(Regular), string(ExtraBase), 1))
			require.NoError(t, os.Rename(regular, paths[word]))
		}
	}
	return s, paths
}

// verify returns the recoverable ranges, the paths of the bad files and the number of reported gaps.
func (s *source) verify(r *Reader) (ranges string, bad []string, gaps int) {
	result, err := r.Verify(s.t.Context())
	require.NoError(s.t, err)
	for _, r := range result.Usable.Ranges() {
		ranges += fmt.Sprintf(" %d-%d", r.First.Index, r.Last.Index)
	}
	for _, problem := range result.Problems {
		if file, ok := errors.AsType[*FileError](problem); ok {
			bad = append(bad, filepath.Join(s.dir, file.Name))
		} else {
			require.ErrorIs(s.t, problem, ErrGap)
			gaps++
		}
	}
	return strings.TrimSpace(ranges), bad, gaps
}

func TestEntriesThatAreNotUploadedAreNoGap(t *testing.T) {
	for layout, gaps := range map[string]int{
		"s1 s5":               0,
		"s1 2-3 s5":           0,
		"s1 2-3 s5 s7":        0,
		"s1 2-3 s5 6-6":       1,
		"s1 2-3 b5":           1,
		"s1 2-3 s5 6-6 s9":    1,
		"s1 2-3 s5 b7 s9":     2,
		"s1 2-3 5-6":          1,
		"s1 2-3 s5 4-6 b6 s9": 0,
	} {
		s, _ := saveFiles(t, layout)
		r := s.reader()
		assert.Len(t, Summarize("", r.Lineage.Ranges(), r.Lineage.End(), 10).Gaps, gaps, layout)
		found := 0
		require.NoError(t, r.Changes(t.Context(), Target{}, func(step Step) bool {
			if step.Gap && !step.AwaitsLog {
				found++
			}
			return true
		}))
		assert.Equal(t, gaps, found, layout)
	}

	s, paths := saveFiles(t, "s1 2-3 s5")
	_, err := s.reader().Rebuild(t.Context(), Target{Index: 4})
	assert.ErrorContains(t, err, "the log has not been uploaded that far")
	require.NoError(t, os.Truncate(paths["2-3"], 5))
	result, err := s.reader().Verify(t.Context())
	require.NoError(t, err)
	assert.False(t, result.Ranges()[0].AwaitsLog, "a damaged file leaves a gap")
}

func TestVerifyReportsOnlyGapsInsideLog(t *testing.T) {
	for name, tt := range map[string]struct {
		layout, ranges string
		gaps           int
	}{
		"complete":                     {layout: "s1 2-3 4-6 s5 7-8 s8 9-9", ranges: "1-9"},
		"the log is off":               {layout: "s1 s5", ranges: "1-1 5-5"},
		"the log was turned off":       {layout: "s1 2-5 s4 6-6 s8 s9", ranges: "1-6 8-8 9-9"},
		"the log has expired":          {layout: "s1 s3 5-7 s6", ranges: "1-1 3-3 6-7"},
		"the log is being pruned":      {layout: "s1 s2 3-3 6-8 s7", ranges: "1-1 2-3 7-8"},
		"the snapshot has been pruned": {layout: "2-2 4-6 s5", ranges: "5-6"},
		"the first file is missing":    {layout: "s1 3-4 5-6 s5", ranges: "1-1 5-6", gaps: 1},
		"a later file is missing":      {layout: "s1 2-2 3-4 s3 6-8 s7", ranges: "1-4 7-8", gaps: 1},
		"a whole interval is missing":  {layout: "s1 2-3 s3 s7 8-8", ranges: "1-3 7-8", gaps: 1},
		"an outage":                    {layout: "s1 2-3 6-8 b7", ranges: "1-3 7-8", gaps: 1},
		"the end has no base":          {layout: "s1 2-3 5-6", ranges: "1-3", gaps: 1},
		"no snapshot":                  {layout: "2-3", gaps: 1},
	} {
		s, _ := saveFiles(t, tt.layout)
		ranges, bad, gaps := s.verify(s.reader())
		assert.Equal(t, tt.ranges, ranges, name)
		assert.Equal(t, tt.gaps, gaps, name)
		assert.Empty(t, bad, name)
	}
}

// The layout has a file before the oldest snapshot, and files that no rebuild needs.
func TestVerifyNamesEveryFileWithFlippedBit(t *testing.T) {
	const layout = "2-2 s3 3-5 7-7 6-8 6-9 s8 10-11 s11"
	key := generateKeys(t, 1)[0]
	rapid.Check(t, func(t *rapid.T) {
		s, paths := saveFiles(t, layout)
		keys := rapid.SampledFrom([]Keys{{}, key}).Draw(t, "keys")
		var want, harmless []string
		for word := range strings.FieldsSeq(layout) {
			path := paths[word]
			plain, err := os.ReadFile(path)
			require.NoError(t, err)
			contents := encrypt(t, keys, plain)
			if rapid.Bool().Draw(t, word) {
				bit := rapid.IntRange(0, 8*len(contents)-1).Draw(t, "bit")
				contents[bit/8] ^= 1 << (bit % 8)
				if bytes.Equal(decoded(plain), decoded(contents)) {
					harmless = append(harmless, path)
				} else {
					want = append(want, path)
				}
			}
			require.NoError(t, os.WriteFile(path, contents, 0o600))
		}
		r := s.reader()
		r.Storage = withFixedKeys(r.Storage, keys)
		_, bad, gaps := s.verify(r)
		require.ElementsMatch(t, want, slices.DeleteFunc(bad, func(path string) bool { return slices.Contains(harmless, path) }))
		require.Zero(t, gaps)
	})
}

// decoded returns the decompressed contents of an unencrypted file, or nil if it is invalid.
func decoded(file []byte) []byte {
	var in io.Reader
	in, err := gzip.NewReader(bytes.NewReader(file))
	if err != nil {
		in, err = zstd.NewReader(bytes.NewReader(file), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(windowBytes))
	}
	if err != nil {
		return nil
	}
	contents, err := io.ReadAll(in)
	if err != nil {
		return nil
	}
	return contents
}

func TestVerifyFindsFilesOfClone(t *testing.T) {
	s, _ := saveFiles(t, "s1 2-3 4-6 s7 7-9")
	clone := newSource(t, kernel.Lineage{1}).putAt(2, 3, 24, 25, 26, 27, 28, 29)
	clone.dir = s.dir
	want := []string{clone.saveBase(9), clone.saveLog(5, 6)}
	ranges, bad, _ := s.verify(s.reader())
	assert.Subset(t, bad, want)
	assert.Regexp(t, `^1-6 7-`, ranges, "a rebuild cannot pass the clone's log file")
}

func TestSnapshotThatWasRenamedToLookNewerIsRejected(t *testing.T) {
	s, paths := saveFiles(t, "s1")
	renamed := s.saveBaseAt(1, second(99))
	require.NoError(t, os.Rename(paths["s1"], renamed))
	_, bad, _ := s.verify(s.reader())
	assert.Equal(t, []string{renamed}, bad)
	_, err := s.reader().Rebuild(t.Context(), Target{})
	assert.ErrorContains(t, err, "before the time in its name")
}

// interceptedStorage calls a function before each Open, and fails with its error.
type interceptedStorage struct {
	backup.Storage
	before func(name string) error
}

func (s interceptedStorage) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := s.before(name); err != nil {
		return nil, err
	}
	return s.Storage.Open(ctx, name)
}

func TestVerifyIgnoresFilesThatArePrunedMeanwhile(t *testing.T) {
	for pruned, want := range map[string]string{
		"s1 2-2 3-3":        "5-7",
		"3-3":               "1-2 5-7",
		"s1 2-2 3-3 s5 4-7": "9-9",
	} {
		for _, cause := range []error{os.ErrNotExist, syscall.ESTALE} {
			s, paths := saveFiles(t, "s1 2-2 3-3 s5 4-7")
			prune := sync.OnceFunc(func() {
				s.saveBase(9)
				for word := range strings.FieldsSeq(pruned) {
					require.NoError(t, os.Remove(paths[word]))
				}
			})
			r := s.reader()
			r.Storage = interceptedStorage{Storage: r.Storage, before: func(name string) error {
				prune()
				if _, err := os.Stat(filepath.Join(s.dir, name)); err != nil {
					return cause
				}
				return nil
			}}
			ranges, bad, gaps := s.verify(r)
			assert.Equal(t, want, ranges, pruned)
			assert.Empty(t, bad, pruned)
			assert.Zero(t, gaps, pruned)
		}
	}
}

func TestVerifyReportsFailedStorageSeparatelyFromDamage(t *testing.T) {
	s, paths := saveFiles(t, "s1 2-2 s2 3-3") // damaged, pruned, intact, unreachable
	require.NoError(t, os.Truncate(paths["s1"], 10))
	r := s.reader()
	r.Storage = interceptedStorage{Storage: r.Storage, before: func(name string) error {
		switch path := filepath.Join(s.dir, name); path {
		case paths["2-2"]:
			return errors.Join(syscall.ESTALE, os.RemoveAll(path))
		case paths["3-3"]:
			return syscall.ECONNRESET
		}
		return nil
	}}
	result, err := r.Verify(t.Context())
	assert.ErrorIs(t, err, syscall.ECONNRESET)
	require.Len(t, result.Problems, 1)
	assert.ErrorContains(t, result.Problems[0], filepath.Base(paths["s1"]))
}
