//go:build unix

package faults

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An invalid plan is rejected.
func TestInvalidFaultPlanIsRejected(t *testing.T) {
	p, err := parsePlan(`{"root":"/d","record":"/r","rules":[{"op":"sync","path":"member/log/0*","nth":3,"onward":true,"do":"EIO"}],"segment_bytes":4096}`)
	require.NoError(t, err)
	assert.Equal(t, Plan{
		Root:         "/d",
		Record:       "/r",
		Rules:        []Rule{{Op: "sync", Path: "member/log/0*", Nth: 3, Onward: true, Do: IOError}},
		SegmentBytes: 4096,
	}, p)
	many := `{"root":"/d","rules":[` + strings.Repeat(`{"do":"kill"},`, MaxRules) + `{"do":"kill"}]}`
	for _, bad := range []string{
		``, `{}`, `{"root":"d"}`, `{"root":"/d","record":"r"}`, `{"root":"/d","rulez":[]}`, `{"root":"/d","rules":[{}]}`,
		`{"root":"/d","rules":[{"do":"explode"}]}`, `{"root":"/d","rules":[{"op":"fsync","do":"EIO"}]}`,
		`{"root":"/d","rules":[{"path":"[","do":"EIO"}]}`, `{"root":"/d","rules":[{"nth":-1,"do":"EIO"}]}`, many,
	} {
		_, err := parsePlan(bad)
		assert.ErrorContains(t, err, Environment, "%.80s", bad)
	}
}

// A rule applies to the right ones of the matching operations.
func TestFaultRuleSelectsMatchingOperations(t *testing.T) {
	for _, c := range []struct {
		rule Rule
		want []bool // for: sync of log/01, write of log/01, three syncs of log/02
	}{
		{Rule{}, []bool{true, true, true, true, true}},
		{Rule{Op: "sync"}, []bool{true, false, true, true, true}},
		{Rule{Op: "sync", Nth: 2}, []bool{false, false, true, false, false}},
		{Rule{Op: "sync", Path: "log/02", Nth: 2, Onward: true}, []bool{false, false, false, true, true}},
		{Rule{Path: "log/0*", Nth: 2}, []bool{false, true, false, false, false}},
		{Rule{Path: "log"}, []bool{false, false, false, false, false}},
	} {
		count := 0
		var got []bool
		for _, o := range [][2]string{
			{"sync", "log/01"},
			{"write", "log/01"},
			{"sync", "log/02"},
			{"sync", "log/02"},
			{"sync", "log/02"},
		} {
			got = append(got, c.rule.applies(o[0], o[1], &count))
		}
		assert.Equal(t, c.want, got, "%+v", c.rule)
	}
}

// Injected errors look like those of the system, and the operation is not done.
func TestInjectedErrorsLookLikeSystemErrors(t *testing.T) {
	root := t.TempDir()
	i, err := New(Plan{
		Root:  root,
		Rules: []Rule{{Op: "write", Nth: 1, Do: NoSpace}, {Op: "sync", Do: IOError}, {Op: "syncdir", Do: Omit}},
	})
	require.NoError(t, err)
	done := 0
	do := func() error { done++; return nil }
	assert.ErrorIs(t, i.Do("write", filepath.Join(root, "a"), do), syscall.ENOSPC)
	assert.ErrorIs(t, i.Do("sync", filepath.Join(root, "a"), do), syscall.EIO)
	assert.NoError(t, i.Do("syncdir", root, do))
	assert.Zero(t, done)
	assert.NoError(t, i.Do("write", filepath.Join(root, "a"), do))
	assert.Equal(t, 1, done)
}

// The record contains what was synced, by inode, even if the file was renamed or removed later. It
// does not contain what a failed or omitted sync would have written.
func TestDiskRecordContainsOnlySyncedData(t *testing.T) {
	base := t.TempDir()
	root := filepath.Join(base, "d")
	dir := filepath.Join(base, "r")
	file := filepath.Join(base, "d", "file")
	require.NoError(t, os.Mkdir(root, 0o700))
	put := func(s string) { require.NoError(t, os.WriteFile(file, []byte(s), 0o600)) }
	put("at the start")
	i, err := New(Plan{Root: root, Record: dir, Rules: []Rule{{Op: "sync", Nth: 3, Do: Omit}}})
	require.NoError(t, err)
	info, err := os.Stat(file)
	require.NoError(t, err)
	top, err := os.Stat(root)
	require.NoError(t, err)
	recorded := func() (string, map[string]uint64) {
		r, err := ReadRecord(dir)
		require.NoError(t, err)
		return string(r.Files[Inode(info)]), r.Directories[Inode(top)]
	}
	synced := func(err error) error {
		return i.Do("sync", file, func() error {
			put("written while it is synced")
			return err
		})
	}
	content, entries := recorded()
	assert.Equal(t, "at the start", content)
	assert.Equal(t, map[string]uint64{"file": Inode(info)}, entries)

	put("one")
	require.NoError(t, synced(nil))
	content, _ = recorded()
	assert.Equal(t, "one", content, "as of the call")
	put("two")
	assert.Error(t, synced(errors.New("no")))
	require.NoError(t, synced(nil)) // omitted
	content, _ = recorded()
	assert.Equal(t, "one", content)

	require.NoError(t, os.Rename(file, file+"-new"))
	_, entries = recorded()
	assert.Contains(t, entries, "file")
	require.NoError(t, i.Do("syncdir", root, func() error { return nil }))
	_, entries = recorded()
	assert.Equal(t, map[string]uint64{"file-new": Inode(info)}, entries)
	require.NoError(t, i.Do("syncdir", base, func() error { return nil })) // outside of the root: ignored
	r, err := ReadRecord(dir)
	require.NoError(t, err)
	assert.Len(t, r.Directories, 1)
	assert.Equal(t, []string{"omit: sync file"}, r.Acts)
}

func TestSlowSyncDoesNotReplaceRecordOfLaterSync(t *testing.T) {
	root, dir := t.TempDir(), t.TempDir()
	file := filepath.Join(root, "file")
	require.NoError(t, os.WriteFile(file, []byte("old"), 0o600))
	i, err := New(Plan{Root: root, Record: dir})
	require.NoError(t, err)
	overtake := func(op, path, written string) {
		require.NoError(t, i.Do(op, path, func() error {
			require.NoError(t, os.WriteFile(written, []byte("new"), 0o600))
			return i.Do(op, path, func() error { return nil })
		}))
	}
	overtake("sync", file, file)
	overtake("syncdir", root, filepath.Join(root, "segment"))

	record, err := ReadRecord(dir)
	require.NoError(t, err)
	top, err := os.Stat(root)
	require.NoError(t, err)
	entries := record.Directories[Inode(top)]
	assert.Contains(t, entries, "segment")
	assert.Equal(t, "new", string(record.Files[entries["file"]]))
}

// A full segment is recorded. If the process is killed at the sync of that segment, the next one
// does not exist.
func TestFullSegmentIsRecordedAsSynced(t *testing.T) {
	base := t.TempDir()
	root := filepath.Join(base, "d")
	require.NoError(t, os.Mkdir(root, 0o700))
	i, err := New(Plan{Root: root, Record: filepath.Join(base, "r")})
	require.NoError(t, err)
	path := filepath.Join(root, "01")
	fill := func(filled bool) {
		require.NoError(t, i.Append(path, func() error { return os.WriteFile(path, []byte("full"), 0o600) },
			func() (bool, error) { return filled, nil }, nil))
	}
	fill(false)
	r, err := ReadRecord(filepath.Join(base, "r"))
	require.NoError(t, err)
	assert.Empty(t, r.Files)
	fill(true)
	r, err = ReadRecord(filepath.Join(base, "r"))
	require.NoError(t, err)
	assert.Len(t, r.Files, 1)
}
