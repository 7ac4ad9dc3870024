package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
	"holdfast/sim/plan"
)

// noted observes a note in a run with a formation, and reports whether it consumed the note. It consumes the reports of
// operators and of unrelated clusters, so that the rest of the simulator sees one cluster, as in a static run.
func (f *formation) noted(p *process, kind note.Kind, b []byte) (consumed bool, err error) {
	if kind == note.Operator {
		return true, f.notedOperator(p, b)
	}
	if p.m.node == nil {
		return false, nil
	}
	life := p.m.node.life
	switch kind {
	case note.Identity:
		f.notedIdentity(p, string(b))
		p.m.checkMayJoin()
	case note.Commit:
		p.m.node.memberDisk = p.m.Disk
	case note.Connected:
		life.JoinedAt = p.Now()
	case note.Configuration:
		err = life.notedConfiguration(b)
	case note.Role:
		f.checkOldData(p.m)
	}
	return life.IntendedCluster != "", err
}

func (f *formation) notedOperator(p *process, b []byte) error {
	var r operator.Report
	if err := json.Unmarshal(b, &r); err != nil {
		return err
	}
	f.w.timeline.line(p.Now(), p.m.Name, "operator", fmt.Sprintf("%s %s: %s %s", r.Method, r.Path, r.Outcome, r.Detail))
	who := slices.Index(f.s.operators, p.m)
	if then := f.then[who]; then != nil { // faults also use the operators
		f.then[who] = nil
		f.w.At(p.Now(), func() { then(r.Outcome == operator.Done) })
	}
	return nil
}

func (f *formation) notedIdentity(p *process, text string) {
	n := p.m.node
	n.life.Cluster, n.life.member, _ = strings.Cut(text, " ")
	if n.life.JoinedAt == 0 {
		n.life.JoinedAt = p.Now()
		if f.w.location != nil {
			f.w.location.noteMember(p.m)
		}
		f.w.timeline.line(p.Now(), p.m.Name, "member", fmt.Sprintf("%s of cluster %s", n.life.member, n.life.Cluster))
	}
	f.setMemberID(p.m, n.life.member)
	n.life.updateVotes()
}

// admitted matches the log line with a server's new member ID. It precedes the reports of that member, whereas the process
// may be killed before it reports its identity.
var admitted = regexp.MustCompile(`this server is member 0*(\w+) of cluster`)

// printed observes a line of a node's output.
func (f *formation) printed(m *machine, line []byte) {
	if match := admitted.FindSubmatch(line); match != nil {
		f.setMemberID(m, string(match[1]))
	}
}

func (f *formation) setMemberID(m *machine, id string) {
	n := m.node
	if n.member != "" && n.member != id { // the new member starts with an empty log
		f.w.joined = append(f.w.joined, jepsen.Joined{Member: m.Name, At: n.life.From})
		m.configurations = ownConfigurations{}
	}
	n.member = id
}

func (l *nodeLife) notedConfiguration(b []byte) error {
	var c jepsen.Configuration
	if err := json.Unmarshal(b, &c); err != nil {
		return err
	}
	if c.Stage != jepsen.Applied {
		l.used = c.Servers
		l.updateVotes()
	}
	return nil
}

func (l *nodeLife) updateVotes() {
	l.Votes = slices.ContainsFunc(l.used, func(s jepsen.MemberInfo) bool {
		return s.Votes && strings.TrimLeft(s.ID, "0") == l.member
	})
}

// allowRemoval records that an operator's next step can remove the machine's current member.
func (f *formation) allowRemoval(m *machine) {
	f.removable[m.node.member] = true
	m.node.mayRejoinAsVoter = true
}

// checkTable checks a change of the member table. A server that is removed by mistake would otherwise rejoin unnoticed.
func (f *formation) checkTable() {
	w := f.w
	for _, s := range f.previousTable {
		m := w.machineOfPeer(s.Addr)
		// The entry of a server that has not started can be replaced, and a voter can be removed as dead.
		protected := s.Learner || s.Votes && w.plan.Formation.DeadAfterNanos == 0
		if protected && m != nil && w.tableEntry(s.ID).ID == "" && !f.removable[s.ID] && !f.removable[m.Name] {
			w.violate(anomaly.UnsafeReconfiguration, m, "%s was removed at log index %d, although its removal was not requested",
				m.Name, w.table.LogIndex)
		}
	}
	f.previousTable = w.table.Servers
	f.checkLearners()
}

// rememberData saves the largest data file of a server that has just left its cluster.
func (f *formation) rememberData(m *machine) {
	n := m.node
	n.old = nil
	n.applied = f.w.lastApplied(m)
	for _, path := range m.Disk.Files(m.memberDir()) {
		if content, _ := m.Disk.ReadFile(path); len(content) > len(n.old) {
			n.old = bytes.Clone(content)
		}
	}
}

// lastApplied returns the last log index applied by the machine's most recent process.
func (w *world) lastApplied(m *machine) uint64 {
	for _, c := range slices.Backward(w.commits) {
		if c.Member == m.Name && c.Life == m.Incarnation {
			return c.LogIndex
		}
	}
	return 0
}

// checkOldData checks that a rejoining server keeps its old data until it has received a new copy.
func (f *formation) checkOldData(m *machine) {
	n := m.node
	old := n.old
	n.old = nil
	if len(old) == 0 || f.w.lastApplied(m) >= n.applied {
		return
	}
	if !slices.ContainsFunc(m.Disk.Files(""), func(path string) bool {
		content, _ := m.Disk.ReadFile(path)
		return bytes.HasPrefix(content, old)
	}) {
		f.w.violate(anomaly.DurabilityViolation, m,
			"%s deleted its data up to log index %d in order to rejoin before receiving a new copy",
			m.Name, n.applied)
	}
}

// addEvidence adds the nodes and their addresses to the input of the checkers.
func (f *formation) addEvidence(run *jepsen.Run) {
	setup := &f.w.plan.Formation
	run.Formation = &jepsen.Formation{
		Expect:      setup.Expect,
		Due:         f.w.readBackAt,
		CreatesRoot: setup.Mode == plan.FormHTTP,
		Lost:        map[string]bool{},
		Learners:    map[string]bool{},
	}
	for _, l := range f.lives {
		run.Formation.Nodes = append(run.Formation.Nodes, l.NodeLife)
	}
	for _, m := range f.s.members {
		run.Formation.Lost[m.Name] = m.node.lost
		run.Formation.Learners[m.Name] = m.node.learner
		for _, addr := range m.node.addrs {
			run.Addrs[addr] = m.Name
		}
	}
	run.Management = slices.Concat(run.Management, f.accessRequests)
}
