package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
)

// A member that comes back with an old copy of its directory lacks entries that it has
// acknowledged. Together with a member that was down when those were written, it can form a
// majority that never saw them and elects a leader without them.
//
// The running members know which entries are committed. So when a member starts, it and the others
// tell each other the last entry that they know to be committed. A member whose own log ends before
// that does not stand for election. In a cluster that has lost nothing such a candidate could not
// win anyway (Leader Completeness), so no election fails because of this.
//
// If all members that have the entries are down, nobody can tell.

// logPosition identifies an entry of the log.
type logPosition struct{ index, term uint64 }

// before compares positions as raft does for votes: by term first, then by index.
func (p logPosition) before(q logPosition) bool {
	return p.term < q.term || p.term == q.term && p.index < q.index
}

func (p logPosition) append(b []byte) []byte { return appendIndex(b, kernel.LogIndex(p.index), p.term) }

// reportedCommit is the last entry that other members have reported as committed. It is only used
// to decide whether a member may stand for election. To apply entries early there are
// [commitNotices].
type reportedCommit struct {
	mu   sync.Mutex
	last logPosition
}

func (c *reportedCommit) get() logPosition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

func (c *reportedCommit) note(at logPosition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.before(at) {
		c.last = at
	}
}

// exchangeCommitted tells every other member which entry is committed, and asks it the same. A
// member without a lineage skips this: its peers may belong to another cluster with the same ID.
func (r *Replica) exchangeCommitted() {
	self := r.cfg.Mux.Identity()
	if self.Lineage == (kernel.Lineage{}) {
		return
	}
	ctx, cancel := r.electionContext()
	defer cancel()
	known := r.lastCommitted().append(nil)
	var wg sync.WaitGroup
	for _, p := range r.Servers() {
		if p.ID == r.cfg.ID {
			continue
		}
		wg.Go(func() {
			// A member that does not answer is down. It will ask when it starts.
			if got, _, err := requestOnNewConn(ctx, r.cfg.Network, p.Addr, self, frameLastCommitted, known); err == nil {
				r.noteReportedCommit(got.body)
			}
		})
	}
	wg.Wait()
}

// electionContext returns a context that ends after an election timeout, or when this member stops.
func (r *Replica) electionContext() (context.Context, context.CancelFunc) {
	return r.contextUntilStop(r.cfg.ElectionTimeout)
}

// contextUntilStop returns a context that ends after a timeout, or when this member stops.
func (r *Replica) contextUntilStop(timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	go func() {
		select {
		case <-r.stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// answerLastCommitted answers frameLastCommitted. A member without a lineage ignores what the frame
// says: it may be about to join another cluster.
func (r *Replica) answerLastCommitted(f frame) frame {
	if r.cfg.Mux.Identity().Lineage != (kernel.Lineage{}) {
		r.noteReportedCommit(f.body)
	}
	return frame{frameIndex, f.id, r.lastCommitted().append(nil)}
}

func (r *Replica) noteReportedCommit(body []byte) {
	if index, term, err := decodeIndex(body); err == nil {
		r.reportedCommit.note(logPosition{uint64(index), term})
	}
}

// lastCommitted returns the last entry that this member knows to be committed, from its own log or
// from others.
func (r *Replica) lastCommitted() logPosition {
	var known logPosition
	known.index, known.term = r.appliedSnapshotEnd()
	staged, err := r.log.GetCommitIndex()
	index := max(staged, r.commitIndex())
	var e raft.Log
	if err == nil && index > known.index && r.log.GetLog(index, &e) == nil { // else the snapshot's end is used
		known = logPosition{index, e.Term}
	}
	if at := r.reportedCommit.get(); known.before(at) {
		return at
	}
	return known
}

var errLacksCommitted = errors.New("this member's log is missing committed entries")

// checkCampaign is called before this member asks for votes, with the end of its log. It returns an error if
// committed entries are missing there.
func (r *Replica) checkCampaign(index, term uint64) error {
	at := r.reportedCommit.get()
	if !(logPosition{index, term}).before(at) {
		return nil
	}
	if r.checkAddress(serverID(r.cfg.ID), raft.ServerAddress(r.cfg.Addr)) != nil {
		return nil // the other members will refuse the vote, and both sides log the reason
	}
	r.cfg.Log.Fault("election: not campaigning", fmt.Errorf("%w: the last log index is %d, but the commit index is %d; start the members that have these entries; if a data directory was restored from an old copy, see docs/troubleshooting.md",
		errLacksCommitted, index, at.index))
	return errLacksCommitted
}
