package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"holdfast/wal/durable"
)

// HasEtcdData reports whether member/ in dir was written by etcd or etcdutl.
func HasEtcdData(dir string) bool {
	for _, name := range []string{"snap", "wal"} {
		if info, err := os.Stat(filepath.Join(RaftPath(dir), name)); err == nil && info.IsDir() {
			return true
		}
	}
	return false
}

// CheckUnused returns an error that wraps ErrHasData if member/ is not empty, and another error if it is unreadable.
func (d *Dir) CheckUnused() error {
	entries, err := os.ReadDir(RaftPath(d.path))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data directory: %w; nothing was changed; check that the directory is readable", err)
	}
	if len(entries) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w; nothing was changed; move %s elsewhere, or specify a new directory with --data-dir",
		d.path, ErrHasData, MemberPath(d.path))
}

// Install replaces member/, and deletes its previous contents. write must create the new member in the temporary data
// directory that it is given. After a crash or an error, [Dir.Open] finds either the previous contents or the complete
// new member.
func (d *Dir) Install(write func(dir string) error) error {
	err := d.stage(write)
	if finishErr := d.finishInstall(); finishErr != nil || err != nil {
		return fmt.Errorf("%s: %w; check that the disk is writable and has free space, then try again",
			d.path, errors.Join(err, finishErr))
	}
	return d.RecordMember()
}

// installPaths returns the actual location of member/, the temporary data directory next to it, and the path in that
// directory to which Install moves the previous contents.
func installPaths(dir string) (target, staging, replaced string) {
	target = RaftPath(dir)
	staging = filepath.Clean(target) + stagingSuffix
	return target, staging, filepath.Join(staging, "replaced")
}

// stage creates the new member, and then moves the previous contents away. That move commits the installation.
func (d *Dir) stage(write func(dir string) error) error {
	target, staging, replaced := installPaths(d.path)
	if err := write(staging); err != nil {
		return err
	}
	if err := durable.Rename(target, replaced); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(staging), durable.SyncDir(filepath.Dir(target)))
}

// stagedMember returns the temporary data directory of an installation that was committed, if its member has yet to be
// moved into place. Otherwise it returns "".
func stagedMember(dir string) (string, error) {
	target, staging, replaced := installPaths(dir)
	if _, err := os.Lstat(target); !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	// The new member is missing if it was moved into place and then removed.
	for _, path := range []string{replaced, MemberPath(staging)} {
		_, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		if err != nil {
			return "", err
		}
	}
	return staging, nil
}

// finishInstall completes an installation that was committed, and deletes the temporary directory.
func (d *Dir) finishInstall() error {
	target, staging, _ := installPaths(d.path)
	if isMissing(staging) {
		return nil
	}
	staged, err := stagedMember(d.path)
	if staged != "" {
		err = durable.Rename(MemberPath(staged), target)
	}
	if err != nil {
		return err
	}
	// Sync even if the member was moved earlier, because that process may have been killed before its own sync.
	if err := durable.SyncDir(filepath.Dir(target)); err != nil {
		return err
	}
	return removeAll(staging)
}
