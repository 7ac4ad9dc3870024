package tables

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"holdfast/kernel"
	"holdfast/node/backup"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errDead = errors.New("this member was killed")

// mortal is the storage of a member that is killed while it writes the nth file.
type mortal struct {
	*backup.Directory
	left int
	then func() // called at that moment
}

// Create implements Storage. The last file stays as it is.
func (s *mortal) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	s.left--
	if s.left == -1 && s.then != nil {
		s.then()
	}
	if s.left >= 0 || s.then != nil {
		return s.Directory.Create(ctx, name, write)
	}
	a, err := readAttempt(ctx, s, "n", 1)
	if err != nil || a == nil {
		return errors.Join(errDead, err)
	}
	f, err := os.Create(filepath.Join(s.Path(), backup.TemporaryName(a.Writer)))
	if err == nil {
		err = errors.Join(write(f), f.Close())
	}
	return errors.Join(errDead, err)
}

// Remove implements Storage.
func (s *mortal) Remove(ctx context.Context, name string) error {
	if s.left < 0 && s.then == nil {
		return errDead
	}
	return s.Directory.Remove(ctx, name)
}

// createMortal makes the backup n as a member whose storage is a mortal one.
func (f *fixture) createMortal(member string, v *kernel.View, files int, then func()) error {
	b := &Creator{}
	b.Locations.S3 = openerFunc(func(context.Context, string, string) (backup.Storage, error) {
		s, err := f.Locations.Open(f.t.Context(), "file://"+f.dir, "mortal"+member)
		if err != nil {
			return nil, err
		}
		return &mortal{Directory: s.(*backup.Directory), left: files, then: then}, nil
	})
	_, err := b.Create(f.t.Context(), member, Request{BackupID: "n", Location: "s3://x/"},
		func(context.Context) (*kernel.View, error) { return v, nil })
	return err
}

func (f *fixture) createAs(member string, v *kernel.View) error {
	_, err := f.Create(f.t.Context(), member, Request{BackupID: "n", Location: f.location},
		func(context.Context) (*kernel.View, error) { return v, nil })
	return err
}

const viewFiles = 9 // in a backup of sampleView

// After a member is killed, any member can retry the backup immediately. The first attempt's files are removed, and
// other backups are unaffected.
func TestBackupCanBeRetriedAfterCrash(t *testing.T) {
	v := sampleView(t)
	for files := range viewFiles + 1 {
		for _, member := range []string{"same", "other"} {
			f := newFixture(t)
			foreign := filepath.Join(f.dir, "shard-7-users-n.tar.zst") // as if table users-x had backup n
			require.NoError(t, os.WriteFile(foreign, []byte("precious"), 0o600))
			require.ErrorIs(t, f.createMortal("same", v, files, nil), errDead)
			list, err := f.List(t.Context(), f.location)
			require.NoError(t, err)
			assert.Empty(t, list.Backups)

			require.NoError(t, f.createAs(member, v))
			nodes, err := f.read("n")
			require.NoError(t, err)
			assert.ElementsMatch(t, allNodes(v), nodes)
			left := f.files()
			assert.Equal(t, "precious", left[filepath.Base(foreign)])
			assert.Len(t, left, viewFiles+1, "%d files: %v", files, slices.Sorted(maps.Keys(left)))
			assert.ErrorContains(t, f.createAs(member, v), "n-cluster-metadata.json already exists")
			assert.Equal(t, left, f.files())
		}
	}
}

// A concurrent attempt's files are kept until the backup is complete. That attempt is then rejected and removes only
// its own files.
func TestConflictingBackupAttemptRemovesOnlyItsOwnFiles(t *testing.T) {
	v := sampleView(t)
	later := viewOf(t, set("/users/a", "later"))
	for files := 1; files <= viewFiles; files++ {
		f := newFixture(t)
		var complete map[string]string
		err := f.createMortal("slow", v, files, func() {
			slow := f.files()
			require.NoError(t, f.createMortal("fast", later, viewFiles, nil))
			for name := range slow {
				assert.NotContains(t, f.files(), name)
			}
			complete = f.files()
		})
		var rejection *backup.RequestError
		require.ErrorAs(t, err, &rejection)
		assert.ErrorContains(t, err, "n-cluster-metadata.json already exists")
		assert.Equal(t, complete, f.files())
		nodes, err := f.read("n")
		require.NoError(t, err)
		assert.ElementsMatch(t, allNodes(later), nodes)
	}
}

// A backup is complete once its manifest exists, even if the member is then killed. The next attempt removes the
// leftover attempt file.
func TestBackupSurvivesCrashAfterManifestIsWritten(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, f.createAs("a", sampleView(t)))
	files := f.files()
	s, err := f.Locations.Open(t.Context(), f.location, "")
	require.NoError(t, err)
	writer, err := writerOf(t.Context(), s, "shard-1-users-n.tar.zst")
	require.NoError(t, errors.Join(err, s.Close()))
	require.NoError(t, os.WriteFile(filepath.Join(f.dir, attemptName("n", 1)),
		[]byte(`{"backup_id":"n","writer":"`+writer+`"}`), 0o600))
	assert.ErrorContains(t, f.createAs("b", sampleView(t)), "already exists")
	assert.Equal(t, files, f.files())
}

// Too many interrupted attempts require operator action. Corrupt attempt files also count.
func TestInterruptedBackupAttemptsAreLimited(t *testing.T) {
	f := newFixture(t)
	for number := 1; number <= maxAttempts; number++ {
		require.NoError(t, os.WriteFile(filepath.Join(f.dir, attemptName("n", number)), []byte("?"), 0o600))
	}
	assert.ErrorContains(t, f.createAs("a", sampleView(t)),
		"9 previous attempts were interrupted; delete the files in "+f.location)
	assert.Len(t, f.files(), maxAttempts)
}

// deaf is a storage that creates the nth file but reports a failure. If gone is set, all later requests fail.
type deaf struct {
	*backup.Directory
	left int
	gone bool
}

var errDeaf = errors.New("no response")

// Create implements Storage.
func (s *deaf) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	err := s.Directory.Create(ctx, name, write)
	s.left--
	if s.left < 0 {
		return errors.Join(errDeaf, err)
	}
	return err
}

// Open implements Storage.
func (s *deaf) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if s.gone && s.left < 0 {
		return nil, errDeaf
	}
	return s.Directory.Open(ctx, name)
}

// If a file's creation has an unknown outcome, the backup either completes or is removed entirely. If the manifest's
// existence cannot be determined, the files are kept.
func TestBackupCompletesOrIsRemovedAfterAmbiguousWriteError(t *testing.T) {
	v := sampleView(t)
	for files := 1; files <= viewFiles; files++ {
		for _, gone := range []bool{false, true} {
			f := newFixture(t)
			f.Locations.S3 = openerFunc(func(context.Context, string, string) (backup.Storage, error) {
				s, err := f.Locations.Open(f.t.Context(), "file://"+f.dir, "w")
				return &deaf{Directory: s.(*backup.Directory), left: files, gone: gone}, err
			})
			_, err := f.Create(t.Context(), "m", Request{BackupID: "n", Location: "s3://x/"},
				func(context.Context) (*kernel.View, error) { return v, nil })
			switch {
			case files == viewFiles && !gone:
				require.NoError(t, err)
			case files == viewFiles:
				require.ErrorContains(t, err, "cannot determine whether the backup is complete")
			case gone:
				require.ErrorContains(t, err, "cannot determine whether")
				require.NoError(t, f.createAs("m", v))
			default:
				require.ErrorIs(t, err, errDeaf)
				assert.Empty(t, f.files())
				continue
			}
			nodes, err := f.read("n")
			require.NoError(t, err)
			assert.ElementsMatch(t, allNodes(v), nodes)
			assert.ErrorContains(t, f.createAs("m", v), "already exists")
			assert.Len(t, f.files(), viewFiles)
		}
	}
}
