package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/wait"
)

// ErrHasCluster means that this server already belongs to a cluster or is joining one.
var ErrHasCluster = errors.New("this server already belongs to a cluster or is joining one")

// Entry describes how an idle server becomes a member.
type Entry struct {
	// Through is the peer address of a member of the cluster to join. If it is empty, the server creates a new cluster.
	Through string
	// Credential is presented to that member if its cluster requires authentication.
	Credential Credential
	// Data is a stopped member's data, which the server adopts in place as a single-member cluster. Enter closes it.
	Data *Recovery
	// Persistent is the directory for the log and snapshots, and Ephemeral for temporary files. Both default to the
	// data directory.
	Persistent, Ephemeral string
	// Replaces is the UID of a failed member that this server replaces, or 0.
	Replaces uint64
	// Labels are set once this server is a member. Labels with member ID 0 apply to the cluster, and the rest to this
	// server.
	Labels []kernel.Label
	// Unfinished describes the pending setup of a new cluster; see [datadir.Dir.Unfinished].
	Unfinished string
	// Timeout limits the wait for the cluster to add this server. It does not apply to catching up afterward.
	Timeout time.Duration

	failed bool // the last attempt failed; wait for another Enter or Join
}

// Enter makes an idle server a member, and returns once it is a voter. The member is started by [Manager.Wait], which
// must run in another goroutine.
func (mgr *Manager) Enter(ctx context.Context, e Entry) (*Member, error) {
	if mgr.gossip == nil {
		return nil, errors.Join(errNoGossip, e.close())
	}
	if !mgr.claim() {
		return nil, errors.Join(ErrHasCluster, e.close())
	}

	id, err := mgr.prepareEntry(&e)
	if err == nil && !e.joinsExistingCluster() {
		mgr.admitted <- id // Wait receives id in another goroutine and calls becomeMember
		return mgr.awaitJoin(ctx, e.Timeout)
	}
	mgr.claimed.Store(false) // release the claim; requestAdmission claims again once a member admits this server
	if err != nil {
		return nil, err
	}

	err = mgr.Join(ctx, replica.Unprivileged(), e.Through, e.Credential)
	if err == nil || errors.Is(err, errNotAdded) { // the reconciler keeps retrying
		var m *Member
		m, err = mgr.awaitJoin(ctx, e.Timeout)
		if err == nil {
			return m, nil
		}
	}
	mgr.setEntry(Entry{failed: true}) // clear the entry, so that it cannot replace a member later
	return nil, err
}

// prepareEntry prepares the data directory. When creating a new cluster, it returns the identity of the first member.
func (mgr *Manager) prepareEntry(e *Entry) (datadir.Identity, error) {
	if err := mgr.dir.SetUnfinished(e.Unfinished); err != nil {
		return datadir.Identity{}, errors.Join(err, e.close())
	}
	if err := mgr.dir.UsePaths(e.Persistent, e.Ephemeral); err != nil {
		return datadir.Identity{}, errors.Join(err, e.close())
	}
	mgr.setEntry(*e)

	switch {
	case e.joinsExistingCluster(): // a member of that cluster assigns the identity
		return datadir.Identity{}, nil
	case e.Data != nil: // the adopted data includes the identity
		return datadir.Identity{}, mgr.adopt(e.Data)
	default:
		return mgr.singleMemberIdentity(), nil
	}
}

func (e *Entry) joinsExistingCluster() bool { return e.Through != "" }

// adopt recovers a stopped member's data if necessary, and links it into this server's data directory. It closes
// recovery.
func (mgr *Manager) adopt(recovery *Recovery) error {
	err := mgr.dir.CheckNoData()
	if err == nil {
		err = recovery.Run()
	}
	err = errors.Join(err, recovery.closeMember())
	if err != nil {
		return errors.Join(err, recovery.target.Close())
	}
	return mgr.dir.Adopt(recovery.target)
}

func (mgr *Manager) setEntry(e Entry) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	mgr.entry = e
}

func (e *Entry) close() error {
	if e.Data == nil {
		return nil
	}
	return e.Data.Close()
}

// awaitJoin waits until this server has joined its cluster, and returns its member. A positive limit bounds the wait
// for the member to start, but not the time that it then needs to catch up.
func (mgr *Manager) awaitJoin(ctx context.Context, limit time.Duration) (*Member, error) {
	began := time.Now()
	for ctx.Err() == nil {
		member := mgr.Member()
		timedOut := limit > 0 && time.Since(began) > limit
		if member == nil && timedOut {
			return nil, fmt.Errorf(
				"the cluster did not add this server within %v; check this server's log for the cause",
				limit)
		}
		if member != nil && member.hasJoined(member.id) {
			return member, nil
		}
		wait.Sleep(ctx, retryPause)
	}
	return nil, ctx.Err()
}

// OpenRecovery is like [OpenRecovery] for another member's data directory on this host, but also accepts a
// single-member cluster. It fails with ErrBehindBackup if this node's backup is more recent.
func (mgr *Manager) OpenRecovery(ctx context.Context, dir string) (*Recovery, error) {
	r, err := openRecovery(ctx, dir, mgr.cfg.Network, io.Discard, recoveryOptions{acceptAlone: true})
	if err != nil {
		return nil, err
	}
	if err := r.requireBackupNotNewer(ctx, &mgr.cfg); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// claim reserves the single send on Manager.admitted by setting Manager.claimed. It returns false if another caller
// holds the claim.
func (mgr *Manager) claim() bool { return mgr.claimed.CompareAndSwap(false, true) }
