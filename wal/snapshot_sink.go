package wal

import (
	"bufio"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"holdfast/wal/durable"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

var _ raft.SnapshotSink = (*sink)(nil)

// sink writes one snapshot. It must be used by one goroutine only.
type sink struct {
	store *Snapshots
	tmp   string // the snapshot's directory until Close
	meta  snapMeta
	file  *durable.LargeWriter
	w     *bufio.Writer
	sum   *xxhash.Digest
	done  bool
}

// ID returns the snapshot's id: term-index-counter.
func (k *sink) ID() string { return k.meta.ID }

// Write appends to the state.
func (k *sink) Write(p []byte) (int, error) {
	n, err := k.w.Write(p)
	_, _ = k.sum.Write(p[:n]) // never fails
	k.meta.Size += int64(n)
	return n, err
}

// Cancel removes the incomplete snapshot.
func (k *sink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	if err := errors.Join(k.file.File.Close(), k.store.removeDir(k.tmp)); err != nil {
		return fmt.Errorf("cancel snapshot: %w", err)
	}
	return nil
}

// Close commits the snapshot, and then removes old ones. The order matters: sync the state, write and sync the
// metadata, sync their directory, rename it, and sync the parent.
func (k *sink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	if err := k.finish(); err != nil {
		return errors.Join(fmt.Errorf("finish snapshot %s: %w", k.meta.ID, err), durable.RemoveAll(k.tmp))
	}
	if err := k.publish(); err != nil {
		return fmt.Errorf("finish snapshot %s: %w", k.meta.ID, err)
	}
	// The snapshot is committed even if an old one cannot be removed. The next start retries the removal.
	if err := k.store.removeOld(); err != nil {
		k.store.logf("%v", err)
	}
	return nil
}

// publish gives a finished snapshot its name.
func (k *sink) publish() error {
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	defer k.store.changes.Add(1) // also after an error: the snapshot may exist
	if err := durable.Rename(k.tmp, filepath.Join(k.store.dir, k.meta.ID)); err != nil {
		return errors.Join(err, durable.RemoveAll(k.tmp))
	}
	k.store.lastWritten.Store(k.meta.Index)
	return durable.SyncDir(k.store.dir)
}

// finish makes the snapshot durable in its temporary directory: first the state, then the metadata with the state's
// checksum. It closes the state file even if it fails.
func (k *sink) finish() error {
	err := k.w.Flush()
	if err == nil {
		began := time.Now()
		err = k.file.Sync()
		report(k.store.observeSync, began)
	}
	if closeErr := k.file.File.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return err
	}

	k.meta.StateXXH64 = k.sum.Sum64()
	encodedMeta, err := k.meta.encode()
	if err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(k.tmp, snapMetaFile), encodedMeta); err != nil {
		return err
	}
	return durable.SyncDir(k.tmp)
}
