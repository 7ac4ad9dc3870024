package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The data directory has raft/ with the identity, the log and the snapshots of the member,
// tmp/, which may be deleted, and LOCK with the pid of the process that uses it. Without raft/
// the member is new. left-*/ have data from before this server left a cluster. keystore/
// has the key of the stored secrets; see package keystore.
const (
	raftDir     = "raft"
	tmpDir      = "tmp"
	keystoreDir = "keystore"
	// TLSDir has the certificate that a node has made for itself.
	TLSDir = "tls"
	logDir = "log" // in raft/, used by the replica
	idFile = "id"  // in raft/
	// acceptorFile is in raft/ while a server with --bootstrap-expect has no log.
	acceptorFile = "bootstrap"
	// ownerFile is in raft/, too: whoever can write there could as well replace the log.
	ownerFile = "owner"
	lockFile  = "LOCK"
)

// OwnerFile returns the file in which somebody who has lost the password of root proves that he may write the data
// directory dir. See package credentials.
func OwnerFile(dir string) string { return filepath.Join(dir, raftDir, ownerFile) }

// diskOp runs each operation of this package that changes or syncs a file or directory. op and
// path describe the operation. A build with fault injection replaces it (faults.go).
var diskOp = func(op, path string, do func() error) error { return do() }

// checkEntries returns an error if a directory cannot be read, or if it looks like a mistaken --data-dir: it has other
// files, and no node has used it yet. Once a node has used it, other files are harmless.
func checkEntries(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data directory: %s: %w; set --data-dir to a directory that is readable and writable by this user", dir, err)
	}
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
	}
	if HasMember(dir) || has(lockFile) && (has(raftDir) || has(tmpDir)) {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, "member", "snap")); err == nil {
		return fmt.Errorf("data directory: %s: %w: it contains etcd data, which holdfast cannot read; set --data-dir to a new directory, and copy the keys with a client", dir, ErrNotDataDirectory)
	}
	ours := []string{raftDir, unfinishedFile, tmpDir, lockFile, keystoreDir, TLSDir}
	for _, e := range entries {
		if !slices.Contains(ours, e.Name()) && !strings.HasPrefix(e.Name(), leftPrefix) && !isIncidental(e) {
			return fmt.Errorf("data directory: %s: %w: it contains %q; set --data-dir to an empty directory or an existing holdfast data directory", dir, ErrNotDataDirectory, e.Name())
		}
	}
	return nil
}

// isIncidental reports whether an entry is one that file systems, mounts and start scripts put into an empty directory.
func isIncidental(e fs.DirEntry) bool {
	name := e.Name()
	return strings.HasPrefix(name, ".") || slices.Contains([]string{"lost+found", "System Volume Information", "@eaDir"}, name) ||
		!e.IsDir() && slices.Contains([]string{".out", ".log", ".pid", ".yaml", ".yml", ".snap"}, filepath.Ext(name))
}

// prepareDataDir creates the data directory, or checks that it is a data directory of holdfast.
func prepareDataDir(dir string) error {
	if err := checkEntries(dir); err != nil {
		return err
	}
	if err := checkLinks(dir); err != nil {
		return err
	}
	for _, d := range []string{dir, filepath.Join(dir, raftDir), filepath.Join(dir, tmpDir)} {
		if err := makeDir(d); err != nil {
			return fmt.Errorf("data directory: %w; set --data-dir to a directory that is writable by this user", err)
		}
	}
	return nil
}

// makeDir creates a directory and its missing parents and syncs each parent. Otherwise a power
// failure could lose the directory with all synced files in it.
//
// The parent is synced even if the directory exists, because the process that created it may
// have been killed before the sync. If this user may not open the parent, another user created
// the directory and the sync is skipped.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		if err := syncDir(filepath.Dir(dir)); !errors.Is(err, fs.ErrPermission) {
			return err
		}
		return nil
	}
	if parent := filepath.Dir(dir); parent != dir {
		if _, err := os.Stat(parent); errors.Is(err, fs.ErrNotExist) {
			if err := makeDir(parent); err != nil {
				return err
			}
		}
	}
	if err := diskOp("mkdir", dir, func() error { return os.Mkdir(dir, 0o700) }); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(filepath.Dir(dir))
}

// replaceFile writes a file atomically and durably.
func replaceFile(path string, b []byte) error {
	err := writeSynced(path+".tmp", b)
	if err == nil {
		err = diskOp("rename", path, func() error { return os.Rename(path+".tmp", path) })
	}
	if err == nil {
		err = syncDir(filepath.Dir(path))
	}
	return err
}

func writeSynced(path string, b []byte) error {
	f, err := create(path, os.O_TRUNC|os.O_WRONLY)
	if err != nil {
		return err
	}
	if err = writeAt(f, b); err == nil {
		err = diskOp("sync", path, f.Sync)
	}
	return errors.Join(err, f.Close())
}

func create(path string, flag int) (f *os.File, err error) {
	err = diskOp("create", path, func() (err error) {
		f, err = os.OpenFile(path, os.O_CREATE|flag, 0o600)
		return err
	})
	return f, err
}

// writeAt writes b at the beginning of a file.
func writeAt(f *os.File, b []byte) error {
	return diskOp("write", f.Name(), func() error {
		_, err := f.WriteAt(b, 0)
		return err
	})
}

func syncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	if err := errors.Join(diskOp("syncdir", path, d.Sync), d.Close()); err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return nil
}
