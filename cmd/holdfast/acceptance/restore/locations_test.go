//go:build gate

package restore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/node/backup"
)

// backupLocation is a backup location.
type backupLocation interface {
	// String and from describe the location in log messages.
	String() string
	from() string
	location() string
	files() ([]string, error)
	read(name string) ([]byte, error)
}

type directory struct{ path string }

// String implements place.
func (directory) String() string      { return "in a directory" }
func (directory) from() string        { return "from a directory" }
func (d *directory) location() string { return "file://" + d.path }
func (d *directory) read(name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(d.path, name))
}

func (d *directory) files() (names []string, err error) {
	entries, err := os.ReadDir(d.path)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

type bucketPath struct {
	service *s3Service
	path    string
}

// String implements place.
func (bucketPath) String() string              { return "in S3" }
func (bucketPath) from() string                { return "from S3" }
func (b *bucketPath) location() string         { return "s3://" + bucket + "/" + b.path }
func (b *bucketPath) files() ([]string, error) { return b.service.files(b.path + "/") }
func (b *bucketPath) read(name string) ([]byte, error) {
	return b.service.read(b.path + "/" + name)
}

// checkFiles checks that a location contains exactly the files of its backups.
func checkFiles(p backupLocation) error {
	names, err := p.files()
	if err != nil {
		return err
	}
	left := map[string]bool{}
	for _, name := range names {
		left[name] = true
	}
	for _, name := range names {
		if !strings.HasSuffix(name, "-cluster-metadata.json") {
			continue
		}
		needed, err := filesOf(p, name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		for _, file := range append(needed, name) {
			if !left[file] {
				return fmt.Errorf("%s: %w, and %s needs it", file, fs.ErrNotExist, name)
			}
			delete(left, file)
		}
	}
	if len(left) > 0 {
		names = names[:0]
		for name := range left {
			names = append(names, name)
		}
		return fmt.Errorf("%d files are of no backup: %s",
			len(left), strings.Join(slices.Sorted(slices.Values(names)), ", "))
	}
	return nil
}

// filesOf returns the files listed in a manifest.
func filesOf(p backupLocation, manifest string) (names []string, err error) {
	content, err := p.read(manifest)
	if err != nil {
		return nil, err
	}
	var m backup.Manifest
	if err := json.Unmarshal(content, &m); err != nil {
		return nil, err
	}
	for _, t := range m.Tables {
		location, err := url.Parse(t.BackupLocation)
		if err != nil {
			return nil, err
		}
		names = append(names, path.Base(location.Path))
		if len(t.Shards) == 0 {
			return nil, errors.New("a table without shards")
		}
		for _, s := range t.Shards {
			names = append(names, s.File)
		}
	}
	return names, nil
}
