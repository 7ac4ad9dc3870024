package tables

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
	"holdfast/node/backup"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// viewOf returns the view of a state that has applied the commands.
func viewOf(t testing.TB, commands ...kernel.Command) *kernel.View {
	session := kernel.ClockSession{Term: 7}
	s := kernel.New()
	_, err := s.Apply(1, kernel.AppendOpening(nil, session, 1e9))
	require.NoError(t, err)
	for i := range commands {
		wire, err := kernel.AppendCommand(nil, commands[i])
		require.NoError(t, err)
		done, err := s.Apply(s.AppliedIndex()+1, kernel.AppendBatch(nil, session, clustertime.Second, 0, [][]byte{wire}))
		require.NoError(t, err)
		require.Nil(t, done.Results[0].Err)
	}
	return s.View()
}

func set(path, value string) *kernel.KeyCommand {
	return &kernel.KeyCommand{Op: kernel.OpSet, Path: path, Value: value}
}

// sampleView has the tables _root, a, a-b and users.
func sampleView(t testing.TB) *kernel.View {
	short := set("/users/short", "lived")
	short.HasTTL = true
	short.TTLSeconds = 100
	return viewOf(t, set("/top", "1"), set("/users/a/b", "2"), short, set("/a/x", ""), set("/a-b/x", "3"),
		&kernel.KeyCommand{Op: kernel.OpSet, Path: "/users/empty", Dir: true})
}

// openerFunc adapts a function to BucketOpener.
type openerFunc func(ctx context.Context, bucket, prefix string) (backup.Storage, error)

// Open implements BucketOpener.
func (f openerFunc) Open(ctx context.Context, bucket, prefix string) (backup.Storage, error) {
	return f(ctx, bucket, prefix)
}

// fixture creates backups in a directory.
type fixture struct {
	*Creator
	t        testing.TB
	dir      string
	location string
	logged   strings.Builder
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, dir: t.TempDir()}
	f.location = "file://" + f.dir
	f.Creator = &Creator{
		Locations: backup.Locations{Dirs: []string{f.dir}}, Version: "1.2.3",
		Log: logs.New(logs.Options{Output: &f.logged}),
	}
	return f
}

func (f *fixture) create(id string, v *kernel.View, tables ...string) (*Result, error) {
	return f.Create(f.t.Context(), "", Request{BackupID: id, Location: f.location, Tables: tables},
		func(context.Context) (*kernel.View, error) { return v, nil })
}

// files returns the names of all files with their contents.
func (f *fixture) files() map[string]string {
	all := map[string]string{}
	require.NoError(f.t, filepath.WalkDir(f.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		all[strings.TrimPrefix(path, f.dir+"/")] = string(content)
		return err
	}))
	return all
}

// read returns the nodes of all tables of a backup.
func (f *fixture) read(id string) (nodes []tree.Node, err error) {
	s, err := openSource(f.t.Context(), &f.Locations, f.location, id)
	if err != nil {
		return nil, err
	}
	defer func() { require.NoError(f.t, s.Close()) }()
	for _, t := range s.manifest.Tables {
		if err := s.read(f.t.Context(), t, func(item *kernel.TableItem) error {
			nodes = append(nodes, *item.Node)
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

func allNodes(v *kernel.View) (nodes []tree.Node) {
	v.Descendants("/", func(n *tree.Node) bool { nodes = append(nodes, *n); return true })
	return nodes
}

// Keys survive a round trip regardless of their names and sizes.
func TestBackupAndRestorePreserveKeys(t *testing.T) {
	large := strings.Repeat("v", tree.MaxValueBytes)
	var manyShards []kernel.Command
	for i := range 2*shardBytes/tree.MaxValueBytes + 2 {
		manyShards = append(manyShards, set(fmt.Sprintf("/large/%04d", i), large))
	}
	long := strings.Repeat("l", 3000)
	for _, c := range []struct {
		name  string
		view  *kernel.View
		files []string // a subset of the expected files
	}{
		{"nothing", viewOf(t), []string{"n-cluster-metadata.json", "_root-n-metadata.json", "shard-1-_root-n.tar.zst"}},
		{"some tables", sampleView(t), []string{"shard-1-a-b-n.tar.zst", "a-b-n-metadata.json", "shard-1-users-n.tar.zst"}},
		{"several shards", viewOf(t, manyShards...), []string{"shard-1-large-n.tar.zst", "shard-3-large-n.tar.zst"}},
		{
			"names that need another",
			viewOf(t, set("/_root/a", "1"), set("/b", "2"), set("/\xff x/y", "3"), set("/"+long+"/z", "4")),
			[]string{"shard-1-_root%2F-n.tar.zst", "shard-1-_root-n.tar.zst", "shard-1-%25FF%2520x%2F-n.tar.zst"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			result, err := f.create("n", c.view)
			require.NoError(t, err)
			assert.Equal(t, Completed, result.Status)
			nodes, err := f.read("n")
			require.NoError(t, err)
			assert.ElementsMatch(t, allNodes(c.view), nodes)
			for _, name := range c.files {
				assert.Contains(t, f.files(), name)
			}
			assert.EqualValues(t, len(nodes), f.Progress().Nodes)
		})
	}
}

// No directory name causes file names within a backup to collide.
func TestFileNamesAreUnique(t *testing.T) {
	long := strings.Repeat("l", 300)
	sum := sha256.Sum256([]byte(long))
	v := viewOf(t, set("/%FF%FE/a", "1"), set("/\xff\xfe/a", "2"), set("/%FF%FE%2F/a", "3"),
		set("/"+long+"/a", "4"), set("/"+hex.EncodeToString(sum[:16])+"/a", "5"), set("/cluster/a", "6"))
	for _, id := range []string{"n", "cluster", "cluster-cluster", "x-cluster"} {
		f := newFixture(t)
		_, err := f.create(id, v)
		require.NoError(t, err, id)
		nodes, err := f.read(id)
		require.NoError(t, err)
		assert.ElementsMatch(t, allNodes(v), nodes)
		found, err := f.List(t.Context(), f.location)
		require.NoError(t, err)
		assert.Len(t, found.Backups, 1)
		assert.Empty(t, found.Warnings, "no other file looks like a manifest")
	}
}

// A backup can include a subset of the tables. A missing table does not prevent the others from being saved.
func TestBackupSavesOnlySelectedTables(t *testing.T) {
	f := newFixture(t)
	result, err := f.create("n", sampleView(t), "users", "none", "_root", "none")
	require.NoError(t, err)
	assert.Equal(t, &Result{
		BackupID: "n",
		Index:    sampleView(t).Index,
		Tables: []TableResult{
			{Name: "_root", Status: Completed, Error: ""},
			{Name: "users", Status: Completed, Error: ""},
			{Name: "none", Status: Failed, Error: "table not found"},
		},
		Status:    Partial,
		Warnings:  []string{omittedDataWarning, "this backup omits the keys of the tables that were not specified"},
		OmitsKeys: true,
	}, result)
	assert.Len(t, f.files(), 5)

	_, err = f.create("m", sampleView(t), "none")
	assert.ErrorContains(t, err, "none of the specified tables exists")
	assert.Len(t, f.files(), 5)
	assert.Equal(t, "n", f.Progress().BackupID, "a refused backup is none")
}

// Files are never overwritten, even if another backup has colliding names.
func TestBackupDoesNotOverwriteFiles(t *testing.T) {
	for _, taken := range []string{"b-c-cluster-metadata.json", "a-b-c-metadata.json", "shard-1-users-b-c.tar.zst"} {
		t.Run(taken, func(t *testing.T) {
			f := newFixture(t)
			require.NoError(t, os.WriteFile(filepath.Join(f.dir, taken), []byte("precious"), 0o600))
			_, err := f.create("b-c", sampleView(t))
			var rejection *backup.RequestError
			require.ErrorAs(t, err, &rejection)
			assert.ErrorContains(t, err, taken+" already exists in "+f.location)
			assert.Equal(t, map[string]string{taken: "precious"}, f.files())
		})
	}
	f := newFixture(t)
	_, err := f.create("c", sampleView(t), "a-b")
	require.NoError(t, err)
	before := f.files()
	_, err = f.create("b-c", sampleView(t), "a")
	require.ErrorContains(t, err, "a-b-c-metadata.json already exists")
	assert.Equal(t, before, f.files())
}

// faulty is a storage that fails at its nth file, after the first bytes of it.
type faulty struct {
	backup.Storage
	left int
	err  error
}

// Create implements Storage.
func (s *faulty) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	s.left--
	if s.left >= 0 {
		return s.Storage.Create(ctx, name, write)
	}
	return s.Storage.Create(ctx, name, func(w io.Writer) error {
		return write(writerFunc(func(p []byte) (int, error) {
			n, _ := w.Write(p[:min(len(p), 9)])
			return n, s.err
		}))
	})
}

type writerFunc func([]byte) (int, error)

// Write implements io.Writer.
func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// A failed or canceled backup leaves no files behind.
func TestFailedBackupRemovesFiles(t *testing.T) {
	const files = 9 // in a backup of sampleView
	v := sampleView(t)
	for _, n := range []int{0, 1, 4, files} { // the attempt file is removed last
		f := newFixture(t)
		require.NoError(t, os.Mkdir(filepath.Join(f.dir, "d"), 0o700))
		f.Locations.S3 = openerFunc(func(ctx context.Context, _, _ string) (backup.Storage, error) {
			s, err := f.Locations.Open(ctx, f.location, "")
			return &faulty{Storage: s, left: n, err: syscall.ENOSPC}, err
		})
		_, err := f.Create(t.Context(), "", Request{BackupID: "n", Location: "s3://full/disk"},
			func(context.Context) (*kernel.View, error) { return v, nil })
		require.ErrorIs(t, err, syscall.ENOSPC)
		assert.Empty(t, f.files())
		assert.Equal(t, Failed, f.Progress().Status)

		gone := errors.New("the client is gone")
		ctx := context.Background()
		ctx, cancel := context.WithCancelCause(ctx)
		f.Locations.S3 = openerFunc(func(ctx context.Context, _, _ string) (backup.Storage, error) {
			s, err := f.Locations.Open(ctx, f.location, "")
			return &cancelling{Storage: s, left: n, cancel: func() { cancel(gone) }}, err
		})
		_, err = f.Create(ctx, "", Request{BackupID: "n", Location: "s3://slow/disk"},
			func(context.Context) (*kernel.View, error) { return v, nil })
		require.ErrorIs(t, err, gone)
		assert.Empty(t, f.files())
		_, err = f.create("n", v)
		require.NoError(t, err, "the next backup may have the same id")
		assert.Len(t, f.files(), files)
	}
}

// cancelling is a storage that cancels the request before the nth file.
type cancelling struct {
	backup.Storage
	left   int
	cancel func()
}

// Create implements Storage.
func (s *cancelling) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	s.left--
	if s.left < 0 {
		s.cancel()
	}
	return s.Storage.Create(ctx, name, write)
}

// A location with credentials is rejected without exposing them.
func TestLocationWithCredentialsIsRejected(t *testing.T) {
	f := newFixture(t)
	f.Locations.S3 = openerFunc(func(context.Context, string, string) (backup.Storage, error) { return nil, errors.New("opened") })
	for _, location := range []string{
		"s3://KEY:SECRET@bucket/x", "s3://KEY:SEC/RET@bucket/x", "s3://KEY:1/SECRET@bucket/x",
		"s3://KEY:SEC%RET@bucket/x", "s3://KEY:SEC?RET@bucket/x",
		"s3://KEY:S@RET@bucket/x", "s3://KEY@bucket/x", "KEY:SECRET@bucket/x", "s3://bucket/x?secret=SECRET",
		"file://KEY:SECRET@localhost/x",
	} {
		_, err := f.Create(t.Context(), "", Request{BackupID: "n", Location: location}, nil)
		var rejection *backup.RequestError
		require.ErrorAs(t, err, &rejection, location)
		_, listErr := f.List(t.Context(), location)
		require.ErrorAs(t, listErr, &rejection, location)
		for _, part := range []string{"KEY", "SEC", "RET"} {
			assert.NotContains(t, err.Error()+listErr.Error()+f.logged.String(), part, location)
		}
		assert.Contains(t, err.Error(), "bucket", location)
	}
	_, err := f.List(t.Context(), "s3://bucket/a@b")
	assert.ErrorContains(t, err, "location s3://bucket/a@b: opened")
}

// A member runs one backup at a time.
func TestConcurrentBackupIsRejected(t *testing.T) {
	f := newFixture(t)
	_, err := f.Create(t.Context(), "", Request{BackupID: "one", Location: f.location},
		func(context.Context) (*kernel.View, error) {
			_, err := f.create("two", viewOf(t))
			require.ErrorIs(t, err, ErrBusy)
			return viewOf(t), nil
		})
	require.NoError(t, err)
	assert.Equal(t, "one", f.Progress().BackupID)
}

// overwrite replaces the contents of a file. Unlike os.WriteFile, it does not empty the file first, which would make
// ext4 flush it to disk.
func overwrite(t *testing.T, path, content string) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteString(content)
	require.NoError(t, errors.Join(err, f.Truncate(int64(len(content))), f.Close()))
}

// Any flipped bit in a shard or manifest is detected, as are misplaced files and files from another backup.
func TestBackupCorruptionIsDetected(t *testing.T) {
	f := newFixture(t)
	v := sampleView(t)
	_, err := f.create("n", v)
	require.NoError(t, err)
	_, err = f.create("other", v)
	require.NoError(t, err)
	files := f.files()
	whole, err := f.read("n")
	require.NoError(t, err)
	damaged := func(name, content string) {
		t.Helper()
		path := filepath.Join(f.dir, name)
		overwrite(t, path, content)
		nodes, err := f.read("n")
		if err == nil {
			// JSON field names are case-insensitive, and whitespace is ignored.
			require.Equal(t, manifestName("n"), name)
			require.Equal(t, whole, nodes, "%s", content)
		} else {
			var rejection *backup.RequestError
			assert.True(t, errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist) || errors.As(err, &rejection),
				"%s: %v", name, err)
		}
		overwrite(t, path, files[name])
	}
	for _, name := range []string{"shard-1-users-n.tar.zst", "shard-1-_root-n.tar.zst", manifestName("n")} {
		content := files[name]
		for i := range len(content) {
			changed := []byte(content)
			changed[i] ^= 1 << (i % 8)
			damaged(name, string(changed))
		}
		damaged(name, "")
		damaged(name, content[:len(content)/2])
		damaged(name, content+"x")
	}
	damaged("shard-1-users-n.tar.zst", files["shard-1-a-n.tar.zst"])
	damaged("shard-1-users-n.tar.zst", files["shard-1-users-other.tar.zst"])
	// A manifest that lists files from another backup, table or index is also rejected.
	for name, change := range map[string]func(*Manifest){
		"other files":    func(m *Manifest) { m.Tables[1].Shards = m.Tables[2].Shards },
		"another table":  func(m *Manifest) { m.Tables[1].Name = "none" },
		"another id":     func(m *Manifest) { m.BackupID = "other" },
		"another index":  func(m *Manifest) { m.Index++ },
		"another time":   func(m *Manifest) { m.ClusterTime-- },
		"a shard less":   func(m *Manifest) { m.Tables[1].Shards = nil },
		"a shard twice":  func(m *Manifest) { m.Tables[1].Shards = append(m.Tables[1].Shards, m.Tables[1].Shards...) },
		"more keys":      func(m *Manifest) { m.Tables[1].Shards[0].Keys++ },
		"fewer nodes":    func(m *Manifest) { m.Tables[1].Shards[0].Items-- },
		"another folder": func(m *Manifest) { m.Tables[1].Shards[0].File = "../" + m.Tables[1].Shards[0].File },
	} {
		var m Manifest
		require.NoError(t, json.Unmarshal([]byte(files[manifestName("n")]), &m))
		change(&m)
		m.SHA256, err = m.checksum()
		require.NoError(t, err)
		content, err := json.Marshal(&m)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(f.dir, manifestName("n")), content, 0o600))
		_, err = f.read("n")
		var rejection *backup.RequestError
		assert.True(t, errors.Is(err, errDamaged) || errors.As(err, &rejection), "%s: %v", name, err)
	}
}

// A location must be inside the allowed directories, even after resolving symlinks.
func TestLocationMustBeInAllowedDirs(t *testing.T) {
	f := newFixture(t)
	outside := t.TempDir()
	require.NoError(t, os.Symlink(outside, filepath.Join(f.dir, "out")))
	require.NoError(t, os.Mkdir(filepath.Join(f.dir, "real"), 0o700))
	require.NoError(t, os.Symlink("real", filepath.Join(f.dir, "link")))
	alias := filepath.Join(t.TempDir(), "alias")
	require.NoError(t, os.Symlink(f.dir, alias))
	require.NoError(t, os.WriteFile(filepath.Join(f.dir, "file"), nil, 0o600))
	for _, c := range []struct{ location, refused string }{
		{f.location, ""},
		{f.location + "/new/below/it", ""},
		{f.location + "/a%20b%25", ""},
		{f.location + "/link/x", ""},
		{"file://localhost" + f.dir + "/y", ""},
		{"file://" + alias + "/z", "outside the allowed backup directories"},
		{f.location + "/out/x", "escapes"},
		{f.location + "/../x", "outside the allowed backup directories"},
		{f.location + "/file", "not a directory"},
		{"file://" + outside, "outside the allowed backup directories"},
		{"file://host" + f.dir, "unsupported backup location"},
		{"file:relative", "unsupported backup location"},
		{"s3://bucket/x", "unsupported backup location"},
		{"http://h/x", "unsupported backup location"},
		{"", "unsupported backup location"},
		{"file://%zz", "invalid URL"},
	} {
		s, err := f.Locations.Open(t.Context(), c.location, "w")
		if c.refused == "" {
			require.NoError(t, err, c.location)
			require.NoError(t, s.Close())
			continue
		}
		var rejection *backup.RequestError
		require.ErrorAs(t, err, &rejection, c.location)
		assert.ErrorContains(t, err, c.refused)
	}
	left, err := os.ReadDir(outside)
	require.NoError(t, err)
	assert.Empty(t, left)
	assert.DirExists(t, filepath.Join(f.dir, "a b%"))

	s, err := (&backup.Locations{Dirs: []string{alias}}).Open(t.Context(), f.location, "")
	require.NoError(t, err, "the directory by its real name")
	require.NoError(t, s.Close())
	_, err = (&backup.Locations{}).Open(t.Context(), f.location, "")
	assert.ErrorContains(t, err, "start it with --backup-dirs "+f.dir)
}

// List returns every backup, ordered by time and not by name.
func TestListSortsByTime(t *testing.T) {
	f := newFixture(t)
	const count = 1100
	for i := range count {
		m := Manifest{BackupID: fmt.Sprint(i), Timestamp: time.Unix(int64(i), 0).UTC(), Format: version, Revision: 1}
		var err error
		m.SHA256, err = m.checksum()
		require.NoError(t, err)
		content, err := json.Marshal(m)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(f.dir, manifestName(m.BackupID)), content, 0o600))
	}
	list, err := f.List(t.Context(), f.location)
	require.NoError(t, err)
	require.Len(t, list.Backups, count)
	assert.Equal(t, "1099", list.Backups[count-1].BackupID)
}

// List finds backups in subdirectories, each with its own location, and skips other files.
func TestListFindsBackupsInSubdirectories(t *testing.T) {
	f := newFixture(t)
	top := f.location
	for _, dir := range []string{"", "/2026/day one%", "/1/2/3/4/5", "/1/2/3/4/5/6"} {
		f.location = top + strings.ReplaceAll(strings.ReplaceAll(dir, "%", "%25"), " ", "%20")
		_, err := f.create("n/1", sampleView(t), "users")
		require.NoError(t, err)
	}
	for name, content := range map[string]string{
		"x":    "",
		"y":    `{"backup_id":"y","format":2}`,
		"z":    `{"backup_id":"z","format":5}`,
		"null": "null",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(f.dir, manifestName(name)), []byte(content), 0o600))
	}
	list, err := f.List(t.Context(), top)
	require.NoError(t, err)
	var found []string
	for _, l := range list.Backups {
		found = append(found, l.BackupID+" "+strings.TrimPrefix(l.Location, top))
		if l.BackupID == "n/1" {
			assert.Equal(t, []string{"users"}, l.Tables)
			f.location = l.Location
			nodes, err := f.read(l.BackupID)
			require.NoError(t, err)
			assert.Len(t, nodes, 5)
		}
	}
	assert.ElementsMatch(t, []string{"n/1 ", "n/1 /2026/day%20one%25", "n/1 /1/2/3/4/5", "n/1 /1/2/3/4/5/6"}, found)
	assert.Len(t, list.Warnings, 4)
	_, err = f.List(t.Context(), top+"/none")
	assert.ErrorContains(t, err, "no such file or directory")
}

// Backup IDs must be usable in file names.
func TestBackupIDMustBeValidInFileNames(t *testing.T) {
	f := newFixture(t)
	for id, ok := range map[string]bool{
		"":                       false,
		strings.Repeat("x", 200): true,
		strings.Repeat("x", 201): false,
		strings.Repeat("ä", 34):  false,
		"../../x":                true,
		".":                      true,
	} {
		_, err := f.create(id, sampleView(t))
		assert.Equal(t, ok, err == nil, "%s: %v", id, err)
	}
	for name := range f.files() {
		assert.LessOrEqual(t, len(name), maxFileNameBytes)
		assert.False(t, strings.Contains(name, "/"))
	}
}

// A hostile shard cannot use up the memory.
func TestDecompressionBombCannotExhaustMemory(t *testing.T) {
	v := viewOf(t, set("/bomb/a", "1"))
	f := newFixture(t)
	_, err := f.create("n", v)
	require.NoError(t, err)
	var b bytes.Buffer
	sw, err := newShardWriter(f.Progress().Started, func(uint64, uint64) {})
	require.NoError(t, err)
	n := &tree.Node{Path: "/bomb/a", Value: strings.Repeat("0", 32<<20), Created: 1, Modified: 1}
	s, _, err := sw.write(&b, shardHeader{
		BackupID:    "n",
		Table:       "bomb",
		Directory:   []byte("bomb"),
		Number:      1,
		Index:       v.Index,
		ClusterTime: v.Clock.Now,
	}, &kernel.TableItem{Node: n}, func() (*kernel.TableItem, bool) { return nil, false })
	require.NoError(t, err)
	s.File = "bomb"
	require.NoError(t, os.WriteFile(filepath.Join(f.dir, "bomb"), b.Bytes(), 0o600))
	from, err := openSource(t.Context(), &f.Locations, f.location, "n")
	require.NoError(t, err)
	defer from.Close()
	err = from.read(t.Context(), Table{Name: "bomb", Directory: []byte("bomb"), ShardCount: 1, Shards: []Shard{s}},
		func(*kernel.TableItem) error { return nil })
	assert.ErrorContains(t, err, "unexpected entry")
}

func TestSmallManifestCannotExhaustMemory(t *testing.T) {
	const size = 2 << 20
	fill := func(text string) string { return strings.Repeat(text, size/len(text)) }
	const valid = `{"backup_id":"a","format":4,"revision":1,`
	for name, content := range map[string]string{
		"empty tables":      valid + `"tables":[` + fill("{},") + `{}]}`,
		"numbers as tables": valid + `"TABLES":[` + fill("0,") + `0],"tables":[]}`,
		"empty shards":      valid + `"tables":[{"name":"\\","shards":[` + fill("null,") + `{}]}]}`,
		"padded tables":     valid + `"tables":[` + fill(fmt.Sprintf("%-64s", `{"shards":[{}]},`)) + `{}]}`,
		"HTML characters":   valid + `"lineage":"` + fill("<") + `"}`,
		"invalid UTF-8":     valid + `"lineage":"` + fill("\xff") + `"}`,
	} {
		f := newFixture(t)
		require.NoError(t, os.WriteFile(filepath.Join(f.dir, manifestName("a")), []byte(content), 0o600))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		list, err := f.List(t.Context(), f.location)
		runtime.ReadMemStats(&after)
		require.NoError(t, err)
		assert.Len(t, list.Warnings, 1, name)
		assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(8*size), name)
	}
}

func TestManifestWithManySmallTablesIsRead(t *testing.T) {
	var commands []kernel.Command
	for i := range 100 {
		commands = append(commands, set(fmt.Sprintf(`/%d,<"[\/k`, i), ""), set(fmt.Sprintf("/%d/k", i), ""))
	}
	f := newFixture(t)
	_, err := f.create("a", viewOf(t, commands...))
	require.NoError(t, err)
	list, err := f.List(t.Context(), f.location)
	require.NoError(t, err)
	assert.Len(t, list.Backups, 1)
}

func TestBackupCapturesAllTablesAtOnePointInTime(t *testing.T) {
	first := viewOf(t, set("/a/k", "old"), set("/b/k", "old"))
	current := first
	viewThenWrite := func(context.Context) (*kernel.View, error) {
		v := current
		current = viewOf(t, set("/a/k", "new"), set("/b/k", "new"))
		return v, nil
	}
	f := newFixture(t)
	_, err := f.Create(t.Context(), "", Request{BackupID: "n", Location: f.location}, viewThenWrite)
	require.NoError(t, err)
	nodes, err := f.read("n")
	require.NoError(t, err)
	assert.ElementsMatch(t, allNodes(first), nodes)
}
