package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/wal/durable"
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
		if err := durable.MkdirAll(d); err != nil {
			return fmt.Errorf("data directory: %w; set --data-dir to a directory that is writable by this user", err)
		}
	}
	return nil
}
