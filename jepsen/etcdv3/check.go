package etcdv3

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/access"
)

// Names of the checkers. TxnChecker checks strict serializability, and only ServiceChecker checks liveness.
const (
	revisionChecker    = "v3-revisions"
	watchChecker       = "v3-watch"
	repairChecker      = "v3-repairs"
	TxnChecker         = "v3-txn"
	readChecker        = "v3-reads"
	leaseChecker       = "v3-leases"
	errorChecker       = "v3-errors"
	electionChecker    = "v3-elections"
	statusChecker      = "v3-status"
	permissionsChecker = "v3-permissions"
	ServiceChecker     = "v3-service"
)

// never is a time after the end of every history.
const never = math.MaxInt64

// restoreGap is the minimum by which a restore advances the revision.
const restoreGap = 100_000_000

// restoredBetween reports whether revision b follows a restore that revision a precedes. Clients also request revisions
// that are slightly in the future, hence the margin.
func restoredBetween(a, b int64) bool { return b-a > restoreGap/2 }

// History is the input of the checkers. Times are nanoseconds on the clock of Op.Call.
type History struct {
	// Ops holds every operation that was started on a new cluster. Each Member must identify one data directory.
	Ops []*Op
	// Restores lists the whole-store restores that may have taken effect, or is empty if they were not recorded.
	Restores []Restore
	// TableRestores lists the restores of tables that may have taken effect.
	TableRestores []Restore
	// AutoCompaction reports whether the history may have been compacted automatically.
	AutoCompaction bool
	// SmallBacklog reports whether the compacted events that watches had yet to read may have exceeded a member's limit.
	SmallBacklog bool
	// Rho is the maximum drift of a clock, such as 0.01. Stalls lists the intervals in which cluster time may have
	// stopped, because of a member's clock or the leader's disk.
	Rho    float64
	Stalls []Interval
	// OverdueSyncs lists disjoint intervals that must not count against leases.
	OverdueSyncs []Interval
	// Quota is the storage quota in bytes, or 0 if it is unknown.
	Quota int64
	// Access, if not nil, returns the users and roles that the member of o may have used in a period, or nil if they are
	// unknown.
	Access func(o *Op, source AccessSource, period Interval) []*access.State
	// Authors, if not nil, holds the name of the user who created each revision that a client created, or "anonymous".
	Authors map[int64]string
	// SearchTimeout limits the real time of each search for a linearization. Zero means no limit.
	SearchTimeout time.Duration
}

// Interval is a period of time.
type Interval struct{ From, To int64 }

// Restore describes a restore. Saved is a period at some time of which the archive was the current state.
type Restore struct {
	Interval
	Saved        Interval
	Acknowledged bool
	// Table is the restored table, or empty for the whole store.
	Table string
	// Overwrite reports whether an existing table could be replaced.
	Overwrite bool
}

// Result is the conclusion of one checker.
type Result struct {
	Checker string
	// Checked is the number of operations, messages or revisions that the checker could verify.
	Checked  int
	Findings []*anomaly.Finding
	TimedOut bool
}

func (r *Result) add(kind anomaly.Kind, at int64, format string, args ...any) *anomaly.Finding {
	f := anomaly.New(kind, at, format, args...)
	r.Findings = append(r.Findings, f)
	return f
}

// observation is a revision in a response.
type observation struct {
	at, revision int64
	op           *Op
}

// observations holds each response that raised the highest revision so far, in order.
type observations []observation

func newObservations(all []observation) (s observations) {
	slices.SortStableFunc(all, func(a, b observation) int { return cmp.Compare(a.at, b.at) })
	for _, one := range all {
		if one.revision > s.before(math.MaxInt64).revision {
			s = append(s, one)
		}
	}
	return s
}

// before returns the highest revision that was seen before the given time.
func (s observations) before(at int64) observation {
	if i := sort.Search(len(s), func(i int) bool { return s[i].at >= at }); i > 0 {
		return s[i-1]
	}
	return observation{}
}

// first returns the time by which the revision is known to have existed.
func (s observations) first(revision int64) int64 {
	if i := sort.Search(len(s), func(i int) bool { return s[i].revision >= revision }); i < len(s) {
		return s[i].at
	}
	return math.MaxInt64
}

// jump is a restore, as inferred from the revisions. It happened after the time notBefore, and lowest is the lowest
// revision that was seen after it.
type jump struct{ lowest, notBefore int64 }

// checker holds what the checkers derive from a history.
type checker struct {
	History
	revisions      []*revision
	seen           observations
	jumps          []jump
	compactions    []*Op         // all that may have taken effect
	writers        map[int64]*Op // the acknowledged write of each revision; never iterated
	unknown        []*Op         // writes with an unknown outcome
	tableRestores  []tableRestore
	repairs        []*repair
	electionWrites []*Op // the requests whose responses do not show which revisions they created
	leases         map[int64]*lease
	lastExpired    expiredLease
	ordered        []*Op // the linearizable operations
}

// Check runs all checkers. A violation reported by one checker may cause findings in later checkers.
func Check(h History) []Result {
	ops, repairs := separateRepairs(h.Ops)
	h.Ops = slices.Concat(convert(ops, splitRenewals)...)
	slices.SortStableFunc(h.Ops, func(a, b *Op) int { return cmp.Compare(a.Call, b.Call) })
	c := &checker{History: h, revisions: reconstruct(h.Ops), writers: map[int64]*Op{}, leases: map[int64]*lease{}}
	c.index()
	c.indexTableRestores()
	c.indexRepairs(repairs)
	revisions := c.checkRevisions()
	leases := c.checkLeases()
	watches, service := c.checkWatches()
	txns := c.checkTxns()
	if len(revisions.Findings)+len(leases.Findings)+len(watches.Findings)+len(txns.Findings) == 0 {
		c.linearize(&txns) // a search that is bound to fail is slow and explains little
	}
	c.checkMissedVictories(&service)
	return []Result{
		revisions, watches, c.checkRepairs(), txns, c.checkReads(), c.checkErrors(), leases, c.checkElections(),
		c.checkStatus(), c.checkPermissions(), service,
	}
}

func (c *checker) index() {
	var all []observation
	for _, o := range c.Ops {
		all = append(all, observation{at: o.Return, revision: o.Revision, op: o})
		for _, m := range o.Messages {
			all = append(all, observation{at: m.At, revision: m.Revision, op: o}, observation{
				at:       m.At,
				revision: m.Compacted,
				op:       o,
			})
		}
		if o.linearizable() {
			c.ordered = append(c.ordered, o)
		}
		switch r := &o.Request; {
		case o.Outcome == failed || r.defects() != nil:
		case r.Kind == Compact && r.Revision != distantRevision:
			c.compactions = append(c.compactions, o)
		case r.Kind.is(Lock, Campaign), r.Kind.is(Unlock, Resign) && o.Outcome == ok:
			c.electionWrites = append(c.electionWrites, o)
		case o.Outcome == unknown:
			c.unknown = append(c.unknown, o)
		case o.CreatedRevision() && c.writers[o.Revision] == nil:
			c.writers[o.Revision] = o
		}
	}
	c.seen = newObservations(all)
	slices.SortStableFunc(all, func(a, b observation) int { return cmp.Compare(a.revision, b.revision) })
	previous := int64(0)
	notBefore := int64(0)
	for _, s := range all {
		if restoredBetween(previous, s.revision) {
			c.jumps = append(c.jumps, jump{lowest: s.revision, notBefore: notBefore})
		}
		previous = s.revision
		if s.op.linearizable() {
			notBefore = max(notBefore, s.op.Call)
		}
	}
}

// between returns the known revisions from first to last, inclusive.
func (c *checker) between(first, last int64) []*revision {
	from := sort.Search(len(c.revisions), func(i int) bool { return c.revisions[i].number >= first })
	to := sort.Search(len(c.revisions), func(i int) bool { return c.revisions[i].number > last })
	return c.revisions[from:max(from, to)]
}

// at returns a revision, or nil if it is unknown.
func (c *checker) at(number int64) *revision {
	if list := c.between(number, number); len(list) > 0 {
		return list[0]
	}
	return nil
}

// during returns the revisions that may have been current at some time in a period, or nil unless all are known.
func (c *checker) during(period Interval) []*revision {
	after := c.firstAfter(period.To)
	if after == nil {
		return nil
	}
	first := max(1, c.seen.before(period.From).revision)
	known := c.between(first, after.Revision)
	if int64(len(known)) <= after.Revision-first {
		return nil
	}
	return known
}

// mayHaveHeld reports whether a condition may have been true at the revision on which a failed operation was executed.
func (c *checker) mayHaveHeld(o *Op, condition func(*revision) bool) bool {
	period := o.interval()
	if o.Request.readsLocally() {
		period.From = 0
	}
	candidates := c.during(period)
	return candidates == nil || slices.ContainsFunc(candidates, condition)
}

// notBefore returns a time at which a revision did not exist yet.
func (c *checker) notBefore(revision int64) int64 {
	earlier := c.ordered[:len(c.ordered)-len(c.calledAfter(c.seen.first(revision)))]
	for _, o := range slices.Backward(earlier) {
		if o.executedAt() < revision {
			return o.Call
		}
	}
	return 0
}

// mayBeCompacted reports whether a revision may have been unavailable at the given time.
func (c *checker) mayBeCompacted(revision, at int64) bool {
	return c.AutoCompaction ||
		slices.ContainsFunc(c.compactions, func(o *Op) bool { return o.Request.Revision > revision && o.Call <= at }) ||
		slices.ContainsFunc(c.jumps, func(j jump) bool { return j.lowest > revision && j.notBefore <= at })
}

// checkRevisions checks that each write has its own revision and that revisions never decrease: for serializable reads
// on each member, and for other requests in the whole cluster. It also checks restores.
func (c *checker) checkRevisions() Result {
	res := Result{Checker: revisionChecker}
	local := c.observationsByMember(func(o *Op) bool { return o.Request.readsLocally() })
	for _, o := range c.Ops {
		if o.Revision == 0 || !o.linearizable() && !o.Request.readsLocally() {
			continue
		}
		res.Checked++
		earlier := c.seen.before(o.Call)
		writes := o.CreatedRevision()
		if !o.linearizable() {
			earlier = local[o.server()].before(o.Call)
		}
		if o.Revision < earlier.revision || writes && o.Revision == earlier.revision {
			res.add(o.regression(), o.Return, "%s returned revision %d, but %s had already seen revision %d at %s",
				o, o.Revision, earlier.op, earlier.revision, sec(earlier.at))
		} else if writes && c.writers[o.Revision] != o {
			res.add(anomaly.LostWrite, o.Return, "%s and %s both created revision %d",
				c.writers[o.Revision], o, o.Revision)
		} else if f := c.checkAfterStart(o, o.Revision, o.Return); f != nil {
			res.Findings = append(res.Findings, f)
		}
	}
	for _, r := range c.Restores {
		if before, after := c.seen.before(r.From).revision, c.firstAfter(r.To); r.Acknowledged && after != nil &&
			after.Revision < before+restoreGap {
			res.add(anomaly.IncorrectRestore, after.Return,
				"%s returned revision %d, although a restore that began after revision %d had finished at %s",
				after, after.Revision, before, sec(r.To))
		}
	}
	for _, j := range c.jumps {
		// Unless the store compacts by itself, a mirror's first list after a restore shows exactly the archive.
		base := c.at(j.lowest)
		if base != nil && len(c.Restores) > 0 && !c.AutoCompaction &&
			!slices.ContainsFunc(c.Restores, func(r Restore) bool { return c.mayContain(r, base) }) {
			res.add(anomaly.IncorrectRestore, c.seen.first(j.lowest),
				"revision %d follows a restore, but no restored archive had the keys %s",
				j.lowest, text(base.store))
		}
	}
	return res
}

// checkAfterStart checks that a revision that a member has served at a time includes every revision that any client had seen
// when the member started. It returns the violation, or nil.
func (c *checker) checkAfterStart(o *Op, revision, at int64) *anomaly.Finding {
	seen := c.seen.before(o.Started)
	if revision >= seen.revision {
		return nil
	}
	return anomaly.New(anomaly.StaleAfterStart, at, "%s was served at revision %d, but %s had seen revision %d before %s started",
		o, revision, seen.op, seen.revision, o.Member)
}

// regression returns the anomaly of an operation whose revision is too low.
func (o *Op) regression() anomaly.Kind {
	switch {
	case o.CreatedRevision():
		return anomaly.ReorderedWrite
	case o.linearizable():
		return anomaly.StaleRead
	}
	return anomaly.NonMonotonicRead
}

// observationsByMember returns the revisions that each member reported in the selected operations.
func (c *checker) observationsByMember(selected func(*Op) bool) map[server]observations {
	members := map[server]observations{}
	for _, o := range c.Ops {
		if selected(o) {
			members[o.server()] = append(members[o.server()], observation{at: o.Return, revision: o.Revision, op: o})
		}
	}
	for member, all := range members { // iteration order does not matter
		members[member] = newObservations(all)
	}
	return members
}

// calledAfter returns the linearizable operations that began after the given time.
func (c *checker) calledAfter(at int64) []*Op {
	return c.ordered[sort.Search(len(c.ordered), func(i int) bool { return c.ordered[i].Call > at }):]
}

// firstAfter returns the first linearizable operation that began after the given time, or nil.
func (c *checker) firstAfter(at int64) *Op {
	if later := c.calledAfter(at); len(later) > 0 {
		return later[0]
	}
	return nil
}

// mayContain reports whether the archive of a restore may have contained exactly the keys of base.
func (c *checker) mayContain(r Restore, base *revision) bool {
	first := max(1, c.seen.before(r.Saved.From).revision)
	after := c.firstAfter(r.Saved.To)
	if after == nil {
		return true
	}
	last := min(after.Revision, base.number-restoreGap)
	known := c.between(first, last)
	return int64(len(known)) <= last-first ||
		slices.ContainsFunc(known, func(rev *revision) bool { return slices.Equal(rev.store, base.store) })
}
