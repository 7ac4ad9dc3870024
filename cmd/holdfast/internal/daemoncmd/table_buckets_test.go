package daemoncmd

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"holdfast/node/backup"
	"holdfast/node/backup/replay"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// directoryBuckets stores the objects of every bucket in one directory.
type directoryBuckets string

// Open implements backup.BucketOpener.
func (d directoryBuckets) Open(context.Context, string, string) (backup.Storage, error) {
	return backup.OpenDirectory(string(d), "writer")
}

func TestTableBackupsInBucketsAreEncryptedWithTheSnapshotKey(t *testing.T) {
	const content = "\x28\xb5\x2f\xfd compressed values"
	key, err := replay.GenerateKey()
	require.NoError(t, err)
	keyFile, dir := filepath.Join(t.TempDir(), "key"), t.TempDir()
	require.NoError(t, os.WriteFile(keyFile, []byte(key), 0o600))
	open := func(keyFile string) backup.Storage {
		storage, err := tableBuckets{buckets: directoryBuckets(dir), keyFile: keyFile}.Open(t.Context(), "bucket", "")
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, storage.Close()) })
		return storage
	}
	write := func(w io.Writer) error {
		_, err := io.WriteString(w, content)
		return err
	}
	read := func(storage backup.Storage, name string) string {
		file, err := storage.Open(t.Context(), name)
		require.NoError(t, err)
		defer file.Close()
		text, err := io.ReadAll(file)
		require.NoError(t, err)
		return string(text)
	}
	withKey, withoutKey := open(keyFile), open("")
	require.NoError(t, withKey.Create(t.Context(), "new.tar.zst", write))
	require.NoError(t, withKey.Create(t.Context(), "manifest.json", write))
	require.NoError(t, withoutKey.Create(t.Context(), "old.tar.zst", write))

	stored, err := os.ReadFile(filepath.Join(dir, "new.tar.zst"))
	require.NoError(t, err)
	assert.NotContains(t, string(stored), "values")
	assert.Equal(t, content, read(withKey, "new.tar.zst"))
	assert.Equal(t, content, read(withKey, "old.tar.zst"))
	assert.Equal(t, content, read(withoutKey, "manifest.json"))
	_, err = withoutKey.Open(t.Context(), "new.tar.zst")
	assert.ErrorIs(t, err, replay.ErrNoKey)
}
