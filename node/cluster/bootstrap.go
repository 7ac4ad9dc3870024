package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"holdfast/kernel"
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
	// Unfinished is what a new cluster still lacks: see Agent.Unfinished.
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
	if err = a.Join(ctx, e.Through, e.Credential); err == nil || errors.Is(err, errNotAdded) { // tend keeps trying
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
	err = a.SetUnfinished(e.Unfinished)
	if err == nil {
		err = a.usePaths(e.Persistent, e.Ephemeral)
	}
	if err != nil {
		return id, errors.Join(err, e.close())
	}
	a.setEntry(*e)
	switch {
	case e.Through != "":
		return id, nil
	case e.Data != nil:
		err = a.adopt(e.Data)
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
	for began := time.Now(); ctx.Err() == nil; pause(ctx, retryPause) {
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

// adopt makes the data of a stopped member that of this server. The lock on it stays.
func (a *Agent) adopt(r *Recovery) error {
	dir, err := filepath.Abs(r.target)
	if err == nil {
		err = a.checkOwnRaftDir()
	}
	if err == nil && !r.alone {
		err = r.Run()
	}
	err = errors.Join(err, r.member.Close())
	if err == nil {
		err = a.linkKeys(filepath.Join(dir, keystoreDir))
	}
	if err == nil {
		err = a.link(raftDir, linkTarget(filepath.Join(dir, raftDir)))
	}
	if err != nil {
		return errors.Join(err, r.lock.Close())
	}
	return a.keepDisk(r.lock)
}

// keepDisk keeps the lock of the directory in which raft/ is now, and frees that of the last one.
func (a *Agent) keepDisk(lock io.Closer) error {
	old := a.disk
	a.disk = lock
	return closeLocks(old)
}

// linkKeys lets this server use the key of the secrets that is beside the log of another one, unless it has its own.
func (a *Agent) linkKeys(dir string) error {
	ours := filepath.Join(a.cfg.DataDir, keystoreDir)
	if _, err := os.Lstat(ours); !errors.Is(err, fs.ErrNotExist) || isEmpty(dir) {
		return nil
	}
	if err := os.Symlink(dir, ours); err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

// claim makes the caller the only one who may give this idle server an identity. It returns false if it has got one, or is about
// to.
func (a *Agent) claim() bool { return a.found.CompareAndSwap(false, true) }

// unfinishedFile says what a cluster lacks that this server has made.
const unfinishedFile = "unfinished"

// Unfinished returns what [Agent.SetUnfinished] has noted, also after a restart, or "".
func (a *Agent) Unfinished() string {
	text, err := os.ReadFile(filepath.Join(a.cfg.DataDir, unfinishedFile))
	if err != nil {
		return ""
	}
	return string(text)
}

// SetUnfinished notes what the cluster still lacks that this server has made, or with "" that it is complete.
func (a *Agent) SetUnfinished(what string) error {
	path := filepath.Join(a.cfg.DataDir, unfinishedFile)
	var err error
	if what == "" {
		err = os.Remove(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	} else {
		err = writeSynced(path, []byte(what))
	}
	if err == nil {
		err = syncDir(a.cfg.DataDir)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

// labelCommand returns the command for the next label of this member that the log lacks, or nil.
func (m *Member) labelCommand() kernel.Command {
	m.mu.Lock()
	labels := m.identity.Labels
	m.mu.Unlock()
	if len(labels) == 0 {
		return nil
	}
	state := m.replica.Applied()
	for _, l := range labels {
		if l.Member != 0 {
			l.Member = m.id
		}
		if state.Label(l.Member, l.Name) != l.Value {
			c := &kernel.SetLabel{Member: l.Member, Name: l.Name, Value: l.Value}
			return c
		}
	}
	return nil
}

// wantedUID returns the UID that the first member of a new cluster is to have, or 0.
func (m *Member) wantedUID() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.identity.UID
}

// forgetLabels removes what was to be published from raft/id, since the log has it. It returns false if that fails.
func (m *Member) forgetLabels() bool {
	m.mu.Lock()
	nothing := len(m.identity.Labels) == 0 && m.identity.UID == 0
	m.mu.Unlock()
	if nothing {
		return true
	}
	if err := m.updateIdentity(func(id *memberIdentity) { id.Labels, id.UID = nil, 0 }); err != nil {
		m.warnf("%v; retrying", err)
		return false
	}
	return true
}
