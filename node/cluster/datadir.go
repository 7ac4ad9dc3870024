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

// Entries of the data directory. raft/ holds the member's identity, log and snapshots, and is absent on a new member.
// tmp/ may be deleted. LOCK contains the PID of the owning process. left-*/ hold data from former clusters. keystore/
// holds the key for stored secrets; see package keystore.
const (
	raftDir     = "raft"
	tmpDir      = "tmp"
	keystoreDir = "keystore"
	// TLSDir holds the certificate that a node has generated for itself.
	TLSDir = "tls"
	logDir = "log" // in raft/, used by the replica
	idFile = "id"  // in raft/
	// acceptorFile exists in raft/ while a server with --bootstrap-expect has no log.
	acceptorFile = "bootstrap"
	// ownerFile is in raft/, because anyone who can write to that directory could also replace the log.
	ownerFile = "owner"
	lockFile  = "LOCK"
)

// OwnerFile returns the path of the owner file in dir. An operator who has lost the root password writes this file to
// prove access to the data directory. See package node/auth.
func OwnerFile(dir string) string { return filepath.Join(dir, raftDir, ownerFile) }

// checkEntries returns an error if dir is unreadable, or if it contains unrelated files and no node has used it, which
// suggests a wrong --data-dir.
func checkEntries(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf(
			"data directory: %s: %w; set --data-dir to a directory that is readable and writable by this user",
			dir, err)
	}
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
	}
	if HasMember(dir) || has(lockFile) && (has(raftDir) || has(tmpDir)) {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, "member", "snap")); err == nil {
		return fmt.Errorf("data directory: %s: %w: it contains etcd data, which holdfast cannot read; set --data-dir to a new directory, and copy the keys with a client",
			dir, ErrNotDataDirectory)
	}
	ours := []string{raftDir, unfinishedFile, tmpDir, lockFile, keystoreDir, TLSDir}
	for _, e := range entries {
		if !slices.Contains(ours, e.Name()) && !strings.HasPrefix(e.Name(), leftPrefix) && !isIncidental(e) {
			return fmt.Errorf("data directory: %s: %w: it contains %q; set --data-dir to an empty directory or an existing holdfast data directory",
				dir, ErrNotDataDirectory, e.Name())
		}
	}
	return nil
}

// The files that startup scripts keep in a data directory. RKE2 and Bitnami's image of etcd write those with fixed
// names before the first start.
var (
	incidentalNames      = strings.Fields("config name tombstone member_id new_member_envs")
	incidentalExtensions = strings.Fields(".out .log .pid .yaml .yml .conf .env .snap .db .pem .crt .key")
)

// isIncidental reports whether e is a file that file systems or startup scripts commonly create in an otherwise empty
// directory.
func isIncidental(e fs.DirEntry) bool {
	name := e.Name()
	if strings.HasPrefix(name, ".") {
		return true
	}
	if e.IsDir() { // wal is the usual value of etcd's --wal-dir
		return slices.Contains([]string{"lost+found", "System Volume Information", "@eaDir", "wal"}, name)
	}
	return slices.Contains(incidentalNames, name) || slices.Contains(incidentalExtensions, filepath.Ext(name))
}

// prepareDataDir creates the data directory, or validates an existing directory.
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
