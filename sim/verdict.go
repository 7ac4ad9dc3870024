package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/cluster"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/etcdv3"
	"holdfast/jepsen/suite"
	"holdfast/sim/engine"
	"holdfast/sim/plan"
)

// evaluate determines the verdict of a run. If several verdicts apply, it picks the most serious.
func (w *world) evaluate(rep *Report, finished bool) error {
	history, err := jepsen.ReadHistory(bytes.NewReader(w.history))
	if err != nil {
		return fmt.Errorf("read client history: %w", err)
	}
	rep.count(history)
	w.recording.history(history)
	if rep.Diverged != nil {
		rep.Verdict = VerdictNondeterminism
		rep.Detail = "first difference: " + rep.Diverged.String()
		return nil
	}
	run := w.evidence(history, finished)
	w.recording.evidence(run)
	rep.Stats = w.stats(run)
	w.countProbes(run, &rep.Stats, w.stopRequests)
	rep.Probes = w.probeCounts
	if w.plan.RecoveryRun {
		w.measureFailoverExpirations(run)
	}
	if w.plan.HarmlessRun {
		run.OverdueSyncs = w.overdueSyncs()
	}
	rep.Measurements = w.measurements
	rep.Checks = checkWithinLimit(run)
	if w.plan.HarmlessRun {
		rep.Checks = append(rep.Checks, w.checkHarmless(run))
	}
	failed := mostSevereFailure(rep.Checks)
	late := []string(nil)
	for _, c := range rep.Checks {
		if c.Verdict == jepsen.Timeout {
			late = append(late, c.Checker)
		}
	}
	rep.CheckTimeouts = len(late)
	stuck := w.progress(run, finished)
	switch {
	case len(w.violations) > 0:
		rep.Verdict = VerdictSafety
		rep.Fired = "host"
		rep.Findings = w.violations
		rep.Detail = details(w.violations)
	case severity(failed.Checker) == safetyFailure:
		rep.Verdict = VerdictSafety
		rep.Fired = failed.Checker
		rep.Detail = findings(failed)
	case len(w.crashes) > 0:
		rep.Verdict = VerdictCrash
		rep.Fired = "crash"
		rep.Findings = w.crashes
		rep.Detail = details(w.crashes)
	case len(w.unrecovered) > 0:
		rep.Verdict = VerdictLiveness
		rep.Fired = "progress"
		rep.Findings = w.unrecovered
		rep.Detail = details(w.unrecovered)
	case failed.Checker != "":
		rep.Verdict = VerdictLiveness
		rep.Fired = failed.Checker
		rep.Detail = findings(failed)
	case w.stopped:
		rep.Verdict = VerdictOK
		rep.Detail = fmt.Sprintf("stopped at step %d; no violations so far", rep.Counts.Steps)
	case stuck != "":
		rep.Verdict = VerdictLiveness
		rep.Fired = "progress"
		rep.Findings = []anomaly.Finding{unavailability(run, history, stuck)}
		rep.Detail = stuck
	case len(late) > 0:
		rep.Verdict = VerdictTimeout
		rep.Fired = FiredLimit
		rep.Detail = fmt.Sprintf("checkers timed out: %s; use a shorter duration", strings.Join(late, ", "))
	case len(w.commits) == 0 && !w.toys:
		return fmt.Errorf("%w: no member applied any entry; check that the module is a Holdfast guest", ErrUntested)
	default:
		rep.Verdict = VerdictOK
		rep.Detail = checked(rep.Checks)
	}
	return nil
}

// formedChecker checks liveness. A crash takes precedence over such findings, because it would explain the missing
// responses.
const formedChecker = "formed"

// check runs the checkers. If there is no committed log, as with the toy members in tests, it skips the checkers that
// need one.
func check(run *jepsen.Run, limits jepsen.Limits) []jepsen.Result {
	var out []jepsen.Result
	if run.Formation != nil {
		for _, c := range cluster.FormationCheckers() {
			out = append(out, c.Check(run, limits))
		}
	}
	for _, c := range suite.Checkers() {
		if len(run.Commits) == 0 && c.Name != "linearizable" && c.Name != "local-reads" {
			continue
		}
		out = append(out, c.Check(run, limits))
	}
	return append(out, suite.CheckV3(run, limits)...)
}

// evidence assembles the input for the checkers.
func (w *world) evidence(history jepsen.History, finished bool) *jepsen.Run {
	absent := map[string]bool{} // never iterated
	for _, m := range w.machines {
		absent[m.Name] = m.absent()
	}
	keys, management, v3 := completePrefix(history, finished).Split()
	run := &jepsen.Run{
		History:        keys,
		Management:     management,
		V3:             v3,
		Access:         w.access,
		Commits:        w.commits,
		Roles:          w.roles,
		Votes:          w.votes,
		Joined:         w.joined,
		Ring:           w.plan.Knobs.HistoryEvents,
		Rho:            float64(engine.MaxDriftPPM) / 1e6,
		Tick:           w.plan.Knobs.Tick,
		QuietAt:        cmp.Or(w.healedAt, w.Now()),
		RecoveryLimit:  w.plan.RecoveryLimit(),
		End:            w.Now(),
		Stalls:         w.stalls,
		SlowSyncs:      w.slowSyncs,
		Outages:        w.outages,
		Absent:         absent,
		Clocks:         map[string][]jepsen.ClockReading{},
		ClientHost:     clientIP,
		Addrs:          map[string]string{},
		Complete:       finished,
		MinRingBytes:   w.plan.Limit(plan.MinHistoryBytes),
		SmallLimits:    w.plan.HasSmallLimits(),
		AutoCompaction: w.plan.AutoCompaction(),
		SmallBacklog:   w.plan.Limit(plan.V3BacklogBytes) > 0,
	}
	run.History = append(run.History, w.core.writes()...)
	run.Configurations = w.reported
	run.Tables = w.tables
	run.MemberRequests = w.memberRequests
	run.Unresponsive = w.silences
	if !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.ClockStepped() }) {
		run.Epoch = engine.EpochNanos
	}
	for _, m := range w.machines {
		run.Addrs[clientURL(m)] = m.Name
		run.Addrs[peerAddr(m)] = m.Name
		run.Addrs[loopbackAddr(m)] = m.Name
		run.Clocks[m.Name] = m.clockReadings
	}
	run.InitialPassword = w.plan.StartsClosed()
	w.nameAcceptedClones(run.Addrs)
	if w.formation != nil {
		w.formation.addEvidence(run)
	}
	return run
}

// completePrefix returns the complete prefix of the client history. Clients report operations on completion, so a run that
// was stopped early lacks those still in progress. The history is complete only up to the earliest of the clients' last
// reports. A write that spans that point is kept with an unknown outcome.
func completePrefix(history jepsen.History, finished bool) jepsen.History {
	if finished || len(history) == 0 {
		return history
	}
	last := map[int]int64{} // iterated only to find the minimum
	for i := range history {
		o := &history[i]
		last[o.Client()] = max(last[o.Client()], o.Return)
	}
	until := history[0].Return
	for _, at := range last {
		until = min(until, at)
	}
	var out jepsen.History
	for _, o := range history {
		switch {
		case o.Return <= until:
			out = append(out, o)
		case o.Call <= until && !o.Op.Reads() && o.Outcome != jepsen.Fail:
			out = append(out, jepsen.Operation{
				Process:   o.Process,
				Call:      o.Call,
				Return:    o.Return,
				Op:        o.Op,
				User:      o.User,
				Key:       o.Key,
				Arg:       o.Arg,
				TTL:       o.TTL,
				Outcome:   jepsen.Unknown,
				Member:    o.Member,
				Condition: jepsen.Condition{Prev: o.Prev, PrevIndex: o.PrevIndex},
				Delivery:  jepsen.Delivery{Variants: o.Variants, GaveUp: true},
			})
		}
	}
	return out
}

// details returns the details of the findings, one per line.
func details(list []anomaly.Finding) string {
	var lines []string
	for _, f := range list {
		lines = append(lines, f.Detail)
	}
	return strings.Join(lines, "\n")
}

// unavailability returns the finding for a lack of progress. It cites the last error and the last acknowledged write.
func unavailability(run *jepsen.Run, history jepsen.History, detail string) anomaly.Finding {
	f := anomaly.Finding{Kind: anomaly.Unavailability, At: run.End, Detail: detail}
	failed := jepsen.LastWhere(history, func(o *jepsen.Operation) bool { return o.Outcome != jepsen.OK && !o.Op.Watches() })
	written := jepsen.LastWhere(history, func(o *jepsen.Operation) bool { return o.Outcome == jepsen.OK && !o.Op.Reads() })
	for _, o := range []*jepsen.Operation{failed, written} {
		if o != nil {
			f.Cite(run.Describe(o))
		}
	}
	return f
}

const maxShownFindings = 5

func findings(r jepsen.Result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "checker %s:", r.Checker)
	for i, f := range r.Findings {
		if i == maxShownFindings {
			fmt.Fprintf(&b, "\n  and %d more", len(r.Findings)-i)
			break
		}
		fmt.Fprintf(&b, "\n  %.6f s", float64(f.At)/1e9)
		if f.Key != "" {
			fmt.Fprintf(&b, " %s", f.Key)
		}
		fmt.Fprintf(&b, ": %s", f)
	}
	return b.String()
}

func checked(list []jepsen.Result) string {
	parts := make([]string, 0, len(list))
	for _, c := range list {
		parts = append(parts, fmt.Sprintf("%s %d", c.Checker, c.Operations))
	}
	return "checked: " + strings.Join(parts, ", ")
}

// progress describes a liveness failure after the last fault, or returns "" if there is none. The final
// read-back must succeed on every surviving member.
func (w *world) progress(run *jepsen.Run, finished bool) string {
	if !finished && len(w.crashes) == 0 {
		return fmt.Sprintf("clients did not finish within %v after the end of the run", time.Duration(finishNanos(&w.plan)))
	}
	if len(w.plan.Workloads) == 0 {
		return ""
	}
	return w.missingReads(run)
}

// missingReads returns an error message if the final read-back failed, or "" otherwise. One client reads every key from
// each member in turn, retrying until well after the last fault, so a single read that never succeeds is a failure.
// Each member must also acknowledge a write.
func (w *world) missingReads(run *jepsen.Run) string {
	type read struct {
		op          jepsen.Kind
		key, member string
	}
	// Never iterated.
	reader := w.finalReader()
	confirmed := map[read]bool{}
	requested := []read{{op: jepsen.Watch, key: "/", member: ""}}
	for _, work := range w.plan.Workloads {
		requested = append(requested, read{op: jepsen.List, key: "/" + work.Name, member: ""})
	}
	for i := range run.History {
		o := &run.History[i]
		if o.Process != reader {
			continue
		}
		if r := (read{op: o.Op, key: o.Key, member: ""}); !slices.Contains(requested, r) {
			requested = append(requested, r)
		}
		ok := o.Outcome == jepsen.OK || o.OverQuota()
		if o.Op == jepsen.Watch { // a watch counts once its response header has arrived
			ok = o.EtcdIndex != 0
		}
		if ok || etcdv2.LimitReachedByOthers(run, o) {
			confirmed[read{op: o.Op, key: o.Key, member: o.Member}] = true
		}
	}
	quietAt := time.Duration(run.QuietAt)
	for _, m := range w.machines {
		if m.mayExit || m.absent() {
			continue
		}
		for _, r := range requested {
			r.member = clientURL(m)
			if !confirmed[r] {
				return fmt.Sprintf("the %s of %s was not acknowledged by %s after all faults were healed at %v",
					r.op, r.key, m.Name, quietAt)
			}
		}
	}
	return ""
}

// count counts the operations by outcome and by client.
func (rep *Report) count(history jepsen.History) {
	clients := 1
	for _, w := range rep.Plan.Workloads {
		clients += w.Clients
	}
	rep.Operations = make([]int, clients)
	for _, s := range rep.Plan.Skips {
		if s.Client < clients {
			rep.Operations[s.Client] += s.To - s.From
		}
	}
	for i := range history {
		if p := history[i].Client(); p < clients {
			rep.Operations[p]++
		}
		if isDeliberateRejection(&history[i]) {
			continue
		}
		switch history[i].Outcome {
		case jepsen.OK:
			rep.OK++
		case jepsen.Fail:
			rep.Failed++
		default:
			rep.Unknown++
		}
	}
}

// isDeliberateRejection reports whether a client deliberately caused the rejection of o. Such operations are left out
// of the outcome counts.
func isDeliberateRejection(o *jepsen.Operation) bool {
	if o.V3 != nil {
		return o.V3Op().DeniedOrInvalid()
	}
	return o.Denied() || o.Op.Manages() && o.Status/100 == 4
}

// Stats counts rare events of a run.
type Stats struct {
	LeaderChanges  int `json:"leader_changes"`   // terms with a leader, excluding the first
	Installs       int `json:"installs"`         // snapshots that a member installed from its leader
	LossyPowerCuts int `json:"lossy_power_cuts"` // power cuts that lost unsynced data or directory entries
	// Watches during which the event history overflowed, or that failed with etcd error code 401.
	WrappedWatches int `json:"wrapped_watches"`
	LateExpiries   int `json:"late_expiries"` // keys that were set and expired in different clock sessions
	Expiries       int `json:"expiries"`
}

func (w *world) stats(run *jepsen.Run) Stats {
	s := Stats{LossyPowerCuts: w.counts.LossyPowerCuts}
	terms := map[uint64]bool{} // never iterated
	for _, r := range run.Roles {
		if r.State == "leader" && (w.readBackAt == 0 || r.At < w.readBackAt) { // the rotation does not count
			terms[r.Term] = true
		}
	}
	s.LeaderChanges = max(len(terms)-1, 0)
	s.countCommits(run)
	s.countWatches(run)
	return s
}

// countCommits counts installed snapshots and expired keys. A process restores its local snapshot before it reports its
// first role, so any later restore counts as an install.
func (s *Stats) countCommits(run *jepsen.Run) {
	type life struct {
		member string
		n      int
	}
	begun := map[life]int64{} // never iterated
	for _, r := range run.Roles {
		if at := (life{member: r.Member, n: r.Life}); begun[at] == 0 {
			begun[at] = r.At
		}
	}
	set := map[string]uint64{} // clock session in which each key was last set
	seen := uint64(0)
	for _, c := range run.Commits {
		if c.Restored && c.At > begun[life{member: c.Member, n: c.Life}] && begun[life{member: c.Member, n: c.Life}] > 0 {
			s.Installs++
		}
		for i := range c.Events {
			e := &c.Events[i]
			if e.Index <= seen {
				continue
			}
			seen = e.Index
			switch {
			case e.Action == "expire":
				s.Expiries++
				if set[e.Key] != 0 && set[e.Key] != c.Session {
					s.LateExpiries++
				}
			case e.Deadline != 0:
				set[e.Key] = c.Session
			}
		}
	}
}

func (s *Stats) countWatches(run *jepsen.Run) {
	applied := map[string][]*jepsen.Commit{} // keyed by member; never iterated
	for i := range run.Commits {
		c := &run.Commits[i]
		applied[c.Member] = append(applied[c.Member], c)
	}
	for i := range run.History {
		o := &run.History[i]
		if o.Op != jepsen.Watch && o.Op != jepsen.Stream {
			continue
		}
		member := run.Addrs[o.Member]
		at := func(t int64) uint64 {
			n := sort.Search(len(applied[member]), func(i int) bool { return applied[member][i].At > t })
			if n == 0 {
				return 0
			}
			return applied[member][n-1].StoreIndex
		}
		if o.ErrorCode == 401 || run.Ring > 0 && at(o.Return) >= at(o.Call)+uint64(run.Ring) {
			s.WrappedWatches++
		}
	}
}

// mostSevereFailure returns the first failed check of the highest severity, or the zero Result if none failed.
func mostSevereFailure(checks []jepsen.Result) (worst jepsen.Result) {
	for _, c := range checks {
		if c.Verdict == jepsen.Illegal && severity(c.Checker) > severity(worst.Checker) {
			worst = c
		}
	}
	return worst
}

// The severities of failed checks, in increasing order.
const (
	noFailure = iota
	formationFailure
	serviceFailure
	safetyFailure
)

// severity ranks a failure of the named checker. The most severe failure determines the verdict.
func severity(checker string) int {
	switch checker {
	case "":
		return noFailure
	case formedChecker:
		return formationFailure
	case etcdv3.ServiceChecker, harmlessChecker:
		return serviceFailure
	}
	return safetyFailure
}
