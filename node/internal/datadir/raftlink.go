package datadir

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"holdfast/internal/logs"
	"holdfast/wal/durable"
)

// To discard a member's data, etcd's users remove member/, and Consul's users remove raft/. The data is in member/, because
// etcd's users also move that directory to keep it, and raft is a link to it.
//
// The link is missing both after it was removed and after member/ was moved into a new data directory, or copied by a tool
// that skips links. To distinguish these, each member has a unique marker file, and the data directory records the
// content and the inode of the marker of the member that it has linked to.

// markerText is the content of a marker, followed by random text.
const markerText = "This directory holds the data of a Holdfast member. This file keeps etcd from starting on it.\n" +
	"There is no database file to copy. To back up the data, run \"etcdctl snapshot save\".\n"

// writeMarker creates the marker of the member in dir, unless it exists.
func writeMarker(dir string) error {
	path := filepath.Join(dir, memberDir, markerFile)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.ReplaceFile(path, []byte(markerText+rand.Text()+"\n"))
}

// readMarker returns the marker of the member in dir, or nil, and reports whether dir has linked to that member.
func readMarker(dir string) (marker []byte, linked bool) {
	path := filepath.Join(dir, memberDir, markerFile)
	var stat syscall.Stat_t
	marker, err := os.ReadFile(path)
	if err != nil || syscall.Stat(path, &stat) != nil {
		return nil, false
	}
	marker = fmt.Appendln(marker, stat.Ino)
	last, err := os.ReadFile(filepath.Join(dir, lastMarkerFile))
	return marker, err == nil && bytes.Equal(marker, last)
}

// HadMember reports whether a member has ever been in dir, even if member/ was removed since.
func HadMember(dir string) bool { return exists(filepath.Join(dir, lastMarkerFile)) }

func hasRaftLink(dir string) bool { return linkTarget(filepath.Join(dir, raftLink)) == memberDir }

// checkRaftLink returns an error if something other than an empty directory has replaced the link.
func checkRaftLink(dir string) error {
	path := filepath.Join(dir, raftLink)
	if hasRaftLink(dir) || linkTarget(path) == path && isEmpty(path) {
		return nil
	}
	return fmt.Errorf("data directory: %s: %w: it must be a link to member/; if it holds the data that you need, move it to %s; otherwise, replace it with the link: ln -s member %s",
		path, ErrDamaged, RaftPath(dir), path)
}

// raftLinkRemoved reports whether an operator has removed the link to the member in dir.
func raftLinkRemoved(dir string) bool {
	_, linked := readMarker(dir)
	return linked && !hasRaftLink(dir)
}

// discardUnlinked sets member/ aside if its link was removed. The data is not deleted, because the operator may have
// moved the link in order to keep it.
func (d *Dir) discardUnlinked(log *logs.Logger) error {
	if !raftLinkRemoved(d.path) {
		return nil
	}
	removed := filepath.Join(d.path, removedDir)
	for suffix := 2; exists(removed); suffix++ {
		removed = filepath.Join(d.path, fmt.Sprint(removedDir, "-", suffix))
	}
	if err := durable.Rename(RaftPath(d.path), removed); err != nil {
		return err
	}
	log.Warnf("data directory: raft/ was removed, so this node starts without its data, which is now in %s; delete it when it is no longer needed",
		removed)
	return durable.SyncDir(d.path)
}

// LinkMember creates the link raft, so that its removal discards the member that is now in the directory. Call it
// whenever that member has changed.
func (d *Dir) LinkMember() error {
	err := createRaftLink(d.path)
	if marker, linked := readMarker(d.path); err == nil && marker != nil && !linked {
		err = durable.ReplaceFile(filepath.Join(d.path, lastMarkerFile), marker)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

// createRaftLink durably creates the link in dir, unless it exists.
func createRaftLink(dir string) error {
	if !hasRaftLink(dir) {
		path := filepath.Join(dir, raftLink)
		if err := durable.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // an empty directory
			return err
		}
		if err := durable.Do("symlink", path, func() error { return os.Symlink(memberDir, path) }); err != nil {
			return err
		}
	}
	return durable.SyncDir(dir)
}
