package etcdv3

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Names of the checkers. TxnChecker checks strict serializability, and only ServiceChecker checks liveness.
const (
	revisionChecker    = "v3-revisions"
	watchChecker       = "v3-watch"
	TxnChecker         = "v3-txn"
	readChecker        = "v3-reads"
	leaseChecker       = "v3-leases"
	permissionsChecker = "v3-permissions"
	ServiceChecker     = "v3-service"
)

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
	// Rho is the maximum drift of a clock, such as 0.01. Stalls lists the intervals in which a member's clock stood
	// still.
	Rho    float64
	Stalls []Interval
	// QuietAt is the time after which no faults were injected.
	QuietAt int64
	// CommitLatency is the additional time that a write may take because all members are slow, in nanoseconds.
	CommitLatency int64
	// Scopes, if not nil, returns the scopes that the user of o may have had between two times. If local is set, they
	// include those that the member may still have used because it was behind.
	Scopes func(o *Op, local bool, from, to int64) []Scope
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
}

// Result is the conclusion of one checker.
type Result struct {
	Checker string
	// Checked is the number of operations, messages or revisions that the checker could verify.
	Checked  int
	Findings []Finding
	TimedOut bool
}

// Finding is a violation, and the time at which it became observable.
type Finding struct {
	At     int64
	Detail string
}

func (r *Result) add(at int64, format string, args ...any) {
	r.Findings = append(r.Findings, Finding{At: at, Detail: fmt.Sprintf(format, args...)})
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
	revisions     []*revision
	seen          observations
	jumps         []jump
	compactions   []*Op         // all that may have taken effect
	writers       map[int64]*Op // the acknowledged write of each revision; never iterated
	unknown       []*Op         // writes with an unknown outcome
	tableRestores []tableRestore
	leases        []*lease // in the order of their grants
	leaseByID     map[int64]*lease
}

// Check runs all checkers. A violation reported by one checker may cause findings in later checkers.
func Check(h History) []Result {
	h.Ops = slices.Clone(h.Ops)
	slices.SortStableFunc(h.Ops, func(a, b *Op) int { return cmp.Compare(a.Call, b.Call) })
	c := &checker{History: h, revisions: reconstruct(h.Ops), writers: map[int64]*Op{}, leaseByID: map[int64]*lease{}}
	c.index()
	c.indexTableRestores()
	revisions := c.checkRevisions()
	leases := c.checkLeases()
	watches, service := c.checkWatches()
	txns := c.checkTxns()
	if len(revisions.Findings)+len(leases.Findings)+len(watches.Findings)+len(txns.Findings) == 0 {
		c.linearize(&txns) // a search that is bound to fail is slow and explains little
	}
	return []Result{revisions, watches, txns, c.checkReads(), leases, c.checkPermissions(), service}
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
		switch {
		case o.Outcome == failed:
		case o.Request.Kind == Compact:
			c.compactions = append(c.compactions, o)
		case o.Outcome == unknown:
			c.unknown = append(c.unknown, o)
		case createdRevision(&o.Request, &o.Response) && c.writers[o.Revision] == nil:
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
	local := c.observationsByMember(func(o *Op) bool { return o.Request.Serializable })
	for _, o := range c.Ops {
		if o.Revision == 0 {
			continue
		}
		res.Checked++
		earlier := c.seen.before(o.Call)
		writes := createdRevision(&o.Request, &o.Response)
		if !o.linearizable() {
			earlier = local[o.Member].before(o.Call)
		}
		if o.Revision < earlier.revision || writes && o.Revision == earlier.revision {
			res.add(o.Return, "%s returned revision %d, but %s had already seen revision %d at %s",
				o, o.Revision, earlier.op, earlier.revision, sec(earlier.at))
		} else if writes && c.writers[o.Revision] != o {
			res.add(o.Return, "%s and %s both created revision %d", c.writers[o.Revision], o, o.Revision)
		}
	}
	for _, r := range c.Restores {
		if before, after := c.seen.before(r.From).revision, c.firstAfter(r.To); r.Acknowledged && after != nil &&
			after.Revision < before+restoreGap {
			res.add(after.Return,
				"%s returned revision %d, although a restore that began after revision %d had finished at %s",
				after, after.Revision, before, sec(r.To))
		}
	}
	for _, j := range c.jumps {
		// Unless the store compacts by itself, a mirror's first list after a restore shows exactly the archive.
		base := c.at(j.lowest)
		if base != nil && len(c.Restores) > 0 && !c.AutoCompaction &&
			!slices.ContainsFunc(c.Restores, func(r Restore) bool { return c.mayContain(r, base) }) {
			res.add(c.seen.first(j.lowest), "revision %d follows a restore, but no restored archive had the keys %s",
				j.lowest, text(base.store))
		}
	}
	return res
}

// observationsByMember returns the revisions that each member reported in the selected operations.
func (c *checker) observationsByMember(selected func(*Op) bool) map[string]observations {
	members := map[string]observations{}
	for _, o := range c.Ops {
		if selected(o) {
			members[o.Member] = append(members[o.Member], observation{at: o.Return, revision: o.Revision, op: o})
		}
	}
	for member, all := range members { // iteration order does not matter
		members[member] = newObservations(all)
	}
	return members
}

// calledAfter returns the operations that began after the given time.
func (c *checker) calledAfter(at int64) []*Op {
	return c.Ops[sort.Search(len(c.Ops), func(i int) bool { return c.Ops[i].Call > at }):]
}

// firstAfter returns the first linearizable operation that began after the given time, or nil.
func (c *checker) firstAfter(at int64) *Op {
	later := c.calledAfter(at)
	if i := slices.IndexFunc(later, (*Op).linearizable); i >= 0 {
		return later[i]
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

// checkReads checks that serializable reads and reads of old revisions return the store at that revision, and that
// errors, especially those about compacted and future revisions, are justified.
func (c *checker) checkReads() Result {
	res := Result{Checker: readChecker}
	for _, o := range c.Ops {
		r := &o.Request
		needed := cmp.Or(r.Revision, o.Revision)
		if r.Kind == Compact {
			needed-- // compacting the same revision again is an error
		}
		switch {
		case o.failedWith(rpctypes.ErrCompacted):
			res.Checked++
			if r.Revision == 0 || !c.mayBeCompacted(needed, o.Return) {
				res.add(o.Return, "%s failed with %q, but the history had not been compacted that far", o, o.Error)
			}
		case o.failedWith(rpctypes.ErrFutureRev):
			res.Checked++
			if !r.Serializable && r.Revision <= c.seen.before(o.Call).revision {
				res.add(o.Return, "%s failed with %q, but the revision existed at %s",
					o, o.Error, sec(c.seen.first(r.Revision)))
			}
		case r.Invalid && o.Outcome == ok:
			res.add(o.Return, "%s succeeded, although it is invalid", o)
		case strings.HasPrefix(o.Error, "etcdserver: ") && !r.Invalid && !o.failedWith(rejections...) &&
			!o.failedWith(rpctypes.ErrTimeout, rpctypes.ErrGRPCCanceled, rpctypes.ErrGRPCDeadlineExceeded):
			res.add(o.Return, "%s failed with the unexpected error %q", o, o.Error)
		case o.Outcome != ok || r.Revision == 0 && !r.Serializable:
		case r.Revision > o.Revision || restoredBetween(needed, o.Revision):
			res.add(o.Return, "%s succeeded at revision %d, at which the requested revision is not available",
				o, o.Revision)
		case !r.Serializable &&
			slices.ContainsFunc(c.compactions, func(k *Op) bool {
				return k.Outcome == ok && k.Return < o.Call && k.Request.Revision > needed
			}):
			res.add(o.Return, "%s succeeded, but the revision had been compacted", o)
		case r.Kind == Range:
			c.checkResponse(&res, o, needed)
		}
	}
	return res
}
