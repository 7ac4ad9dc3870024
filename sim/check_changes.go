package sim

import (
	"encoding/json"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/sim/internal/note"
)

// This file checks the section "Quorum checks" in the comment of package members. It counts the responses that the network has
// delivered to the leader, so a change that relies on too few is a violation even if all voters are running.

// changeEvidence holds the evidence for the membership changes of a process. Its maps are keyed by member ID, and are never
// iterated.
type changeEvidence struct {
	// responded holds when the process sent the latest replication request or heartbeat that a member has accepted.
	responded map[string]instant
	table     []jepsen.MemberInfo // the applied member table
	displaced map[string]instant  // when the process applied a member's removal or new address
	eligible  map[string]uint64   // the index of the first table that allowed a member to vote
	current   changeArrival
}

// changeArrival describes the moment at which a leader began to check a membership change.
type changeArrival struct {
	instant    instant
	leadership *leadership // nil if the process was not the leader
	committed  uint64
}

// noteAcknowledgment records that a member's success has reached the process that sent the request.
func (p *process) noteAcknowledgment(from string, c *peerCall) {
	e := &p.changes
	if e.responded == nil {
		e.responded = map[string]instant{}
	}
	e.responded[from] = max(e.responded[from], c.sent)
	if l := p.leading(); l != nil && l.term == c.term {
		l.acknowledged[from] = max(l.acknowledged[from], c.last)
	}
}

// noteTable records a member table that the process has applied.
func (e *changeEvidence) noteTable(t *jepsen.Table, now instant) {
	if e.displaced == nil {
		e.displaced = map[string]instant{}
		e.eligible = map[string]uint64{}
	}
	for _, s := range e.table {
		if serverWithID(t.Servers, s.ID).Addr != s.Addr {
			e.displaced[s.ID] = now
		}
	}
	for _, s := range t.Servers {
		if s.Votes && e.eligible[s.ID] == 0 {
			e.eligible[s.ID] = t.LogIndex
		}
	}
	e.table = t.Servers
}

// serverWithID returns a member's entry in a table or a configuration, or the zero value.
func serverWithID(servers []jepsen.MemberInfo, id string) jepsen.MemberInfo {
	for _, s := range servers {
		if s.ID == id {
			return s
		}
	}
	return jepsen.MemberInfo{}
}

// notedChangeArrived records that a member begins to check a membership change.
func (p *process) notedChangeArrived() {
	l := p.leading()
	p.changes.current = changeArrival{instant: p.m.w.nextInstant(), leadership: l}
	if l != nil {
		p.changes.current.committed = l.committed
	}
}

// notedChangeAccepted checks a membership change that a member is about to propose. If the member's role has changed since the
// change arrived, the host cannot tell which configuration applied.
func (p *process) notedChangeAccepted(b []byte) error {
	var change note.MemberChange
	if err := json.Unmarshal(b, &change); err != nil {
		return err
	}
	if l := p.leading(); l != nil && l == p.changes.current.leadership {
		p.checkChangeAccepted(l, change)
	}
	return nil
}

// checkChangeAccepted checks that the cluster would have a quorum after a change, judging by the responses to the requests that
// the leader has sent since the change arrived.
func (p *process) checkChangeAccepted(l *leadership, change note.MemberChange) {
	arrived := p.changes.current
	action := "accepted the " + string(change.Kind) + " of member " + change.ID
	servers := l.latest().servers
	target := serverWithID(servers, change.ID)
	others := slices.DeleteFunc(slices.Clone(servers), func(s jepsen.MemberInfo) bool { return s.ID == change.ID })
	_, voters := p.countVoters(servers, func(string) bool { return true })
	if index := l.latest().index; index > l.committed {
		p.violate(anomaly.UnsafeReconfiguration, "%s while the configuration in entry %d was uncommitted", action, index)
	}

	switch change.Kind {
	case note.Removal:
		p.checkResponding(action, others, arrived.instant)
	case note.Addition:
		// The initial members are in the configuration before they are added to the table.
		if voters > 1 && target.ID == "" {
			p.checkResponding(action, append(others, jepsen.MemberInfo{ID: change.ID, Votes: true}), arrived.instant)
		}
	case note.Update:
		// A member that has already moved may vote from its new address. Otherwise checkVoterChanges sees its demotion.
		hasMoved := change.Self || slices.ContainsFunc(change.Addrs, p.m.w.hasServed)
		if voters > 1 && target.Votes && !slices.Contains(change.Addrs, target.Addr) && !hasMoved {
			p.checkResponding(action, others, arrived.instant)
		}
	case note.Promotion:
		if p.changes.responded[change.ID] < arrived.instant {
			p.violate(anomaly.UnsafeReconfiguration, "%s, which had not responded since the request", action)
		}
		p.checkCaughtUp(action, l.acknowledged[change.ID], arrived.committed)
	}
}

// hasServed reports whether a process may have run at a peer address.
func (w *world) hasServed(addr string) bool {
	return w.machineOfPeer(addr) != nil || strings.HasPrefix(addr, cloneNetwork)
}

// checkVoterChanges records a configuration that a leader stores, and checks the members that lose or gain their vote.
func (p *process) checkVoterChanges(l *leadership, c *jepsen.Configuration) {
	before := l.latest()
	for _, s := range before.servers {
		switch votes := serverWithID(c.Servers, s.ID).Votes; {
		case s.Votes && !votes:
			p.checkResponding("removed or demoted voter "+s.ID, c.Servers, max(before.stored, p.changes.displaced[s.ID]))
		case votes && !s.Votes:
			p.checkCaughtUp("promoted learner "+s.ID, l.acknowledged[s.ID], max(l.learnerSince(s.ID), p.changes.eligible[s.ID]))
		}
	}
	l.configurations = append(l.configurations, leaderConfiguration{
		servers:  c.Servers,
		index:    c.Index,
		stored:   p.m.w.nextInstant(),
		replaced: notYet,
	})
}

// learnerSince returns the index of the configuration that made a member a learner, or 0 if that happened in an earlier term.
func (l *leadership) learnerSince(id string) (index uint64) {
	for _, c := range slices.Backward(l.configurations) {
		if s := serverWithID(c.servers, id); s.ID == "" || s.Votes {
			break
		}
		index = c.index
	}
	return index
}

// checkResponding checks that a majority of the voters among servers have accepted a request that was sent after since.
func (p *process) checkResponding(action string, servers []jepsen.MemberInfo, since instant) {
	count, voters := p.countVoters(servers, func(id string) bool { return p.changes.responded[id] > since })
	if 2*count <= voters {
		p.violate(anomaly.UnsafeReconfiguration, "%s when only %d of the %d resulting voters had responded to a new request",
			action, count, voters)
	}
}

// checkCaughtUp checks that a learner has acknowledged an index that was committed before its promotion was considered.
func (p *process) checkCaughtUp(action string, acknowledged, committed uint64) {
	if acknowledged < committed {
		p.violate(anomaly.UnsafeReconfiguration, "%s, which had acknowledged only %d of %d committed entries in this term",
			action, acknowledged, committed)
	}
}
