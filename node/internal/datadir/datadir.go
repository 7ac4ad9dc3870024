package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"holdfast/internal/logs"
	"holdfast/wal/durable"
)

// Entries of the data directory. member/ holds the member's identity, log and snapshots, and is empty on a new member.
// LOCK contains the PID of the owning process. left-*/ hold data from former clusters. keystore/ holds the key for stored
// secrets; see package keystore. Other programs may keep files in the directory too.
const (
	memberDir = "member"
	// markerFile is in member/. etcd needs a directory with this name, so it does not start.
	markerFile = "snap"
	// These let an operator discard the member by removing raft/; see markers.go.
	raftDir        = "raft"
	raftMarkerFile = "current-member" // in raft/
	lastMemberFile = "last-member"
	removedDir     = memberDir + ".removed"
	// stagingSuffix follows the name of member/ in the name of the temporary directory of [Dir.Install].
	stagingSuffix = ".restoring"

	keyFile = "keystore/key"
	// The contents of tmpDir and TLSDir get deleted, so their names must not be those of another program's directories.
	tmpDir = "holdfast-tmp"
	// TLSDir holds the certificate that a node has generated for itself.
	TLSDir = "holdfast-tls"
	logDir = "log" // in member/, used by the replica
	idFile = "id"  // in member/
	// bootstrapFile exists in member/ while a server with --bootstrap-expect has no log.
	bootstrapFile = "bootstrap"
	// copyFile is in member/ once a start has found the original of this data, and holds the original's peer address. It is not
	// a field of member/id, so that an operator can remove it.
	copyFile = "copy-of"
	// ownerFile is in member/, because anyone who can write to that directory could also replace the log.
	ownerFile = "owner"
	lockFile  = "LOCK"
	// unfinishedFile describes the pending setup of a cluster that this server created.
	unfinishedFile = "unfinished"
	// addressesFile holds the last known IP addresses of the other members' host names. It may be deleted.
	addressesFile = "peer-addresses"
)

// Errors about a data directory, which are returned wrapped with advice for the operator.
var (
	// ErrNotDataDirectory means that the data directory contains the data of another member or program.
	ErrNotDataDirectory = errors.New("not a holdfast data directory")
	// ErrInUse means that another process has locked the data directory.
	ErrInUse = errors.New("in use")
	// ErrDamaged means that member/id is unreadable, or that either member/id or the log is missing.
	ErrDamaged = errors.New("damaged")
	// ErrHasData is returned by [Dir.CheckUnused] for a data directory that a node has already used.
	ErrHasData = errors.New("the directory already contains data")

	errAmbiguous = errors.New("cannot determine which data to use")
)

// Dir is a data directory and the locks on it. Methods that acquire or release a lock must not be called concurrently.
type Dir struct {
	path string
	temp string    // the result of TempPath, once that directory has been created
	lock io.Closer // on the directory itself; nil if it is not locked
	disk io.Closer // on the parent of the target of member/; nil unless member/ is a link
}

// New returns the data directory at path. It does not access the file system.
func New(path string) *Dir { return &Dir{path: path} }

// Path returns the path that was passed to [New].
func (d *Dir) Path() string { return d.path }

// TempPath returns the directory for temporary files.
func (d *Dir) TempPath() string {
	if d.temp != "" {
		return d.temp
	}
	return linkTarget(filepath.Join(d.path, tmpDir))
}

// Open creates the directory or validates an existing directory, and locks it. It completes an interrupted
// [Dir.Install], and discards the member if raft/ was removed, which it reports to log.
func (d *Dir) Open(log *logs.Logger) error {
	if _, err := planOpen(d.path); err != nil { // before the lock adds a file to a rejected directory
		return err
	}
	if err := durable.MkdirAll(d.path); err != nil {
		return fmt.Errorf("data directory: %w; set --data-dir to a directory that is writable by this user", err)
	}
	var err error
	if d.lock, err = lock(d.path); err != nil {
		return err
	}
	if err := d.prepare(log); err != nil {
		return errors.Join(err, d.Close())
	}
	return d.lockDisk()
}

// prepare brings a locked directory into the state that a member expects.
func (d *Dir) prepare(log *logs.Logger) error {
	plan, err := planOpen(d.path)
	if err != nil {
		return err
	}
	err = d.finishInstall()
	if err == nil && plan.discard {
		err = d.discardMember(log)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	if err := d.createSubdirs(); err != nil {
		return err
	}
	return d.RecordMember()
}

// Lock locks an existing directory. If member/ is a link, it also locks the parent of its target, so that two processes
// cannot share a log.
func (d *Dir) Lock() error {
	var err error
	if d.lock, err = lock(d.path); err != nil {
		return err
	}
	return d.lockDisk()
}

// lockDisk locks the parent of the target of member/, if that is a link. On failure, it releases all locks.
func (d *Dir) lockDisk() error {
	target, err := readLink(MemberPath(d.path))
	if err != nil {
		return errors.Join(errUnreadableLink(err), d.Close())
	}
	parent := filepath.Dir(target)
	if isSameDir(parent, d.path) {
		return nil
	}
	if d.disk, err = lock(parent); err != nil {
		return errors.Join(err, d.Close())
	}
	return nil
}

// Close releases the locks. It does nothing if the directory is not locked.
func (d *Dir) Close() error {
	var err error
	for _, l := range []io.Closer{d.lock, d.disk} {
		if l != nil {
			err = errors.Join(err, l.Close())
		}
	}
	d.lock = nil
	d.disk = nil
	return err
}

// MemberPath returns the path of member/ in dir, which may be a link.
func MemberPath(dir string) string { return filepath.Join(dir, memberDir) }

// RaftPath returns the directory that holds the identity, log and snapshots of the member in dir.
func RaftPath(dir string) string { return linkTarget(MemberPath(dir)) }

// BootstrapPath returns the file in which a server with --bootstrap-expect stores its state until it has a log.
func BootstrapPath(dir string) string { return filepath.Join(RaftPath(dir), bootstrapFile) }

// AddressesPath returns the file in which a member stores the IP addresses of its peers' host names.
func AddressesPath(dir string) string { return filepath.Join(dir, addressesFile) }

// RemoveBootstrapFile durably removes the file at [BootstrapPath], if it exists.
func RemoveBootstrapFile(dir string) error { return removeAll(BootstrapPath(dir)) }

// CopyMarkerPath returns the file that [MarkAsCopy] writes.
func CopyMarkerPath(dir string) string { return filepath.Join(RaftPath(dir), copyFile) }

// MarkAsCopy durably records that dir is a copy of the data of the member at a peer address.
func MarkAsCopy(dir, originalAddr string) error {
	return durable.ReplaceFile(CopyMarkerPath(dir), []byte(originalAddr+"\n"))
}

// CopyOf returns the address that was passed to [MarkAsCopy], or "" if dir is not marked.
func CopyOf(dir string) (string, error) {
	content, err := os.ReadFile(CopyMarkerPath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(content)), err
}

// RemoveCopyMarker durably removes the file at [CopyMarkerPath], if it exists.
func RemoveCopyMarker(dir string) error { return removeAll(CopyMarkerPath(dir)) }

// OwnerFile returns the path of the owner file in dir. An operator who has lost the root password writes this file to
// prove access to the data directory. See package node/auth.
func OwnerFile(dir string) string { return filepath.Join(RaftPath(dir), ownerFile) }

// Check runs the startup checks on a data directory without modifying it. inUse reports whether a running node
// has locked the directory, which is not an error.
func Check(dir string) (inUse bool, err error) {
	if _, err := Inspect(dir); err != nil {
		return false, err
	}
	existing := nearestExistingDir(dir) // startup creates the missing directories in it
	if err := checkWritable(existing); err != nil {
		return false, fmt.Errorf("data directory: %s: %w; set --data-dir to a directory that is writable by this user",
			existing, err)
	}
	return isLocked(dir), nil
}

// nearestExistingDir returns dir if it exists, and otherwise its closest ancestor that does.
func nearestExistingDir(dir string) string {
	dir = filepath.Clean(dir)
	for {
		_, err := os.Stat(dir)
		parent := filepath.Dir(dir)
		if !errors.Is(err, fs.ErrNotExist) || dir == parent {
			return dir
		}
		dir = parent
	}
}

// Unfinished returns the value saved by [Dir.SetUnfinished], or "".
func (d *Dir) Unfinished() string {
	text, err := os.ReadFile(filepath.Join(d.path, unfinishedFile))
	if err != nil {
		return ""
	}
	return string(text)
}

// SetUnfinished persists a description of the pending setup of a new cluster. An empty string marks the setup as
// complete.
func (d *Dir) SetUnfinished(description string) error {
	path := filepath.Join(d.path, unfinishedFile)
	var err error
	if description == "" {
		err = os.Remove(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	} else {
		err = durable.WriteFile(path, []byte(description))
	}

	if err == nil {
		err = durable.SyncDir(d.path)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// isEmpty reports whether dir is empty or does not exist.
func isEmpty(dir string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	return len(entries) == 0
}

// isMissing reports whether path is known not to exist. A dangling link is not missing.
func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// isSameDir reports whether two paths lead to the same existing directory.
func isSameDir(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// removeAll durably removes a file or directory, if it exists.
func removeAll(path string) error {
	if isMissing(path) {
		return nil
	}
	if err := durable.RemoveAll(path); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}
