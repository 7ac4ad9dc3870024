package replica

import (
	"slices"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"

	"github.com/hashicorp/raft"
)

// Assessment returns this member's timeouts, readiness and warnings, as of the last tick or change of leader.
func (r *Replica) Assessment() *timing.Assessment { return r.timing.Current() }

// Assess is like Assessment, but uses the facts of this moment.
func (r *Replica) Assess() *timing.Assessment { return r.timing.Update() }

// actOnAssessment runs at each tick of the monitor.
func (r *Replica) actOnAssessment() {
	rf := r.currentRaft()
	if rf == nil {
		r.timing.Update()
		return
	}
	term := rf.CurrentTerm() // read first, so that an assessment never ends a later term
	a := rf.updateTimeouts()
	if a.LeaderTimedOut {
		rf.expireFollowerTimer() // raft itself checks only every one to two timeouts
	}
	if a.Yield && !r.handover.hasResigned(term) {
		r.warnf("stepping down as leader: %v", timing.ErrDiskOverdue)
		r.wg.Go(func() { r.handover.resign(r.ctx, term) })
	}
}

// clusterFacts implements timing.Config.Cluster.
func (r *Replica) clusterFacts() timing.Cluster {
	rf := r.currentRaft()
	if rf == nil {
		return timing.Cluster{Role: timing.Starting}
	}
	leaderAddr, leader := rf.LeaderWithID()
	facts := timing.Cluster{
		Role:          timing.Learner,
		Leader:        members.MemberID(leader),
		LeaderSilence: time.Since(rf.LastContact()),
		CommitWait:    r.handover.commitWait(),
		Serving:       r.gate.serving.Load(),
		Installing:    r.transport.Installing(),
	}
	current := members.Configuration{Servers: slices.Clone(members.Latest(rf))}
	if rf.State() == raft.Leader {
		facts.Role = timing.Leader
	} else if current.IsVoter(r.cfg.ID) {
		facts.Role = timing.Follower
	}

	// The leader may have moved or joined since the last configuration in the log.
	if i := current.Find(facts.Leader); i >= 0 {
		current.Servers[i].Address = leaderAddr
	} else if leader != "" {
		current.Servers = append(current.Servers, raft.Server{ID: leader, Address: leaderAddr})
	}
	for _, s := range current.Servers {
		if members.MemberID(s.ID) != r.cfg.ID {
			facts.Peers = append(facts.Peers, r.peerFacts(s))
		}
	}
	return facts
}

func (r *Replica) peerFacts(s raft.Server) timing.Peer {
	progress := r.transport.Progress(s.ID)
	facts := timing.Peer{
		ID:      members.MemberID(s.ID),
		Addr:    string(r.addresses.Locate(s.ID, s.Address)),
		Voter:   s.Suffrage == raft.Voter,
		Silence: time.Since(progress.Heard),
		Lag:     time.Since(progress.CaughtUp),
		Ahead:   r.transport.Ahead(s.ID),
	}
	if l := r.cfg.links.Established(facts.Addr); l != nil {
		facts.Link = new(l.Measure())
	}
	return facts
}
