package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/cluster"
	"holdfast/jepsen/suite"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
)

// noted handles a note in a run with a formation and reports whether it consumed the note. It consumes the notes for
// the majority and configuration checks, because those checks assume a single cluster with fixed addresses.
func (f *formation) noted(p *process, kind note.Kind, b []byte) (handled bool, err error) {
	n := p.m.node
	switch kind {
	case note.Identity:
		if p.m == f.s.drill {
			break
		}
		known := n.life.Cluster != ""
		n.life.Cluster, n.life.member, _ = strings.Cut(string(b), " ")
		if !known {
			f.w.timeline.line(p.Now(), p.m.Name, "member", fmt.Sprintf("%s of cluster %s", n.life.member, n.life.Cluster))
		}
		if n.member != "" && n.member != n.life.member {
			f.w.joined = append(f.w.joined, jepsen.Joined{Member: p.m.Name, At: n.life.From})
		}
		n.member = n.life.member
		n.life.updateVotes()
	case note.Connected:
		n.life.connected = true
	case note.Configuration:
		var c jepsen.Configuration
		err = json.Unmarshal(b, &c)
		if c.Stage == jepsen.Applied { // a response may refer to this entry's index
			c.Member = p.m.Name
			c.Life = p.m.Incarnation
			c.At = p.Now()
			f.w.reported = append(f.w.reported, c)
		} else if err == nil {
			n.life.used = c.Servers
			n.life.updateVotes()
		}
	case note.Operator:
		var r operator.Report
		err = json.Unmarshal(b, &r)
		f.w.timeline.line(p.Now(), p.m.Name, "operator", fmt.Sprintf("%s %s: %s %s", r.Method, r.Path, r.Outcome, r.Detail))
		then := f.then[slices.Index(f.s.operators, p.m)]
		f.w.At(p.Now(), func() { then(r.Outcome == operator.Done) })
	case note.Role:
		f.checkOldData(p.m)
		return false, nil
	case note.Storing, note.Table, note.Vote:
	default:
		return false, nil
	}
	return true, err
}

func (l *nodeLife) updateVotes() {
	l.Votes = slices.ContainsFunc(l.used, func(s jepsen.MemberInfo) bool {
		return s.Votes && strings.TrimLeft(s.ID, "0") == l.member
	})
}

// rememberData saves the largest data file of a server that has just left its cluster.
func (f *formation) rememberData(m *machine) {
	n := m.node
	n.old = nil
	n.applied = f.w.lastApplied(m)
	for _, path := range m.Disk.Files(m.Name + ".data/raft") {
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
		f.w.violate("%s: deleted its data up to log index %d in order to rejoin before receiving a new copy",
			m.Name, n.applied)
	}
}

// formationCheckers lists the standard checkers that also apply to the main cluster in a run with a formation.
var formationCheckers = []string{
	"invariants", "order", "in-order", "watch", "ttl", "local-reads", "linearizable", "responses",
}

// check runs the formation checkers on the whole run, and the standard checkers on the main cluster only.
func (f *formation) check(run *jepsen.Run, limits jepsen.Limits) (out []jepsen.Result) {
	run.Formation = &jepsen.Formation{Expect: f.w.plan.Formation.Expect, Due: f.w.readBackAt}
	for _, l := range f.lives {
		run.Formation.Nodes = append(run.Formation.Nodes, l.NodeLife)
	}
	for _, m := range f.s.members {
		run.Absent[m.Name] = m.node.lost
	}
	for _, c := range cluster.FormationCheckers() {
		out = append(out, c.Check(run, jepsen.Limits{}))
	}
	first := run.FirstWrite()
	if first == nil {
		return out
	}
	outside := func(member string, life int) bool {
		return !slices.ContainsFunc(f.lives, func(l *nodeLife) bool {
			return l.Name == member && l.number == life && l.Cluster == first.Cluster
		})
	}
	own := *run
	own.Commits = slices.DeleteFunc(slices.Clone(run.Commits), func(c jepsen.Commit) bool {
		return outside(c.Member, c.Life)
	})
	own.Configurations = slices.DeleteFunc(slices.Clone(run.Configurations), func(c jepsen.Configuration) bool {
		return outside(c.Member, c.Life)
	})
	own.Roles = slices.DeleteFunc(slices.Clone(run.Roles), func(r jepsen.Role) bool { return outside(r.Member, r.Life) })
	own.History = slices.DeleteFunc(slices.Clone(run.History), func(o jepsen.Operation) bool {
		n := run.NodeOf(&o)
		return o.Denied() || n != nil && n.IntendedCluster != "" && o.Call >= n.From || o.Cluster != "" && o.Cluster != first.Cluster
	})
	// A client agent may switch servers between requests, so per-member read guarantees do not apply to it.
	direct := own
	direct.History = slices.DeleteFunc(slices.Clone(own.History), func(o jepsen.Operation) bool {
		n := run.NodeOf(&o)
		return n != nil && n.Agent
	})
	for _, c := range suite.Checkers() {
		switch {
		case c.Name == "local-reads":
			out = append(out, c.Check(&direct, limits))
		case slices.Contains(formationCheckers, c.Name):
			out = append(out, c.Check(&own, limits))
		}
	}
	return out
}
