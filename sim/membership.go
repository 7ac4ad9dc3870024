package sim

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/node"
	"holdfast/sim/disk"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/operator"
)

// membership tracks a machine's relationship to the cluster.
type membership struct {
	id string // member ID; empty if the machine is not in the member table
	// outside is set for removed members and unused spare machines.
	outside bool
	// waits is set from the time the machine is added until its new member starts.
	waits bool
	// ran is set if a member has run since the machine last received an empty disk.
	ran bool
	// left and formerID are the removal time and ID of the removed member. They are valid only if outside is set.
	left     int64
	formerID string
	// closed is when the process closed its client port to begin shutting down, or 0 if the port is open.
	closed int64
	// together is set for an operator whose task overlapped with another operator's.
	together bool
	// joins is the number of times the machine was added to the running cluster.
	joins int
	// strays is how long, in nanoseconds, a member of another cluster runs on the machine before the next added member
	// starts. endStray, if set, stops that foreign process.
	strays   int64
	endStray func()
}

// notedTable handles a report that a member has applied a new member table.
func (w *world) notedTable(p *process, b []byte) error {
	t := jepsen.Table{}
	if err := json.Unmarshal(b, &t); err != nil {
		return err
	}
	t.Member = p.m.Name
	t.Life = p.m.Incarnation
	t.At = p.Now()
	w.tables = append(w.tables, t)
	p.durable.changed = "the members"
	p.changes.noteTable(&t, w.nextInstant())
	if t.LogIndex > w.table.LogIndex {
		w.table = t
		w.checkAddresses(p.m)
		w.onTable()
		w.onEvent(fault.MemberTable, p.m)
	}
	return nil
}

// followTable provisions the machines to match the member table, as an operator would. A new member is started with an
// empty disk. A removed member exits on its own.
func (s *scenario) followTable() {
	s.nemesis.tableChanged()
	for _, m := range s.members {
		i := slices.IndexFunc(s.w.table.Servers, func(one jepsen.MemberInfo) bool {
			return one.Addr == peerAddrAt(m, memberIP(m.Index))
		})
		own := &m.membership
		switch {
		case i < 0 && slices.ContainsFunc(s.w.table.Servers, func(one jepsen.MemberInfo) bool { return one.ID == own.id }):
			// The member's address now points to a clone of its disk.
		case i < 0 && own.id != "":
			s.removed(m)
		case i < 0 || own.id == s.w.table.Servers[i].ID:
		case own.id == "" && !own.outside: // an initial member
			own.id = s.w.table.Servers[i].ID
		default:
			s.added(m, s.w.table.Servers[i].ID)
		}
	}
	for _, m := range s.members {
		if own := m.membership; own.joins > 0 && !own.ran && !own.waits && !own.outside {
			args := &m.Args
			if m.isForeign() { // a stray that has not started yet must not join in the member's place
				args = &m.foreignProcess.args
			}
			*args = s.joinArgs(m) // the peers in its previous arguments may have been removed
		}
	}
}

// joinArgs returns the arguments of a member that is added to the running cluster.
func (s *scenario) joinArgs(m *machine) []string {
	return slices.Concat(s.memberArgs(m, s.clusterWith(m)), []string{"existing"})
}

func (s *scenario) removed(m *machine) {
	s.w.log(m.Name, "removed", "from the member table, ID "+m.membership.id)
	s.aimClients(m)
	if m == s.w.leader {
		s.w.reached(probeLeaderRemoved)
	}
	own := &m.membership
	own.formerID = own.id
	own.id = ""
	own.outside = true
	own.left = s.w.Now()
}

// checkRemovedExit reports a violation if a member exited because of its removal while it was still a voter in the
// committed configuration.
func (s *scenario) checkRemovedExit(m *machine, id string) {
	if m.printed(node.ErrSelfRemoved) && s.w.participated(m) && slices.Contains(s.nemesis.voters, id) {
		s.w.violate(anomaly.UnsafeReconfiguration, m,
			"%s exited after its removal from the member table, but is still a voter in the committed configuration",
			m.Name)
	}
}

// printed reports whether the recent output of the machine's process contains err's message.
func (m *machine) printed(err error) bool {
	return slices.ContainsFunc(m.Output(), func(line string) bool { return strings.Contains(line, err.Error()) })
}

// silence records the start of a period in which member cannot respond to peer, or to any peer if peer is empty.
func (w *world) silence(member, peer string) {
	w.silences = append(w.silences, jepsen.Unresponsive{Member: member, Peer: peer, From: w.Now(), To: math.MaxInt64})
}

// endSilence ends the period started by silence.
func (w *world) endSilence(member, peer string) {
	if i := slices.IndexFunc(w.silences, func(s jepsen.Unresponsive) bool {
		return s.Member == member && s.Peer == peer && s.To == math.MaxInt64
	}); i >= 0 {
		w.silences[i].To = w.Now()
	}
}

// Bounds on the delay between adding a member to the table and starting its process.
const (
	joinShortest = 5_000_000
	joinLongest  = 800_000_000
)

func (s *scenario) added(m *machine, id string) {
	own := &m.membership
	own.id = id
	own.outside = false
	own.waits = true
	own.joins++
	after := s.w.draws.between(forMembers, uint64(m.Index), uint64(own.joins), joinShortest, joinLongest)
	after = max(after*after/joinLongest, joinShortest) // favor a start while the change is still being replicated
	s.w.log(m.Name, "added",
		fmt.Sprintf("to the member table, ID %s; starts in %v", id, time.Duration(after).Round(time.Microsecond)))
	at := s.w.Now()
	waited := m.hasNoIdentity()
	s.w.At(at+after, func() {
		switch {
		case own.id != id:
		case waited && own.ran:
			// The process was already waiting to be added, and has joined on its own.
			own.waits = false
			s.w.joined = append(s.w.joined, jepsen.Joined{Member: m.Name, At: at})
		default:
			s.join(m)
		}
	})
}

// hasNoIdentity reports whether the machine has no member identity yet. A process killed during startup may already
// have stored its ID.
func (m *machine) hasNoIdentity() bool {
	return !m.membership.ran && len(m.Disk.Files(m.memberDir()+"/id")) == 0
}

// join starts the process of a new member of the running cluster with an empty disk.
func (s *scenario) join(m *machine) {
	m.membership.waits = false
	m.membership.ran = false
	if end := m.membership.endStray; end != nil {
		end()
	}
	if m.proc != nil { // the removed member is still running
		m.proc.Kill()
	}
	if m.cond.destroyed != "" {
		s.w.reached(probeReplaced)
	}
	m.Disk = disk.New()
	m.cond = faultState{poweredOff: m.cond.poweredOff}
	m.configurations = ownConfigurations{}
	m.LagNanos = 0
	for e := range s.w.holders { // iteration order does not matter
		s.w.holders[e] &^= 1 << m.Index
	}
	s.w.joined = append(s.w.joined, jepsen.Joined{Member: m.Name, At: s.w.Now()})
	m.Args = s.joinArgs(m)
	if stray := m.membership.strays; stray > 0 && s.w.Now() < s.w.plan.QuietAtNanos {
		m.membership.strays = 0
		s.stray(m, stray)
		return
	}
	s.startIfDown(m)
}

// stray runs a member of another cluster at a new member's address, and starts the new member after wait.
func (s *scenario) stray(m *machine, wait int64) {
	m.runForeign(disk.New(), s.memberArgs(m, []*machine{m}))
	others := append([]*machine{s.client}, s.operators...)
	s.nemesis.cutFrom(others, m, true)
	heard := s.w.outage(m, s.w.Now())
	s.w.log(m.Name, "foreign", "starts as a member of another cluster")
	s.w.reached(probeStray)
	s.startIfDown(m)
	m.membership.endStray = func() {
		m.membership.endStray = nil
		heard()
		s.nemesis.cutFrom(others, m, false)
		m.endForeign()
	}
	joins := m.membership.joins
	s.w.At(min(s.w.Now()+wait, s.w.plan.QuietAtNanos), func() {
		if end := m.membership.endStray; end != nil && m.membership.joins == joins {
			end()
			s.startIfDown(m)
		}
	})
}

// clusterWith returns m and the machines of all members in the table.
func (s *scenario) clusterWith(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(s.members), func(one *machine) bool {
		return one != m && one.membership.id == ""
	})
}

// absent reports whether the machine is not expected to serve requests.
func (m *machine) absent() bool {
	return m.cond.destroyed != "" || m.membership.outside || m.node != nil && (m.node.lost || m.node.intendedCluster != "")
}

// notedOperator handles an operator's report and checks that acknowledged changes are reflected in the member table.
func (w *world) notedOperator(p *process, b []byte) error {
	r := operator.Report{}
	if err := json.Unmarshal(b, &r); err != nil {
		return err
	}
	w.timeline.line(p.Now(), p.m.Name, "operator", fmt.Sprintf("%s %s: %s %s %s", r.Op, r.Addr, r.Outcome, r.ID, r.Detail))
	for _, q := range r.Requests {
		q.Call = q.Call - engine.EpochNanos
		q.Return = q.Return - engine.EpochNanos
		w.memberRequests = append(w.memberRequests, q)
	}
	if r.Conflicts > 0 {
		w.reached(probeRejectedChange)
		if p.m.membership.together {
			w.reached(probeRejectedOfTwo)
		}
	}
	known := slices.ContainsFunc(w.table.Servers, func(s jepsen.MemberInfo) bool { return s.ID == r.ID })
	ever := slices.ContainsFunc(w.tables, func(t jepsen.Table) bool {
		return slices.ContainsFunc(t.Servers, func(s jepsen.MemberInfo) bool { return s.ID == r.ID })
	})
	switch {
	case r.Outcome != operator.Done || r.ID == "":
	case r.Op == operator.Remove && known:
		w.violate(anomaly.InconsistentMembership, p.m,
			"%s: the cluster acknowledged removing member %s at %s, but the member is still in its table",
			p.m.Name, r.ID, r.Addr)
	case r.Op == operator.Add && !ever:
		w.violate(anomaly.InconsistentMembership, p.m,
			"%s: the cluster acknowledged adding %s as member %s, but the member never appeared in its table",
			p.m.Name, r.Addr, r.ID)
	}
	return nil
}

// knowsMember reports whether a process has the address of a current member, from which it can learn that it was
// removed.
func (s *scenario) knowsMember(m *machine) bool {
	return slices.ContainsFunc(s.members, func(peer *machine) bool {
		if used := m.configurations.used; len(used) > 0 {
			return !peer.absent() &&
				slices.ContainsFunc(used, func(one jepsen.MemberInfo) bool { return one.Addr == peerAddr(peer) })
		}
		return !peer.absent() && strings.Contains(strings.Join(m.Args, " "), peerAddr(peer))
	})
}
