package datadir

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/wal/durable"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// FuzzIdentity checks that any content of member/id yields either a valid identity or an error.
func FuzzIdentity(f *testing.F) {
	f.Add([]byte(
		`{"version":2,"member_id":"1f","cluster_id":"2","voters":[{"member_id":"1f","addr":"a:1"}],"started":true}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		id, err := decodeIdentity("id", b)
		if err != nil {
			return
		}
		require.NotZero(t, id.Member)
		require.NotZero(t, id.Cluster)
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(dir, memberDir), 0o700))
		require.NoError(t, SaveIdentity(dir, id))
		again, err := readIdentity(filepath.Join(dir, memberDir, idFile))
		require.NoError(t, err)
		require.Equal(t, id, again)
	})
}

func TestIdentitySurvivesRestart(t *testing.T) {
	for _, id := range []Identity{{LogCreated: true}, {Removed: true}, {Learner: true}, {Moving: true}, {Recovering: true}, {HadLog: []uint64{1, 31}}} {
		dir := t.TempDir()
		want := createMember(t, dir, id)
		got, _, err := LoadIdentity(dir)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

// While an update waits for the disk, readers get the previous identity, and the next update waits for its turn.
func TestSlowUpdateDoesNotBlockIdentityReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		want := createMember(t, dir, Identity{})
		file := NewIdentityFile(dir, want)
		original := durable.Do
		defer func() { durable.Do = original }()
		durable.Do = func(op, path string, do func() error) error {
			time.Sleep(time.Second)
			return original(op, path, do)
		}

		go func() { assert.NoError(t, file.Update(func(id *Identity) { id.Learner = true })) }()
		synctest.Wait()
		assert.Equal(t, want, file.Get())
		require.NoError(t, file.Update(func(id *Identity) { id.Moving = true }))

		want.Learner = true
		want.Moving = true
		require.Equal(t, want, file.Get())
		saved, _, err := LoadIdentity(dir)
		require.NoError(t, err)
		require.Equal(t, want, saved)
	})
}

// Callers compare with Get to decide whether there is anything to save.
func TestFailedUpdateDoesNotChangeIdentity(t *testing.T) {
	dir := t.TempDir()
	want := createMember(t, dir, Identity{})
	file := NewIdentityFile(dir, want)
	original := durable.Do
	defer func() { durable.Do = original }()
	durable.Do = func(string, string, func() error) error { return assert.AnError }

	require.ErrorIs(t, file.Update(func(id *Identity) { id.Learner = true }), assert.AnError)
	require.Equal(t, want, file.Get())
}
