package wal

import (
	"bufio"
	"errors"
	"fmt"
	"hash/crc64"
	"os"
	"path/filepath"

	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
)

var _ raft.SnapshotSink = (*sink)(nil)

// sink writes one snapshot. It must be used by one goroutine only.
type sink struct {
	store *Snapshots
	tmp   string // the snapshot's directory until Close
	meta  snapMeta
	f     *os.File
	w     *bufio.Writer
	done  bool
}

// ID returns the snapshot's id: term-index-counter.
func (k *sink) ID() string { return k.meta.ID }

// Write appends to the state.
func (k *sink) Write(p []byte) (int, error) {
	n, err := k.w.Write(p)
	k.meta.StateCRC64 = crc64.Update(k.meta.StateCRC64, crc64Table, p[:n])
	k.meta.Size += int64(n)
	return n, err
}

// Cancel removes the incomplete snapshot.
func (k *sink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	if err := errors.Join(k.f.Close(), durable.RemoveAll(k.tmp)); err != nil {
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
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	defer k.store.changes.Add(1) // also after an error: the snapshot may exist
	if err := durable.Rename(k.tmp, filepath.Join(k.store.dir, k.meta.ID)); err != nil {
		return errors.Join(fmt.Errorf("finish snapshot %s: %w", k.meta.ID, err), durable.RemoveAll(k.tmp))
	}
	if err := durable.SyncDir(k.store.dir); err != nil {
		return fmt.Errorf("finish snapshot %s: %w", k.meta.ID, err)
	}
	// The snapshot is committed even if an old one cannot be removed. The next Close retries the removal.
	if err := k.store.removeOld(); err != nil {
		k.store.logf("%v", err)
	}
	return nil
}

func (k *sink) finish() error {
	err := k.w.Flush()
	if err == nil {
		err = durable.Sync(k.f)
	}
	if cerr := k.f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}
	b, err := k.meta.encode()
	if err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(k.tmp, snapMetaFile), b); err != nil {
		return err
	}
	return durable.SyncDir(k.tmp)
}
