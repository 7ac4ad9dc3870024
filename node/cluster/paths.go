package cluster

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"holdfast/wal/durable"
)

// An idle server can be told to keep parts of its data directory elsewhere. These become symbolic links. So they
// stay where they are after a restart, and all tools find them.

// DataDir manages the layout of an agent's data directory.
type DataDir struct {
	path string
	// An idle server holds the locks of the directory and, if raft/ is elsewhere, of its parent. They pass to its member.
	lock, disk io.Closer
}

// PathError says why a directory cannot be used.
type PathError struct{ Path, Reason string }

// Error implements error.
func (e *PathError) Error() string { return e.Path + ": " + e.Reason }

// checkDir returns a PathError unless path is a directory in which this process may write. It must exist: a missing
// one may be a disk that is not mounted.
func checkDir(path string) error {
	if !filepath.IsAbs(path) {
		return &PathError{path, "is not an absolute path; specify a path that starts with /"}
	}
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		err = errors.New("is not a directory")
	}
	if err == nil {
		var probe *os.File
		if probe, err = os.CreateTemp(path, ".holdfast-"); err == nil {
			err = errors.Join(probe.Close(), os.Remove(probe.Name()))
		}
	}
	if err == nil {
		return nil
	}
	if cause := (*fs.PathError)(nil); errors.As(err, &cause) {
		err = cause.Err
	}
	return &PathError{path, fmt.Sprintf("%v; create the directory and make it writable by the agent", err)}
}

// CheckPaths returns the error that Enter would return because of the paths of an Entry, and changes nothing.
func (d *DataDir) CheckPaths(persistent, ephemeral string) error {
	for _, path := range []string{persistent, ephemeral} {
		if path == "" {
			continue
		}
		if err := checkDir(path); err != nil {
			return err
		}
	}
	if persistent == "" {
		return nil
	}
	target := filepath.Join(persistent, raftDir)
	switch {
	case d.isRaftDir(target):
		return nil // old data in it is set aside, or replaced, as always
	case HasMember(persistent):
		return &PathError{target, "already contains a member's data; specify another directory, or use recover_cluster to keep the data"}
	case !isUnused(target):
		return &PathError{target, "is not empty; specify another directory"}
	}
	return d.checkOwnRaftDir()
}

// checkOwnRaftDir returns an error if another raft/ cannot take the place of this server's own.
func (d *DataDir) checkOwnRaftDir() error {
	if own := filepath.Join(d.path, raftDir); !isEmpty(own) {
		return &PathError{own, "contains data from this server's former cluster; move the data elsewhere, or omit the path"}
	}
	return nil
}

// isEmpty reports whether there is nothing in a directory, or no directory.
func isEmpty(dir string) bool {
	entries, err := os.ReadDir(dir)
	return len(entries) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist))
}

// isUnused is isEmpty, but allows for entries such as lost+found.
func isUnused(dir string) bool {
	entries, err := os.ReadDir(dir)
	return len(slices.DeleteFunc(entries, isIncidental)) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist))
}

// usePaths makes an idle server keep its log and snapshots in the directory persistent, and what may be deleted in
// ephemeral. "" changes nothing.
func (d *DataDir) usePaths(persistent, ephemeral string) error {
	if err := d.CheckPaths(persistent, ephemeral); err != nil {
		return err
	}
	if persistent != "" && !d.isRaftDir(filepath.Join(persistent, raftDir)) {
		locked, err := lock(persistent)
		if err != nil {
			return &PathError{persistent, err.Error()}
		}
		if err := d.link(raftDir, filepath.Join(persistent, raftDir)); err != nil {
			return errors.Join(err, locked.Close())
		}
		if err := d.replaceDiskLock(locked); err != nil {
			return err
		}
	}
	if ephemeral == "" {
		return nil
	}
	// Several servers of a machine may get the same directory.
	own, err := filepath.Abs(d.path)
	if err != nil {
		return err
	}
	name := fnv.New32a()
	_, _ = name.Write([]byte(own)) // never fails
	return d.link(tmpDir, filepath.Join(ephemeral, fmt.Sprintf("holdfast-%08x", name.Sum32())))
}

// isRaftDir reports whether a directory is raft/ of this server already.
func (d *DataDir) isRaftDir(path string) bool {
	own, err := os.Stat(filepath.Join(d.path, raftDir))
	if err != nil {
		return false
	}
	other, err := os.Stat(path)
	return err == nil && os.SameFile(own, other)
}

// link puts a link to the directory target in the place of one of the data directory. raft/ must be empty.
func (d *DataDir) link(name, target string) error {
	link := filepath.Join(d.path, name)
	if linkTarget(link) == target {
		return nil
	}
	remove := os.Remove
	if name == tmpDir {
		remove = os.RemoveAll
	}
	err := durable.MkdirAll(target)
	if err == nil {
		err = durable.Do("remove", link, func() error { return remove(link) })
	}
	if errors.Is(err, fs.ErrNotExist) { // somebody has moved it away
		err = nil
	}
	if err == nil {
		err = durable.Do("symlink", link, func() error { return os.Symlink(target, link) })
	}
	if err == nil {
		err = durable.SyncDir(d.path)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

// Paths returns the directories in which this node keeps its log and snapshots, and what may be deleted.
func (d *DataDir) Paths() (persistent, ephemeral string) {
	place := func(name string) string {
		path, err := filepath.Abs(linkTarget(filepath.Join(d.path, name)))
		if err != nil {
			return d.path
		}
		return filepath.Dir(path)
	}
	return place(raftDir), place(tmpDir)
}

// linkTarget returns where a symbolic link leads, and anything else as it is.
func linkTarget(path string) string {
	if to, err := os.Readlink(path); err == nil {
		return to
	}
	return path
}

// checkLinks returns an error if raft/ is a link that leads nowhere. Without it the server would look new. It makes what a
// crash has left out, and tmp/.
func checkLinks(dir string) error {
	link := filepath.Join(dir, raftDir)
	to := linkTarget(link)
	_, err := os.Stat(to)
	moved, _ := filepath.Glob(to + "[.-]*") // see setAside; the pattern is valid
	if to != link && err != nil && len(moved) == 0 {
		return fmt.Errorf("data directory: %s links to %s: %w; mount the disk, or restore the directory", link, to, err)
	}
	for _, path := range []string{to, linkTarget(filepath.Join(dir, tmpDir))} {
		if err := durable.MkdirAll(path); errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("data directory: %w; create the directory and make this user its owner", err)
		} else if err != nil {
			return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
		}
	}
	return nil
}

// lockData locks a data directory, and the directory of its raft/ if that is elsewhere: no two processes may use one log.
func lockData(dir string) (locks, error) {
	own, err := lock(dir)
	if err != nil {
		return nil, err
	}
	link := filepath.Join(dir, raftDir)
	to := linkTarget(link)
	if to == link {
		return locks{own}, nil
	}
	disk, err := lock(filepath.Dir(to))
	if err != nil {
		return nil, errors.Join(err, own.Close())
	}
	return locks{own, disk}, nil
}

// locks are freed together. Some may be nil.
type locks []io.Closer

// Close implements io.Closer.
func (l locks) Close() error { return closeLocks(l...) }

func closeLocks(list ...io.Closer) (err error) {
	for _, one := range list {
		if one != nil {
			err = errors.Join(err, one.Close())
		}
	}
	return err
}

// adopt makes the data of a stopped member that of this server. The lock on it stays.
func (d *DataDir) adopt(r *Recovery) error {
	dir, err := filepath.Abs(r.target)
	if err == nil {
		err = d.checkOwnRaftDir()
	}
	if err == nil && !r.alone {
		err = r.Run()
	}
	err = errors.Join(err, r.member.Close())
	if err == nil {
		err = d.linkKeys(filepath.Join(dir, keystoreDir))
	}
	if err == nil {
		err = d.link(raftDir, linkTarget(filepath.Join(dir, raftDir)))
	}
	if err != nil {
		return errors.Join(err, r.lock.Close())
	}
	return d.replaceDiskLock(r.lock)
}

// replaceDiskLock keeps the lock of the directory in which raft/ is now, and frees that of the last one.
func (d *DataDir) replaceDiskLock(lock io.Closer) error {
	old := d.disk
	d.disk = lock
	return closeLocks(old)
}

// linkKeys lets this server use the key of the secrets that is beside the log of another one, unless it has its own.
func (d *DataDir) linkKeys(dir string) error {
	ours := filepath.Join(d.path, keystoreDir)
	if _, err := os.Lstat(ours); !errors.Is(err, fs.ErrNotExist) || isEmpty(dir) {
		return nil
	}
	if err := os.Symlink(dir, ours); err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

// unfinishedFile says what a cluster lacks that this server has made.
const unfinishedFile = "unfinished"

// Unfinished returns what [DataDir.SetUnfinished] has noted, also after a restart, or "".
func (d *DataDir) Unfinished() string {
	text, err := os.ReadFile(filepath.Join(d.path, unfinishedFile))
	if err != nil {
		return ""
	}
	return string(text)
}

// SetUnfinished notes what the cluster still lacks that this server has made, or with "" that it is complete.
func (d *DataDir) SetUnfinished(what string) error {
	path := filepath.Join(d.path, unfinishedFile)
	var err error
	if what == "" {
		err = os.Remove(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	} else {
		err = durable.WriteFile(path, []byte(what))
	}
	if err == nil {
		err = durable.SyncDir(d.path)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}
