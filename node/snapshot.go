package node

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup/archive"
	"holdfast/node/health"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/request"
	"holdfast/wal/durable"
)

// MaxSnapshots limits how many results of [Member.Snapshot] may be open concurrently. Each retains a version of the
// store in memory.
const MaxSnapshots = 2

// Errors returned by snapshots and restores. They leave the store unchanged.
var (
	ErrTooManySnapshots = fmt.Errorf("%d snapshot downloads are already in progress", MaxSnapshots)
	ErrRestoring        = errors.New("this member is already restoring another archive")
	ErrNoSpace          = replica.ErrNoSpace
)

// Snapshot is a point-in-time copy of a member's state, with information about its staleness.
type Snapshot struct {
	*replica.ExportedSnapshot
	meta    archive.Meta
	stopped <-chan struct{}
	release func()
}

// Snapshot returns a snapshot of the member's state, which the caller must close. since is the minimum log index: pass
// the result of [Member.Sync] or [Member.Linearizable], or 0 to accept stale state even if there is no leader.
func (m *Member) Snapshot(c Caller, since kernel.LogIndex) (*Snapshot, error) {
	release, ok := m.downloads.acquire()
	if !ok {
		return nil, ErrTooManySnapshots
	}
	state, err := m.replica.ExportSnapshot(since)
	if err == nil { // check against the snapshot, which may include unapplied permission changes
		err = m.node.Check(state.Access(), c, Root)
	}
	if err != nil {
		release()
		return nil, err
	}
	state.WithoutRestore()
	opened := time.Now()
	s := &Snapshot{
		ExportedSnapshot: state,
		meta:             archive.NewMeta(state.Snapshot, state.Term, m.Status().ClusterID, time.Now()),
		stopped:          m.Stopped(),
		release: sync.OnceFunc(func() {
			m.downloadTime.ObserveDuration(time.Since(opened))
			release()
		}),
	}
	s.meta.Committed = state.Committed
	return s, nil
}

// WriteArchive writes the state in the format of package archive. It fails if the member stops in the meantime.
func (s *Snapshot) WriteArchive(w io.Writer) error {
	return archive.Write(w, s.Snapshot, s.meta, s.stopped)
}

// Close releases the state. It may be called more than once.
func (s *Snapshot) Close() error {
	s.ExportedSnapshot = nil
	s.release()
	return nil
}

// snapshotSlots counts the open snapshots.
type snapshotSlots struct {
	mu             sync.Mutex
	open, rejected uint64
}

// acquire takes one of the MaxSnapshots slots, and returns a function that releases it and may be called repeatedly. ok
// is false if all slots are in use.
func (s *snapshotSlots) acquire() (release func(), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open >= MaxSnapshots {
		s.rejected++
		return nil, false
	}
	s.open++
	return sync.OnceFunc(s.releaseSlot), true
}

func (s *snapshotSlots) releaseSlot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
}

func (s *snapshotSlots) load() Gauge {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Gauge{Now: s.open, Limit: MaxSnapshots, Rejected: s.rejected}
}

// Restore is an exclusive reservation for restoring one archive on a member.
type Restore struct {
	member *Member
	caller Caller
}

// BeginRestore reserves the member's upload file, or returns ErrRestoring. The caller must close the result.
func (m *Member) BeginRestore(c Caller) (*Restore, error) {
	if !m.upload.busy.TryLock() {
		return nil, ErrRestoring
	}
	c.Authorization = bytes.Clone(c.Authorization)
	return &Restore{member: m, caller: c}, nil
}

// Close releases the reservation.
func (r *Restore) Close() { r.member.upload.busy.Unlock() }

// Permitted reports whether the caller still has the root role. A slow upload should be aborted once it returns false.
func (r *Restore) Permitted() bool {
	return r.member.node.Check(r.member.Access(), r.caller, Root) == nil
}

// Run replaces the contents of the store with an archive. It saves and verifies the whole archive before it changes
// anything. The error may wrap ErrNoSpace, [archive.ErrDamaged], kernel.ErrNewerVersion or a read error. An archive
// that exceeds the quota or the members' memory is rejected with a [kernel.Error].
func (r *Restore) Run(ctx context.Context, from io.Reader) error {
	m := r.member
	began := time.Now()
	log := r.member.node.cfg.Log
	space := m.Disk().BeginBackup(filepath.Dir(m.upload.path), nil /* earlier */)
	defer space.Release()
	file, err := m.upload.receive(from, space)
	if err != nil {
		return request.Reject(err)
	}
	defer m.upload.discard(file)
	meta, err := m.restoreFile(ctx, m.node.proposer(r.caller), rand.Text(), r.requester(), file)
	if err != nil {
		log.Warnf("restore: %v", err)
		return err
	}
	log.Infof("restore: restored the store from archive %s (%d bytes) in %v",
		meta.ID, meta.Size, time.Since(began).Round(time.Millisecond))

	// The caller's next request has the declared password, not the archive's. If this attempt fails, the next poll repeats it.
	ctx, cancel := context.WithTimeout(ctx, m.replica.RequestTimeout())
	defer cancel()
	m.replica.Users().Reconcile(ctx)
	return nil
}

// requester describes the caller for the event of the restore.
func (r *Restore) requester() string {
	name := r.caller.certificateName()
	if a := r.member.Access(); a.Enabled {
		who, _ := r.member.node.identify(a, r.caller) // each step of the restore checks the permission
		name = who.Name()
	}
	return fmt.Sprintf("%.64s (%s)", cmp.Or(name, "anonymous"), cmp.Or(r.caller.address(), "local"))
}

// restoreFile verifies the archive in file, and replaces the contents of the store with it. requester is for display.
func (m *Member) restoreFile(ctx context.Context, caller replica.Caller, restoreID, requester string, file io.ReadSeeker) (archive.Meta, error) {
	meta, info, err := archive.Verify(file)
	if err != nil {
		return meta, request.Reject(err)
	}
	// The archive is compressed, but its contents pass through the log at their full size.
	if err := m.Disk().FitsBackup(filepath.Dir(m.upload.path), 0, func() int64 { return meta.Size }); err != nil {
		return meta, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return meta, request.Reject(err)
	}
	stage := func(stager *kernel.Stager) (kernel.Swap, error) {
		if failure := health.CheckRestore(m.Usage(), info.Size); failure != nil {
			return kernel.Swap{}, failure
		}
		swap, err := stageArchive(stager, file)
		swap.Source = fmt.Sprintf("by %s from snapshot %.64s of %s", requester, meta.ID, meta.Time.UTC().Format(time.RFC3339))
		return swap, err
	}
	err = m.replica.Restore(ctx, caller, restoreID, stage)
	if ended, ok := errors.AsType[*kernel.Error](err); ok && (ended.Code == kernel.CodeRestoreEnded || ended.Code == kernel.CodeRestoreTooLarge) {
		if failure := health.CheckRestore(m.Usage(), info.Size); failure != nil { // the store has grown since the first check
			return meta, failure
		}
	}
	return meta, err
}

// stageArchive passes the state in an archive to stager, and returns the command that makes the staged state current.
func stageArchive(stager *kernel.Stager, from io.Reader) (kernel.Swap, error) {
	var swap kernel.Swap
	_, err := archive.Read(from, func(_ archive.Meta, state io.Reader) error {
		var stageErr error
		swap, stageErr = stager.Snapshot(state)
		return stageErr
	})
	return swap, err
}

// bootstrapTarget adapts a Node to the bootstrap.Node interface.
type bootstrapTarget struct{ *Node }

// DiskBytes implements bootstrap.Node.
func (t bootstrapTarget) DiskBytes(stateBytes uint64) uint64 {
	return t.cfg.Replica.DiskBytes(stateBytes)
}

// RestoreFile implements bootstrap.Node. It is called once the node is ready, as part of an authorized action.
func (t bootstrapTarget) RestoreFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = t.Member().restoreFile(context.Background(), replica.Internal(), rand.Text(), "the bootstrap API", file)
	return err
}

// uploadFile holds an uploaded archive until it has been restored.
type uploadFile struct {
	path string
	busy sync.Mutex
}

func (u *uploadFile) open(dir string) {
	u.path = filepath.Join(dir, "restore")
	_ = os.Remove(u.path) // best effort: the next upload overwrites a leftover file
}

// receive writes an upload to the file, and returns the file positioned at its start.
func (u *uploadFile) receive(from io.Reader, space *replica.BackupSpace) (file *os.File, err error) {
	file, err = os.OpenFile(u.path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create temporary file for the archive: %w", err)
	}
	_, err = io.Copy(space.Writer(&durable.LargeWriter{File: file}), from)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		u.discard(file)
		return nil, err
	}
	return file, nil
}

func (u *uploadFile) discard(file *os.File) {
	// Errors are harmless, because the next upload or restart cleans up.
	_ = file.Close()
	_ = durable.Shrink(u.path)
	_ = os.Remove(u.path)
}
