package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/kernel"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/require"
)

// createMember creates a log directory, and saves id with a member ID and a cluster ID.
func createMember(t *testing.T, dir string, id Identity) Identity {
	id.Member = 1
	id.Cluster = 2
	createLog(t, filepath.Join(dir, memberDir, logDir))
	require.NoError(t, SaveIdentity(dir, id))
	return id
}

func TestOnlyMatchingFormerDataIsRecoveredOrDeleted(t *testing.T) {
	dir := t.TempDir()
	leave := func(id Identity) string {
		createMember(t, dir, id)
		former, err := SetAside(dir)
		require.NoError(t, err)
		return former
	}
	joining := Identity{Lineage: kernel.Lineage{1}, JoinAddr: "a:1"}
	complete := leave(Identity{Lineage: joining.Lineage})
	leave(joining)
	foreign := leave(Identity{Lineage: kernel.Lineage{2}})
	require.Equal(t, dir, CompleteCopy(dir), "ambiguous")
	createMember(t, dir, joining)
	require.Equal(t, complete, CompleteCopy(dir))

	createMember(t, complete, Identity{Lineage: kernel.Lineage{3}}) // recovered in place
	require.NoError(t, RemoveFormerDirs(dir, joining.Lineage))
	kept, err := FormerDirs(dir)
	require.NoError(t, err)
	require.Equal(t, []string{complete, foreign}, kept)
}

func TestLatestDataThatWasSetAsideCanBeRecovered(t *testing.T) {
	dir := t.TempDir()
	const recoveries = 4
	for i := range byte(recoveries) {
		createMember(t, dir, Identity{Lineage: kernel.Lineage{1 + i%2}})
		former, err := SetAsideStopped(dir)
		require.NoError(t, err)
		require.Equal(t, former, CompleteCopy(dir))
		require.NoError(t, openAndClose(dir))
	}
	kept, err := filepath.Glob(filepath.Join(dir, "*left-*", memberDir, idFile))
	require.NoError(t, err)
	require.Len(t, kept, recoveries)
}

func TestUnreadableFormerDataIsKept(t *testing.T) {
	dir := t.TempDir()
	id := createMember(t, dir, Identity{Lineage: kernel.Lineage{1}})
	former, err := SetAside(dir)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(RaftPath(former), idFile), []byte(`{"version":99}`), 0o600))
	require.ErrorContains(t, RemoveFormerDirs(dir, id.Lineage), "unsupported version")
	require.DirExists(t, RaftPath(former))
}

func TestInterruptedSetAsideOfLinkedDataCanBeRepeated(t *testing.T) {
	do := durable.Do
	defer func() { durable.Do = do }()
	for step, done := 0, false; !done; step++ {
		dir, disk := t.TempDir(), t.TempDir()
		want := createMember(t, disk, Identity{Lineage: kernel.Lineage{1}})
		require.NoError(t, writeLink(MemberPath(dir), RaftPath(disk)))
		count := 0
		durable.Do = func(op, path string, f func() error) error {
			count++
			if count > step {
				return os.ErrPermission
			}
			return do(op, path, f)
		}
		_, err := SetAside(dir)
		done = err == nil
		durable.Do = do
		require.NoError(t, openAndClose(dir), "step %d", step)
		_, err = SetAside(dir)
		require.NoError(t, err, "step %d", step)
		got, _, err := LoadIdentity(CompleteCopy(dir))
		require.NoError(t, err)
		require.Equal(t, want, got, "step %d", step)
	}
}

func TestDataMovedByOperatorIsNotTakenForSetAside(t *testing.T) {
	dir, disk := t.TempDir(), t.TempDir()
	createMember(t, disk, Identity{Lineage: kernel.Lineage{1}})
	require.NoError(t, os.Symlink(RaftPath(disk), RaftPath(dir)))
	require.NoError(t, os.Rename(RaftPath(disk), RaftPath(disk)+"-backup"))
	require.ErrorContains(t, openAndClose(dir), "restore the directory")
}

func TestSetAsideKeepsPaxosState(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(RaftPath(dir), 0o700))
	require.NoError(t, os.WriteFile(BootstrapPath(dir), nil, 0o600))
	_, err := SetAside(dir)
	require.NoError(t, err)
	require.FileExists(t, BootstrapPath(dir))
}
