package disk

import (
	"fmt"
	"io/fs"
)

// Load returns a disk with a synced copy of a file system. It follows symbolic links to files.
func Load(files fs.FS) (*Disk, error) {
	d := New()
	err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		dir, name, errno := d.parent(path)
		if errno != 0 {
			return fmt.Errorf("%s: %w", path, errno)
		}
		if entry.IsDir() {
			d.link(dir, name, d.newInode(fs.ModeDir|0o755))
			return nil
		}
		switch info, err := fs.Stat(files, path); {
		case err != nil:
			return err
		case !info.Mode().IsRegular():
			return fmt.Errorf("%s is not a regular file", path)
		case info.Size() > d.capacity-d.used:
			return fmt.Errorf("%s does not fit on a disk of %d MiB", path, d.capacity>>20)
		}
		n := d.newInode(0o644)
		n.file.data, err = fs.ReadFile(files, path)
		d.link(dir, name, n)
		d.resized(n, 0)
		return err
	})
	if err != nil {
		return nil, err
	}
	return d.Copy(), nil
}
