package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"holdfast/kernel"
	"holdfast/node/replica"
	"holdfast/wal/durable"
)

// ErrHasData is returned by [Restore] for a data directory that a node has already used.
var ErrHasData = errors.New("the directory already contains data")

// Restore creates a single-member cluster from state in the data directory dir. The cluster gets new IDs and keeps all
// data except the member list. The store index continues from [kernel.SuccessorIndex]. Restore modifies state.
//
// Rather than overwrite data, Restore returns an error that wraps ErrHasData, ErrInUse or ErrNotDataDirectory. If it is
// interrupted, it leaves no member in dir and is safe to retry.
func Restore(dir string, state *kernel.State) (err error) {
	locked, err := prepare(Config{DataDir: dir})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, locked.Close()) }()
	target := filepath.Join(dir, raftDir)
	if info, err := os.Lstat(target); err != nil || !info.IsDir() || !isEmpty(target) {
		return errors.Join(err, fmt.Errorf(
			"%s: %w; nothing was changed; specify a new or empty directory with --data-dir",
			dir, ErrHasData))
	}
	// Build the member in tmp/, then move it into place with an atomic rename.
	scratch := filepath.Join(dir, tmpDir, "restore")
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if err = os.RemoveAll(scratch); err == nil {
		err = writeMember(scratch, state)
	}
	if err == nil {
		err = os.Remove(target) // os.Rename does not replace an empty directory
	}
	if err == nil {
		err = durable.Rename(filepath.Join(scratch, raftDir), target)
	}
	if err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("%s: %w; check that the disk is writable and has free space, then try again", dir, err)
	}
	return nil
}

// writeMember writes the raft/ directory of a new single-member cluster into dir.
func writeMember(dir string, state *kernel.State) error {
	if err := durable.MkdirAll(filepath.Join(dir, raftDir)); err != nil {
		return err
	}
	stopped, err := replica.CreateStopped(filepath.Join(dir, raftDir), state)
	if err != nil {
		return err
	}
	id := NewMemberID()
	r := &Recovery{
		Member: kernel.Member{ID: id, PeerURLs: []string{peerURLOf(placeholderAddr)}},
		dir:    dir, target: dir, member: stopped, self: replica.Server{ID: id, Addr: placeholderAddr},
		id: memberIdentity{Member: id, Cluster: clusterID([]uint64{id}), LogCreated: true},
	}
	return errors.Join(r.Run(), stopped.Close())
}
