package sim

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/suite"
	"holdfast/node"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/limits"
)

// noted dispatches a note, which is a report from a process to the host.
func (w *world) noted(p *process, kind note.Kind, b []byte) {
	if p.onNote != nil {
		p.onNote(kind, b)
		return
	}
	if p.m.isForeign() {
		p.notedByForeign(kind, string(b))
		return
	}
	var err error
	if w.formation != nil {
		handled := false
		handled, err = w.formation.noted(p, kind, b)
		if handled {
			kind = 0
		}
	}
	switch kind {
	case note.History:
		w.history = append(w.history, b...)
	case note.Idle:
		w.onIdle(p)
	case note.Expirations:
		w.onExpirations(decodeNote[suite.Expirations](p.m, b))
	case note.Identity:
		p.m.checkStaticID(string(b))
	case note.Role:
		err = w.notedRole(p, string(b))
	case note.Commit:
		err = w.notedCommit(p, b)
	case note.Stamps:
		err = w.notedStamps(p, b)
	case note.Reached:
		w.location.checker.observe(decodeNote[note.Position](p.m, b))
	case note.Vote:
		err = w.notedVote(p, string(b))
	case note.Probe:
		err = w.notedProbe(p, string(b))
	case note.Storing:
		w.readClock(p.m)
		err = w.notedStoring(p, string(b))
	case note.Synced:
		err = p.notedSynced(string(b))
	case note.ReadArrived:
		p.notedReadArrived(string(b))
	case note.ReadServed:
		err = p.notedReadServed(string(b))
	case note.ChangeArrived:
		p.notedChangeArrived()
	case note.ChangeAccepted:
		err = p.notedChangeAccepted(b)
	case note.Configuration:
		if w.rollout != nil {
			w.rollout.checker.noteVoters()
		}
		err = w.notedConfiguration(p, b)
	case note.Table:
		err = w.notedTable(p, b)
	case note.Operator:
		err = w.notedOperator(p, b)
	case note.Access:
		err = w.notedAccess(p, b)
	case note.State:
		err = w.notedState(p, string(b))
	}
	if err != nil {
		w.violate(anomaly.Inconclusive, p.m, "%s sent a malformed note: %v", p.m.Name, err)
	}
}

func (w *world) notedRole(p *process, text string) error {
	r := jepsen.Role{Member: p.m.Name, Life: p.m.Incarnation, At: p.Now()}
	if _, err := fmt.Sscanf(text, "%s %d", &r.State, &r.Term); err != nil {
		return err
	}
	w.roles = append(w.roles, r)
	w.readClock(p.m)
	p.term = r.Term
	p.checkRole(r)
	p.m.membership.ran = true
	p.m.configurations.leads = 0
	if r.State == "leader" {
		p.m.configurations.leads = r.Term
	}
	w.mixedRole(p, r.State)
	w.timeline.line(p.Now(), p.m.Name, r.State, fmt.Sprintf("term %d", r.Term))
	if p.m.cond.destroyed == wiped {
		w.violate(anomaly.DurabilityViolation, p.m,
			"%s rejoined the cluster as %s in term %d although its disk was wiped",
			p.m.Name, r.State, r.Term)
	}
	switch {
	case r.State == "leader":
		if w.leader != nil && w.leader != p.m {
			w.reached(probeTwoLeaders)
			w.onTransition(w.leader)
		}
		// A delayed candidate can win its term after a later term has begun.
		if w.leader == nil || w.leader.configurations.leads < r.Term {
			w.leader = p.m
		}
		w.counts.Leaders++
		w.clusterTime.noteElection(p, r.Term)
		w.onTransition(p.m)
		w.onEvent(fault.Elected, p.m)
	case w.leader == p.m:
		w.onTransition(p.m)
		w.leader = nil
	}
	return nil
}

// checkRole checks that a member's new role rests on durable state, and records the end of its leadership.
func (p *process) checkRole(r jepsen.Role) {
	w := p.m.w
	if !p.checked && !p.earlier && !w.toys {
		p.checked = true
		p.checkOpenedLog()
		p.checkDamageIsHarmless(r.Term)
	}
	p.checkTermSynced(r.Term)
	p.voteTerm = min(p.voteTerm, r.Term) // the process may have rejoined as a new member
	if l := p.leading(); l != nil && r.State != "leader" {
		l.ended = w.nextInstant()
	}
}

func (w *world) notedProbe(p *process, name string) error {
	if limit, ok := strings.CutPrefix(name, "limit "); ok && limits.ByName(limit) >= 0 {
		w.reached(name)
		return nil
	}
	if !slices.Contains(node.Probes(), node.Probe(name)) && name != string(node.ProbeFeatureLevel) {
		return fmt.Errorf("unknown probe %.64q", name)
	}
	w.reached(name)
	w.timeline.line(p.Now(), p.m.Name, "probe", name)
	return nil
}

func (w *world) notedVote(p *process, text string) error {
	v := jepsen.Vote{Member: p.m.Name, Life: p.m.Incarnation, At: p.Now()}
	how := ""
	if _, err := fmt.Sscanf(text, "%d %s %s", &v.Term, &v.Candidate, &how); err != nil {
		return err
	}
	v.ReadBack = how == "read-back"
	w.votes = append(w.votes, v)
	p.voteTerm = v.Term
	p.checkVoteSynced(v.Term)
	w.mixedVote(p, v.ReadBack)
	return nil
}

func (w *world) notedCommit(p *process, b []byte) error {
	a, err := note.DecodeApplied(b)
	if err != nil {
		return err
	}
	c := jepsen.Commit{
		Member: p.m.Name, Life: p.m.Incarnation, At: p.Now(), LogIndex: a.Index, Term: a.Term, Hash: a.Hash,
		StoreIndex: a.StoreIndex, Now: int64(a.Now), Session: a.Session, Restored: a.Restored, Quota: int64(a.Quota),
	}
	p.last = logEntry{index: c.LogIndex, term: c.Term}
	p.noteCommitted(c.LogIndex)
	if c.Restored {
		p.durable.settle(c.LogIndex)
		w.installed = max(w.installed, c.LogIndex)
		p.m.configurations.restored(c.LogIndex, c.Life)
		w.onTransition(p.m)
		w.onEvent(fault.Install, p.m)
	} else {
		if p.durable.hasUnsynced(c.LogIndex) {
			w.onEvent(fault.EarlyApply, p.m)
			err = p.durable.noteCommands(a.Entry)
		}
		w.configurations.commits(c.Term)
		if !p.applied && p.m.Incarnation > 1 {
			w.onEvent(fault.Replay, p.m)
		}
		p.applied = true
		p.firstAppliedAt = cmp.Or(p.firstAppliedAt, p.m.w.Now())
	}
	if a.Swapped != nil {
		p.durable.changed = "the data by a restore"
	}
	p.checkChangeSynced(c.LogIndex)
	if c.LogIndex > w.applied {
		if !c.Restored {
			w.checkMajority(p, logEntry{index: c.LogIndex, term: c.Term})
		}
		err = errors.Join(err, w.clusterTime.check(p, a), w.checkCreation(p, a))
		if w.rollout != nil {
			w.rollout.checker.check(p, a)
		}
		w.applied = c.LogIndex
		w.onEvent(fault.Commit, p.m)
	}
	if c.Restored {
		w.timeline.line(p.Now(), p.m.Name, "restored",
			fmt.Sprintf("log index %d, X-Etcd-Index %d", c.LogIndex, c.StoreIndex))
	}
	c.Events = jepsen.EventsOf(a.Events, a.Swapped)
	c.Entry = a.Entry
	for _, r := range a.Results {
		c.Results = append(c.Results, jepsen.CommandResult(r))
	}
	w.commits = append(w.commits, c)
	if a.Swapped != nil {
		what := "restored the store from"
		if a.Swapped.Table != "" {
			what = "restored table " + a.Swapped.Table + " from"
		}
		w.timeline.line(p.Now(), p.m.Name, "archive",
			fmt.Sprintf("%s X-Etcd-Index %d, at index %d", what, a.Swapped.From, a.Swapped.Index))
		w.onEvent(fault.RestoreApplied, p.m)
	}
	w.mixedCommit(p, c.Restored)
	return err
}

func (w *world) notedStamps(p *process, b []byte) error {
	commit := jepsen.LastWhere(w.commits, func(c *jepsen.Commit) bool { return c.Member == p.m.Name })
	return json.Unmarshal(b, &commit.Stamps)
}

// readClock records the wall clock of a machine; see jepsen.Run.Clocks.
func (w *world) readClock(m *machine) {
	at := w.Now()
	if m.proc != nil {
		at = max(at, m.proc.Now()) // a process and its clock run ahead of the world during a turn
	}
	m.clockReadings = append(m.clockReadings, jepsen.ClockReading{At: at, UnixMilli: m.WallClock().UnixMilli()})
}

func (w *world) notedAccess(p *process, b []byte) error {
	a := jepsen.Access{}
	if err := json.Unmarshal(b, &a); err != nil {
		return err
	}
	a.Member = p.m.Name
	a.Life = p.m.Incarnation
	a.At = p.Now()
	if !slices.ContainsFunc(w.access, func(known jepsen.Access) bool { return known.Is.Revision >= a.Is.Revision }) {
		w.timeline.line(p.Now(), p.m.Name, "auth", a.Summary())
	}
	if slices.ContainsFunc(w.access, func(known jepsen.Access) bool {
		return known.Is.Revision+1 == a.Is.Revision && revokes(&known.Is, &a.Is)
	}) {
		w.onEvent(fault.Revocation, p.m)
	}
	w.access = append(w.access, a)
	p.durable.changed = "the users or roles"
	return nil
}

// reportedState is the first kernel state reported for a log index.
type reportedState struct {
	index        uint64
	member, text string
}

// notedState checks that members have the same state at a log index, whether they have replayed the log or loaded a
// snapshot. The history hash covers only the results of commands.
func (w *world) notedState(p *process, text string) error {
	number, text, _ := strings.Cut(strings.ReplaceAll(text, "[]", "null"), " ")
	index, err := strconv.ParseUint(number, 10, 64)
	switch first := &w.states[index/note.StateInterval%uint64(len(w.states))]; {
	case err != nil || len(w.plan.Upgrades) > 0: // states can differ across versions
	case index > first.index:
		*first = reportedState{index: index, member: p.m.Name, text: text}
	case index == first.index && text != first.text:
		w.violate(anomaly.Divergence, p.m, "%s and %s have different states at log index %d: %s, but %s",
			first.member, p.m.Name, index, excerpt(first.text, text), excerpt(text, first.text))
	}
	return err
}

// excerpt returns the part of a state around its first difference from another state, without JSON punctuation.
func excerpt(state, other string) string {
	const margin = 40
	i := 0
	for i < min(len(state), len(other)) && state[i] == other[i] {
		i++
	}
	plain := strings.NewReplacer(`"`, "", "{", "", "}", "", ":", " ", ",", ", ")
	return `"…` + plain.Replace(state[max(i-margin, 0):min(i+margin, len(state))]) + `…"`
}

// violate records that a machine violated an invariant that the host checks independently of the client history.
func (w *world) violate(kind anomaly.Kind, m *machine, format string, args ...any) {
	f := anomaly.New(kind, w.Now(), format, args...)
	w.timeline.line(w.Now(), "all", "violation", f.Detail)
	list := &w.violations
	if kind == anomaly.Unavailability || kind == anomaly.StalledReplica || kind == anomaly.HungShutdown {
		list = &w.unrecovered
	}
	if len(*list) < maxViolations {
		if kind == anomaly.UnsafeCommit || kind == anomaly.Divergence || kind == anomaly.StalledReplica {
			f.Cite(w.lastCommit(m.Name))
		}
		f.Cite(w.lastRole(m.Name), anomaly.Event(m.Name, f.At, "The simulator detects the violation"))
		*list = append(*list, *f)
	}
}

// violate records a violation by a process that is checked. The message follows the name of its machine.
func (p *process) violate(kind anomaly.Kind, format string, args ...any) {
	if p.checked {
		p.m.w.violate(kind, p.m, "%s %s", p.m.Name, fmt.Sprintf(format, args...))
	}
}

// maxViolations bounds the number of violations that are kept.
const maxViolations = 20

// recoveredPanic appears in the log line that package httpd writes when it recovers from a panic.
var recoveredPanic = []byte("panic while serving a request")
