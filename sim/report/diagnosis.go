package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/sim"
	"holdfast/sim/fault"
)

// Limits that keep a diagnosis short. The timeline has the rest.
const (
	maxStatement   = 600 // bytes
	maxEvidence    = 4
	maxLeadFaults  = 3
	maxLeadChanges = 4 // leader changes, crashes, restarts and snapshot installs
)

// Diagnosis explains a failed run in a few lines.
type Diagnosis struct {
	// Anomaly is the capitalized standard name of the anomaly, such as "Stale read".
	Anomaly string `json:"anomaly"`
	// Statement describes what happened, and Guarantee what should have happened.
	Statement string `json:"statement"`
	Guarantee string `json:"guarantee"`
	// Evidence holds the operations and member events that prove the anomaly, ordered by time.
	Evidence []Line `json:"evidence"`
	// LeadUp holds the closest preceding faults and their effects, ordered by time. Unless the run was shrunk, some of
	// them may be unrelated to the anomaly.
	LeadUp []Line `json:"lead_up"`
}

// diagnose explains the finding. t.lines must hold the events of the whole run, ordered by time.
func (t *summarizer) diagnose() *Diagnosis {
	f := t.focus.finding
	name := string(f.Kind)
	return &Diagnosis{
		Anomaly:   strings.ToUpper(name[:1]) + name[1:],
		Statement: sentence(f.Detail, maxStatement) + t.deposedLeader(),
		Guarantee: f.Kind.Guarantee(),
		Evidence:  t.evidence(),
		LeadUp:    t.leadUp(),
	}
}

// deposedLeader returns an additional sentence if a leader that had been replaced served the invalid operation.
func (t *summarizer) deposedLeader() string {
	rec := t.src.Recording
	if t.focus.main < 0 || rec.Run == nil {
		return ""
	}
	o := &rec.History[t.focus.main]
	member := t.member(o.Member)
	own := jepsen.LastWhere(rec.Run.Roles, func(r *jepsen.Role) bool { return r.Member == member && r.At <= o.Return })
	leader := jepsen.LastWhere(rec.Run.Roles, func(r *jepsen.Role) bool { return r.State == "leader" && r.At <= o.Call })
	if o.Outcome != jepsen.OK || own == nil || leader == nil || own.State != "leader" || own.Term >= leader.Term {
		return ""
	}
	return fmt.Sprintf(" %s still acted as the leader, although %s had been elected %v before the request.",
		member, leader.Member, jepsen.Duration(o.Call-leader.At))
}

// evidence describes what the finding cites.
func (t *summarizer) evidence() []Line {
	f := t.focus.finding
	list := &summarizer{src: t.src}
	for _, e := range f.Evidence[:min(len(f.Evidence), maxEvidence)] {
		if i := find(t.src.Recording.History, e.Process, e.At); e.Operation && i >= 0 {
			list.operation(i)
			continue
		}
		list.add(e.At, "event", "%s", sentence(e.Text, maxText))
		if f.Kind == anomaly.Divergence && e.LogIndex != 0 {
			list.unreplicatedEntry(e)
		}
	}
	list.order()
	return list.lines
}

// unreplicatedEntry adds a line if a member applied an entry that did not come from the leader of the entry's term.
func (t *summarizer) unreplicatedEntry(applied anomaly.Evidence) {
	rec := t.src.Recording
	index := applied.LogIndex
	write := jepsen.LastWhere(rec.LogWrites, func(w *sim.LogWrite) bool {
		return w.Member == applied.Member && w.At <= applied.At && w.First <= index && index <= w.Last
	})
	if write == nil || rec.MessagesOmitted > 0 {
		return
	}
	leader := jepsen.LastWhere(rec.Run.Roles, func(r *jepsen.Role) bool { return r.State == "leader" && r.Term == write.Term })
	received := t.firstReceived(write.Member, write.At, func(f sim.Frame) bool {
		return f.Term >= write.Term && f.Index < index && index <= f.Index+f.Entries
	})
	if leader != nil && leader.Member != write.Member && received == nil {
		t.add(write.At, "event", "%s writes its own log entry %d with term %d, although %s is the leader of that term.",
			write.Member, index, write.Term, leader.Member)
	}
}

// firstReceived returns the first matching message that a member had received by the given time, or nil.
func (t *summarizer) firstReceived(member string, by int64, matches func(sim.Frame) bool) (first *sim.Message) {
	rec := t.src.Recording
	for i := range rec.Messages {
		m := &rec.Messages[i]
		if rec.Members[m.To] == member && m.Arrived > 0 && m.Arrived <= by && matches(m.Frame) {
			first = m
			by = m.Arrived
		}
	}
	return first
}

// leadUp selects the faults and changes that precede the finding most closely. It prefers the members in the evidence.
func (t *summarizer) leadUp() []Line {
	var faults, changes []Line
	for _, l := range t.lines {
		switch {
		case l.At > t.focus.finding.At || l.Kind == "note":
		case l.Fault < 0:
			if slices.Contains(t.src.Recording.Members, l.member) {
				changes = append(changes, l)
			}
		case l.At == t.src.Recording.Faults[l.Fault].At:
			l.Text = effect(&t.src.Recording.Faults[l.Fault]) + "."
			faults = append(faults, l)
		}
	}
	list := &summarizer{lines: slices.Concat(t.closest(faults, maxLeadFaults), t.closest(changes, maxLeadChanges))}
	if len(faults) == 0 {
		list.add(t.focus.finding.At, "note", "No fault has been injected so far.")
	}
	list.order()
	return list.lines
}

// Weights that rank the lines of the lead-up.
const (
	// uninvolvedFactor is how much more distant a line counts if its member does not appear in the evidence.
	uninvolvedFactor = 4
	// minDistance is added to every distance, so that the factors also rank the faults that are still active.
	minDistance = int64(500 * time.Millisecond)
)

// closest returns the lines that are closest to the finding, up to the limit. A fault counts until it is healed.
func (t *summarizer) closest(lines []Line, limit int) (kept []Line) {
	f := t.focus.finding
	rank := func(i int) (int, int64) {
		l := lines[i]
		factor := int64(1)
		if l.Fault >= 0 {
			injected := &t.src.Recording.Faults[l.Fault]
			factor = distanceFactor(injected.Action, f.Kind)
			l.At = max(l.At, injected.End)
		}
		if !slices.ContainsFunc(f.Evidence, func(e anomaly.Evidence) bool { return e.Member == l.member }) {
			factor *= uninvolvedFactor
		}
		return 0, factor * (minDistance + max(f.At-l.At, 0))
	}
	for _, i := range nearest(len(lines), limit, rank) {
		kept = append(kept, lines[i])
	}
	return kept
}

// distanceFactor returns how much more distant a fault counts than a typical cause of the anomaly. The factor is
// highest for faults that merely change the timing.
func distanceFactor(action fault.Action, kind anomaly.Kind) int64 {
	var typical []anomaly.Kind
	switch action {
	case fault.SlowLink, fault.LossyLink, fault.SlowDisk, fault.SlowProcess, fault.ClockRate:
		return 64
	case fault.ClockStep:
		typical = []anomaly.Kind{anomaly.ClockJump, anomaly.PrematureExpiry, anomaly.LateExpiry, anomaly.WrongTimestamp}
	case fault.DiskError, fault.DamageFile, fault.DamageDisk, fault.PowerCut:
		typical = []anomaly.Kind{anomaly.DurabilityViolation, anomaly.LostWrite, anomaly.LostVote, anomaly.LostBackup}
	}
	if slices.Contains(typical, kind) {
		return 1
	}
	return 8
}

// sentence abbreviates a text to about limit bytes, and ends it with a period or an ellipsis.
func sentence(text string, limit int) string {
	return truncate(strings.TrimRight(abbreviateRuns(text), ":.")+".", limit)
}
