package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// ErrHasCluster says that this server has a cluster, or is about to get one.
var ErrHasCluster = errors.New("this server already belongs to a cluster or is joining one")

// Entry says how an idle server becomes a member.
type Entry struct {
	// Through is the peer address of a member of the cluster to join. Without it the server makes a new cluster.
	Through string
	// Credential is presented to that member if its cluster requires authentication.
	Credential Credential
	// Data is that of a stopped member, with which the server goes on as a cluster of one. It stays where it is. Enter
	// closes it.
	Data *Recovery
	// Persistent and Ephemeral are directories for the log and the snapshots, and for what may be deleted. "" stands for
	// the data directory.
	Persistent, Ephemeral string
	// Replaces is the UID of a member that does not answer, and whose place this server takes. 0: of none.
	Replaces uint64
	// Labels are set as soon as this server is a member. Those with member 0 are the cluster's, the others its own.
	Labels []kernel.Label
	// Unfinished is what a new cluster still lacks: see DataDir.Unfinished.
	Unfinished string
	// Timeout limits how long a cluster may take to add this server. It may take any time to catch up then.
	Timeout time.Duration

	failed bool // the server waits for another Entry, or a Join
}

// Enter makes an idle server a member, and returns when it votes.
func (a *Agent) Enter(ctx context.Context, e Entry) (*Member, error) {
	if a.gossip == nil {
		return nil, errors.Join(errNoGossip, e.close())
	}
	if !a.claim() {
		return nil, errors.Join(ErrHasCluster, e.close())
	}
	id, err := a.prepareEntry(&e)
	if err == nil && e.Through == "" {
		a.admitted <- id
		return a.awaitVote(ctx, e.Timeout)
	}
	a.found.Store(false)
	if err != nil {
		return nil, err
	}
	if err = a.Join(ctx, e.Through, e.Credential); err == nil || errors.Is(err, errNotAdded) { // reconcile keeps trying
		var m *Member
		if m, err = a.awaitVote(ctx, e.Timeout); err == nil {
			return m, nil
		}
	}
	a.setEntry(Entry{failed: true}) // it must not take the place of a member that fails later, nor another one
	return nil, err
}

// prepareEntry makes the data directory ready, and returns the identity of the first member of a new cluster.
func (a *Agent) prepareEntry(e *Entry) (id memberIdentity, err error) {
	err = a.dir.SetUnfinished(e.Unfinished)
	if err == nil {
		err = a.dir.usePaths(e.Persistent, e.Ephemeral)
	}
	if err != nil {
		return id, errors.Join(err, e.close())
	}
	a.setEntry(*e)
	switch {
	case e.Through != "":
		return id, nil
	case e.Data != nil:
		err = a.dir.adopt(e.Data)
	default:
		id, err = a.firstIdentity()
	}
	return id, err
}

func (a *Agent) setEntry(e Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.entry = e
}

func (e *Entry) close() error {
	if e.Data == nil {
		return nil
	}
	return e.Data.Close()
}

func (a *Agent) awaitVote(ctx context.Context, limit time.Duration) (*Member, error) {
	for began := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, retryPause) {
		m := a.Member()
		switch {
		case m == nil && limit > 0 && time.Since(began) > limit:
			return nil, fmt.Errorf("the cluster did not add this server within %v; check this server's log for the cause", limit)
		case m != nil && m.isVoter(m.id):
			return m, nil
		}
	}
	return nil, ctx.Err()
}

// OpenRecovery is [OpenRecovery] for the data directory of another member on this machine. That may also have been the only
// one of its cluster.
func (a *Agent) OpenRecovery(ctx context.Context, dir string) (*Recovery, error) {
	return openRecovery(ctx, dir, a.cfg.Network, io.Discard, true)
}

// claim makes the caller the only one who may give this idle server an identity. It returns false if it has got one, or is about
// to.
func (a *Agent) claim() bool { return a.found.CompareAndSwap(false, true) }
