package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim"
)

// Summary describes a run in plain English.
type Summary struct {
	Title string   // the run and its result in one sentence
	Facts []string // reproduction details and totals
	Lines []Line   // ordered by time
	// Diagnosis is nil if the run passed.
	Diagnosis *Diagnosis
	// Checked lists the checkers that ran.
	Checked string
}

// Line is one event of the run.
type Line struct {
	At   int64  `json:"at"`   // virtual nanoseconds
	Kind string `json:"kind"` // leader, fault, process, snapshot, operation, event, note
	Text string `json:"text"`
	// Op is an index into the history, and Fault is an index into Recording.Faults. Each is -1 if not applicable.
	Op    int `json:"op"`
	Fault int `json:"fault"`

	member   string // the affected member, if any
	election bool   // whether the member becomes the leader
}

// Limits for the summary of a failed run.
const (
	maxKeyOps  = 8               // additional operations shown for the finding's key
	maxChanges = 24              // number of lines above which old lines are omitted
	lookBack   = 5 * time.Second // how far before the finding lines are kept
)

// summarizer collects the lines of a summary.
type summarizer struct {
	src   *Source
	focus *focus
	lines []Line
}

// Summarize returns the summary of a run.
func Summarize(src *Source) *Summary { return summarize(src, focusOn(src)) }

func summarize(src *Source, f *focus) *Summary {
	t := &summarizer{src: src, focus: f}
	s := &Summary{Title: t.title(), Facts: t.facts(), Checked: checked(src.Report)}
	t.leaders()
	t.faults()
	t.acts()
	t.snapshots()
	t.restores()
	t.order()
	if f != nil {
		s.Diagnosis = t.diagnose()
		t.cutToFocus()
		t.operations()
	}
	t.order()
	s.Lines = t.lines
	return s
}

func (t *summarizer) order() {
	slices.SortStableFunc(t.lines, func(a, b Line) int { return cmp.Compare(a.At, b.At) })
}

func (t *summarizer) add(at int64, kind, format string, args ...any) *Line {
	t.lines = append(t.lines, Line{At: at, Kind: kind, Text: fmt.Sprintf(format, args...), Op: -1, Fault: -1})
	return &t.lines[len(t.lines)-1]
}

// addChange adds a line about a member, which is the first operand of the format.
func (t *summarizer) addChange(at int64, kind, format, member string, args ...any) *Line {
	line := t.add(at, kind, format, append([]any{member}, args...)...)
	line.member = member
	return line
}

// member returns the name of the member with the given client URL.
func (t *summarizer) member(url string) string {
	if r := t.src.Recording.Run; r != nil && r.Addrs[url] != "" {
		return r.Addrs[url]
	}
	return url
}

func (t *summarizer) title() string {
	rep := t.src.Report
	outcome := "passed: no violations found"
	if t.focus != nil {
		outcome = "failed: " + string(t.focus.finding.Kind)
	}
	return fmt.Sprintf("%d members, %s of load, %s — %s.",
		rep.Plan.Nodes, jepsen.Duration(rep.Plan.EndNanos), count(len(t.src.Recording.Faults), "fault"), outcome)
}

func (t *summarizer) facts() []string {
	if t.src.Settings != nil {
		return t.src.Settings
	}
	rep := t.src.Report
	work := make([]string, 0, len(rep.Plan.Workloads))
	for _, w := range rep.Plan.Workloads {
		work = append(work, fmt.Sprintf("%s×%d", w.Name, w.Clients))
	}
	facts := []string{
		fmt.Sprintf("seed 0x%x, module %s, hash 0x%016x", rep.Seed, rep.Module, rep.Hash),
		fmt.Sprintf("clients: %s; operations: %d ok, %d failed, %d unknown; leader changes: %d; snapshots installed: %d",
			strings.Join(work, ", "), rep.OK, rep.Failed, rep.Unknown, rep.Stats.LeaderChanges, rep.Stats.Installs),
	}
	if rep.Before != "" {
		facts = append(facts,
			fmt.Sprintf("upgraded from an earlier version, module %s: %s", rep.Before, rep.Plan.Upgraded()))
	}
	return facts
}

// count formats a number with its noun.
func count(n int, noun string) string {
	switch n {
	case 0:
		return "no " + noun + "s"
	case 1:
		return "one " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// checked lists the checkers of the history by result, with the number of operations that each has checked.
func checked(rep *sim.Report) string {
	var groups []string
	for _, group := range []struct {
		verdict jepsen.Verdict
		label   string
	}{
		{verdict: jepsen.Illegal, label: "failed"},
		{verdict: jepsen.Timeout, label: "timed out"},
		{verdict: jepsen.Legal, label: "passed"},
	} {
		var names []string
		for _, c := range rep.Checks {
			if c.Verdict == group.verdict && (c.Operations > 0 || c.Verdict != jepsen.Legal) {
				names = append(names, fmt.Sprintf("%s (%d)", c.Checker, c.Operations))
			}
		}
		if len(names) > 0 {
			groups = append(groups, strings.Join(names, ", ")+" "+group.label)
		}
	}
	return strings.Join(groups, "; ")
}

// leaders adds a line each time a member gains or loses leadership.
func (t *summarizer) leaders() {
	if t.src.Recording.Run == nil {
		return
	}
	leads := map[string]jepsen.Role{} // keyed by member; never iterated
	for _, r := range t.src.Recording.Run.Roles {
		switch {
		case r.State == "leader":
			t.addChange(r.At, "leader", "%s becomes leader in term %d.", r.Member, r.Term).election = true
			leads[r.Member] = r
		case leads[r.Member].Life == r.Life: // skip leaders that crashed, because the crash has its own line
			t.addChange(r.At, "leader", "%s steps down as leader of term %d%s.",
				r.Member, leads[r.Member].Term, t.deposedBy(r, leads[r.Member].Term))
			delete(leads, r.Member)
		}
	}
}

// deposedBy returns a phrase about the message that showed a leader of the given term that it had been replaced, if any.
func (t *summarizer) deposedBy(r jepsen.Role, term uint64) string {
	m := t.firstReceived(r.Member, r.At, func(f sim.Frame) bool { return f.Term > term && f.Kind != sim.FramePreVote })
	if m == nil {
		return ""
	}
	kind := string(m.Frame.Kind)
	if m.Frame.Kind == sim.FrameAppend && m.Frame.Entries == 0 {
		kind = "heartbeat"
	}
	return fmt.Sprintf(" after %s's %s of term %d", t.src.Recording.Members[m.From], kind, m.Frame.Term)
}

func (t *summarizer) faults() {
	for i := range t.src.Recording.Faults {
		f := &t.src.Recording.Faults[i]
		line := t.add(f.At, "fault", "%s (%s).", effect(f), named(f))
		line.Fault = i
		line.member = f.Member
		if f.End > f.At {
			t.add(f.End, "fault", "%s, which began at %s, ends.", named(f), jepsen.Seconds(f.At)).Fault = i
		}
	}
}

// acts adds lines about processes and disks.
func (t *summarizer) acts() {
	acts := t.src.Recording.Events
	for i, a := range acts {
		isMember := slices.Contains(t.src.Recording.Members, a.Who)
		switch a.What {
		case "killed":
			dark := slices.ContainsFunc(acts[i:min(i+4, len(acts))], func(b sim.TimelineEvent) bool {
				return b.What == "power-off" && b.Who == a.Who && b.At == a.At
			}) ||
				slices.ContainsFunc(acts[max(i-4, 0):i], func(b sim.TimelineEvent) bool {
					return b.What == "power-off" && b.Who == a.Who && a.At-b.At < int64(time.Millisecond)
				})
			if !dark {
				t.addChange(a.At, "process", "%s is killed.", a.Who)
			}
		case "power-off":
			t.addChange(a.At, "process", "%s loses power (%s).", a.Who, a.Detail)
		case "upgrade":
			t.addChange(a.At, "process", "%s is upgraded: %s.", a.Who, a.Detail)
		case "restart":
			if isMember {
				t.addChange(a.At, "process", "%s restarts.", a.Who)
			}
		case "rot":
			t.addChange(a.At, "process", "%s's disk corrupts %s.", a.Who, a.Detail)
		case "EIO", "ENOSPC":
			t.addChange(a.At, "process", "%s's %s fails.", a.Who, a.Detail)
		case "exit":
			if isMember {
				t.addChange(a.At, "process", "%s exits: %s.", a.Who, a.Detail)
			}
		case "excused":
			t.addChange(a.At, "process", "The exit of %s is expected, %s.", a.Who, a.Detail)
		case "violation":
			t.add(a.At, "note", "The simulator reports a violation: %s.", clip(a.Detail))
		case "quiet":
			t.add(a.At, "note", "The quiet period begins, and no more faults are injected.")
		case "core":
			t.add(a.At, "note", "Liveness mode: %s.", a.Detail)
		}
	}
}

// snapshots adds a line for each snapshot that a member installed.
func (t *summarizer) snapshots() {
	run := t.src.Recording.Run
	if run == nil {
		return
	}
	type life struct {
		member string
		n      int
	}
	begun := map[life]int64{} // when each process first reported a role; never iterated
	for _, r := range run.Roles {
		if at := (life{member: r.Member, n: r.Life}); begun[at] == 0 {
			begun[at] = r.At
		}
	}
	for i := range run.Commits {
		c := &run.Commits[i]
		if at := begun[life{member: c.Member, n: c.Life}]; c.Restored && at > 0 && c.At > at {
			t.addChange(c.At, "snapshot", "%s installs a snapshot: log index %d, X-Etcd-Index %d.",
				c.Member, c.LogIndex, c.StoreIndex)
		}
	}
}

// restores adds a line for each restore that may have taken effect, because it explains why earlier writes are gone.
func (t *summarizer) restores() {
	for i := range t.src.Recording.History {
		if o := &t.src.Recording.History[i]; o.Op.Restores() && o.Outcome != jepsen.Fail {
			t.operation(i)
		}
	}
}

// cutToFocus removes all lines after the finding and, if there are too many, those long before it.
func (t *summarizer) cutToFocus() {
	f := t.focus
	t.lines = slices.DeleteFunc(t.lines, func(l Line) bool { return l.At > f.finding.At })
	if len(t.lines) <= maxChanges {
		return
	}
	from := f.from - int64(lookBack)
	n := 0
	for n < len(t.lines) && (t.lines[n].At < from || len(t.lines)-n > 2*maxChanges) {
		n++
	}
	if n <= 1 {
		return
	}
	var kept []Line
	if election := jepsen.LastWhere(t.lines[:n], func(l *Line) bool { return l.election }); election != nil {
		kept = append(kept, *election) // shows the initial leader
	}
	kept = append(kept, Line{
		At:    t.lines[n-1].At,
		Kind:  "note",
		Op:    -1,
		Fault: -1,
		Text:  fmt.Sprintf("(%s omitted)", count(n-len(kept), "line")),
	})
	t.lines = append(kept, t.lines[n:]...)
}

// operations adds the finding's operations and the most recent earlier operations on the same key.
func (t *summarizer) operations() {
	f, h := t.focus, t.src.Recording.History
	var before []int
	for i := range h {
		if concerns(&h[i], f.finding.Key) && h[i].Call <= f.finding.At && !slices.Contains(f.ops, i) && informative(&h[i]) {
			before = append(before, i)
		}
	}
	slices.SortStableFunc(before, func(a, b int) int { return cmp.Compare(h[a].Call, h[b].Call) })
	before = before[max(len(before)-maxKeyOps, 0):]
	for _, i := range append(before, f.ops...) {
		if listed := slices.ContainsFunc(t.lines, func(l Line) bool { return l.Op == i }); !listed { // see restores
			t.operation(i)
		}
	}
}

// operation adds a line for the operation at index i of the history.
func (t *summarizer) operation(i int) {
	o := &t.src.Recording.History[i]
	t.add(o.Call, "operation", "%s; %s.", t.describeRequest(o), t.describeResult(o)).Op = i
}

// informative reports whether an operation reveals or may have changed the state.
func informative(o *jepsen.Operation) bool {
	return o.Outcome == jepsen.OK && o.Op != jepsen.Watch && o.Op != jepsen.Stream ||
		o.Outcome == jepsen.Unknown && !o.Op.Reads()
}
