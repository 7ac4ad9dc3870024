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

// An idle server can be configured to store parts of its data directory elsewhere. These parts become symbolic links,
// so that the layout survives restarts and works with all tools.

// DataDir manages the layout of an agent's data directory.
type DataDir struct {
	path string
	// lock and disk lock the data directory and, if raft/ is a link, the parent of its target. An idle server holds
	// them until its member starts.
	lock, disk io.Closer
}

// PathError describes why a directory cannot be used.
type PathError struct{ Path, Reason string }

// Error implements error.
func (e *PathError) Error() string { return e.Path + ": " + e.Reason }

// checkDir returns a PathError unless path is a writable directory. A missing directory is not created, because it may
// indicate an unmounted disk.
func checkDir(path string) error {
	if !filepath.IsAbs(path) {
		return &PathError{Path: path, Reason: "is not an absolute path; specify a path that starts with /"}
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
	return &PathError{Path: path, Reason: fmt.Sprintf("%v; create the directory and make it writable by the agent", err)}
}

// CheckPaths validates the paths of an Entry as Enter does, without changing anything.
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
		return nil // any old data is set aside or replaced as usual
	case HasMember(persistent):
		return &PathError{
			Path:   target,
			Reason: "already contains a member's data; specify another directory, or use recover_cluster to keep the data",
		}
	case !isUnused(target):
		return &PathError{Path: target, Reason: "is not empty; specify another directory"}
	}
	return d.checkOwnRaftDir()
}

// checkOwnRaftDir returns an error if this server's raft/ directory cannot be replaced because it contains data.
func (d *DataDir) checkOwnRaftDir() error {
	if own := filepath.Join(d.path, raftDir); !isEmpty(own) {
		return &PathError{
			Path:   own,
			Reason: "contains data from this server's former cluster; move the data elsewhere, or omit the path",
		}
	}
	return nil
}

// isEmpty reports whether dir is empty or does not exist.
func isEmpty(dir string) bool {
	entries, err := os.ReadDir(dir)
	return len(entries) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist))
}

// isUnused is like isEmpty, but ignores entries such as lost+found.
func isUnused(dir string) bool {
	entries, err := os.ReadDir(dir)
	return len(slices.DeleteFunc(entries, isIncidental)) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist))
}

// usePaths moves an idle server's log and snapshots to persistent, and its temporary files to ephemeral. Empty paths
// are ignored.
func (d *DataDir) usePaths(persistent, ephemeral string) error {
	if err := d.CheckPaths(persistent, ephemeral); err != nil {
		return err
	}
	if persistent != "" && !d.isRaftDir(filepath.Join(persistent, raftDir)) {
		locked, err := lock(persistent)
		if err != nil {
			return &PathError{Path: persistent, Reason: err.Error()}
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
	// Several servers on one host may share the directory, so each uses its own subdirectory.
	own, err := filepath.Abs(d.path)
	if err != nil {
		return err
	}
	name := fnv.New32a()
	_, _ = name.Write([]byte(own)) // never fails
	return d.link(tmpDir, filepath.Join(ephemeral, fmt.Sprintf("holdfast-%08x", name.Sum32())))
}

// isRaftDir reports whether path is already this server's raft/ directory.
func (d *DataDir) isRaftDir(path string) bool {
	own, err := os.Stat(filepath.Join(d.path, raftDir))
	if err != nil {
		return false
	}
	other, err := os.Stat(path)
	return err == nil && os.SameFile(own, other)
}

// link replaces the named subdirectory with a symbolic link to target. raft/ must be empty.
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
	if errors.Is(err, fs.ErrNotExist) { // already moved or removed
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

// Paths returns the directories that hold this node's log and snapshots, and its temporary files.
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

// linkTarget returns the target of a symbolic link, or path itself if it is not a link.
func linkTarget(path string) string {
	if to, err := os.Readlink(path); err == nil {
		return to
	}
	return path
}

// checkLinks returns an error if raft/ is a dangling link, which would make the server look new. It re-creates a
// missing tmp/, and a raft/ that an interrupted setAside left missing.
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

// lockData locks a data directory and, if raft/ is a link, the parent of its target, so that two processes cannot share
// a log.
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

// locks is a set of locks that are released together. Elements may be nil.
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

// adopt links a stopped member's data into this data directory, and takes over its lock.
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

// replaceDiskLock stores the lock for the new location of raft/, and releases the previous lock.
func (d *DataDir) replaceDiskLock(lock io.Closer) error {
	old := d.disk
	d.disk = lock
	return closeLocks(old)
}

// linkKeys links to the keystore directory of an adopted member, unless this server has its own.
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

// unfinishedFile describes the pending setup of a cluster that this server created.
const unfinishedFile = "unfinished"

// Unfinished returns the value saved by [DataDir.SetUnfinished], or "".
func (d *DataDir) Unfinished() string {
	text, err := os.ReadFile(filepath.Join(d.path, unfinishedFile))
	if err != nil {
		return ""
	}
	return string(text)
}

// SetUnfinished persists a description of the pending setup of a new cluster. An empty string marks the setup as
// complete.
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
