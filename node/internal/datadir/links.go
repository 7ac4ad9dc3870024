package datadir

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/wal/durable"
)

// An idle server can be configured to store parts of its data directory elsewhere. Each such part is replaced by a link:
// a regular file that contains the path, because not all tools and file systems preserve symbolic links. A symbolic link
// that the operator has created is treated the same way.

// linkPrefix precedes the absolute path in a link.
const linkPrefix = "Holdfast keeps this directory at: "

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
	err := tryCreateFile(path)
	if err == nil {
		return nil
	}
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err // do not repeat the path in the message
	}
	return &PathError{Path: path, Reason: fmt.Sprintf("%v; create the directory and make it writable by the agent", err)}
}

// tryCreateFile creates and removes a temporary file in dir.
func tryCreateFile(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return errors.New("is not a directory")
	}
	f, err := os.CreateTemp(dir, ".holdfast-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// CheckPaths validates the arguments of [Dir.UsePaths] without changing anything.
func (d *Dir) CheckPaths(persistent, ephemeral string) error {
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
	target := MemberPath(persistent)
	switch {
	case isSameDir(RaftPath(d.path), target):
		return nil // any old data is set aside or replaced as usual
	case HasMember(persistent):
		return &PathError{
			Path:   target,
			Reason: "already contains a member's data; specify another directory, or use recover_cluster to keep the data",
		}
	case !isEmpty(target):
		return &PathError{Path: target, Reason: "is not empty; specify another directory"}
	case holdsRaftData(filepath.Join(persistent, raftDir)):
		return &PathError{Path: filepath.Join(persistent, raftDir), Reason: "is not empty; specify another directory"}
	}
	return d.CheckNoData()
}

// CheckNoData returns an error if this server's member/ directory cannot be replaced because it contains data.
func (d *Dir) CheckNoData() error {
	if own := RaftPath(d.path); !isEmpty(own) {
		return &PathError{
			Path:   own,
			Reason: "contains data from this server's former cluster; move the data elsewhere, or omit the path",
		}
	}
	return nil
}

// UsePaths moves an idle server's log and snapshots to persistent, and its temporary files to ephemeral. Empty paths
// are ignored.
func (d *Dir) UsePaths(persistent, ephemeral string) error {
	if err := d.CheckPaths(persistent, ephemeral); err != nil {
		return err
	}
	if persistent != "" && !isSameDir(RaftPath(d.path), MemberPath(persistent)) {
		if err := d.moveMemberDir(persistent); err != nil {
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
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(own)) // never fails
	name := fmt.Sprintf("holdfast-%08x", hash.Sum32())
	temp := filepath.Join(ephemeral, name)
	if err := d.link(tmpDir, temp); err != nil {
		return err
	}
	d.temp = temp
	return nil
}

// moveMemberDir locks the directory persistent, and makes the empty member/ a link to a subdirectory of it.
func (d *Dir) moveMemberDir(persistent string) error {
	diskLock, err := lock(persistent)
	if err != nil {
		return &PathError{Path: persistent, Reason: err.Error()}
	}
	if err = writeRaftMarker(persistent, ""); err == nil { // recover_cluster accepts the path of raft/
		err = d.link(memberDir, MemberPath(persistent))
	}
	if err != nil {
		return errors.Join(err, diskLock.Close())
	}
	return d.replaceDiskLock(diskLock)
}

// link replaces the named subdirectory with a link to target. member/ must be empty.
func (d *Dir) link(name, target string) error {
	link := filepath.Join(d.path, name)
	if current, err := readLink(link); err == nil && current == target { // an unreadable link is replaced
		return nil
	}
	remove := os.Remove
	if name == tmpDir {
		remove = os.RemoveAll // unlike member/, it holds nothing that must be kept
	}

	err := durable.MkdirAll(target)
	if err == nil {
		err = durable.Do("remove", link, func() error { return remove(link) })
	}
	if errors.Is(err, fs.ErrNotExist) { // already moved or removed
		err = nil
	}
	if err == nil {
		err = writeLink(link, target)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

// Paths returns the directories that hold this node's log and snapshots, and its temporary files.
func (d *Dir) Paths() (persistent, ephemeral string) {
	parentOf := func(name string) string {
		target := linkTarget(filepath.Join(d.path, name))
		path, err := filepath.Abs(target)
		if err != nil {
			return d.path
		}
		return filepath.Dir(path)
	}
	return parentOf(memberDir), parentOf(tmpDir)
}

// writeLink durably creates or replaces a link to target.
func writeLink(path, target string) error {
	target, err := filepath.Abs(target)
	if err != nil {
		return err
	}
	return durable.ReplaceFile(path, []byte(linkPrefix+target+"\n"))
}

// readLink returns the target of a link, or path itself if it is missing or is not a link. With an error, it returns a
// path that cannot be mistaken for an empty directory; see [linkTarget].
func readLink(path string) (string, error) {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return path, nil
	case err != nil:
		// Unless it is a link's file, path leads to the right directory, and operations on it report their own errors.
		if target, readErr := readLinkFile(path); readErr == nil {
			return target, nil
		}
		return path, err
	case info.Mode().IsRegular():
		return readLinkFile(path)
	case info.Mode()&fs.ModeSymlink == 0:
		return path, nil
	}

	target, err := os.Readlink(path)
	if err != nil {
		return path, err
	}
	if filepath.IsAbs(target) {
		return filepath.Clean(target), nil
	}
	parent, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return path, err
	}
	return filepath.Join(parent, target), nil
}

// readLinkFile is readLink for a regular file.
func readLinkFile(path string) (string, error) {
	content, err := os.ReadFile(path)
	target, isLink := strings.CutPrefix(string(content), linkPrefix)
	if err == nil && isLink && filepath.IsAbs(target) {
		return filepath.Clean(strings.TrimSuffix(target, "\n")), nil
	}
	cause := errors.New("the file is not a valid link")
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		cause = failed.Err
	}
	return filepath.Join(path, "unreadable link ("+cause.Error()+")"), &fs.PathError{Op: "read link", Path: path, Err: cause}
}

// errUnreadableLink adds advice to an error from readLink.
func errUnreadableLink(err error) error {
	return fmt.Errorf("data directory: %w; check the disk, and that this user can read the path, or restore it from a copy", err)
}

// linkTarget is readLink for callers that only build a path. If a link's file is unreadable, the result is below that
// file and includes the cause, so every operation on it fails with an error that shows the cause.
func linkTarget(path string) string {
	target, _ := readLink(path)
	return target
}

// checkMemberLink returns an error if member/ is an unreadable or dangling link, which would make the server look new.
func checkMemberLink(dir string) error {
	link := MemberPath(dir)
	target, err := readLink(link)
	if err != nil {
		return errUnreadableLink(err)
	}
	_, err = os.Stat(target)
	dangling := target != link && err != nil
	if dangling && !wasSetAside(dir, target) {
		return fmt.Errorf("data directory: %s links to %s: %w; mount the disk, or restore the directory; to start without its data, replace the link with an empty directory",
			link, target, err)
	}
	return nil
}

// createSubdirs creates member/ and the directory for temporary files, or the targets of their links.
func (d *Dir) createSubdirs() error {
	for _, name := range []string{memberDir, tmpDir} {
		path, err := readLink(filepath.Join(d.path, name))
		if err != nil {
			return errUnreadableLink(err)
		}
		if name == tmpDir {
			d.temp = path
		}
		err = durable.MkdirAll(path)
		if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("data directory: %w; create the directory and make this user its owner", err)
		}
		if err != nil {
			return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
		}
	}
	return nil
}

// wasSetAside reports whether a former member's data is next to target, where [SetAside] would have moved it.
func wasSetAside(dir, target string) bool {
	former, _ := FormerDirs(dir) // on error, the caller reports a dangling link
	return slices.ContainsFunc(former, func(path string) bool {
		moved := RaftPath(path)
		return strings.HasPrefix(moved, target+"-") && !isEmpty(moved)
	})
}

// Adopt links the data of the stopped member in from into this directory, and takes over the lock of from. On failure,
// that lock is released.
func (d *Dir) Adopt(from *Dir) error {
	dir, err := filepath.Abs(from.path)
	if err == nil {
		err = d.copyKey(dir)
	}
	if err == nil {
		err = d.link(memberDir, RaftPath(dir))
	}
	if err != nil {
		return errors.Join(err, from.Close())
	}
	return d.replaceDiskLock(from)
}

// replaceDiskLock stores the lock for the new location of member/, and releases the previous lock.
func (d *Dir) replaceDiskLock(lock io.Closer) error {
	old := d.disk
	d.disk = lock
	if old == nil {
		return nil
	}
	return old.Close()
}

// copyKey copies the key for the stored secrets of the adopted member in dir, unless this server has its own.
func (d *Dir) copyKey(dir string) error {
	own := filepath.Join(d.path, keyFile)
	adopted := filepath.Join(dir, keyFile)
	if !isMissing(own) || isMissing(adopted) {
		return nil
	}
	key, err := os.ReadFile(adopted)
	if err != nil {
		return fmt.Errorf("key file: %w; make the file readable by this user", err)
	}
	if err = durable.MkdirAll(filepath.Dir(own)); err == nil {
		err = durable.ReplaceFile(own, key)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}
