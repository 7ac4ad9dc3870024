package etcdv3

import (
	"math"
	"slices"
	"strings"

	"holdfast/jepsen/anomaly"
)

// IsTable reports whether the workloads have keys in a table. Their keys start with one letter and a slash.
func IsTable(name string) bool { return len(name) == 1 }

// tableRestore is the restore of a table, which creates at most one revision. Clients wrote the keys of the backup, so
// the cluster is not new: the queues of locks and elections stay as they are, and missing leases get new IDs.
type tableRestore struct {
	Restore
	op   *Op // stands for the restore in the search for a linearization
	span Span
	// sources lists the revisions at which the backup may have been taken. It is nil unless all of them are known.
	sources []*revision
	// mayBeEmpty reports whether the store may have been empty at the start, in which case keys with leases are restored.
	mayBeEmpty bool
}

func (c *checker) indexTableRestores() {
	for _, r := range c.TableRestores {
		period := r.Interval
		if !r.Acknowledged {
			period.To = never // the request may still be waiting
		}
		starts := c.during(period)
		c.tableRestores = append(c.tableRestores, tableRestore{
			Restore:    r,
			op:         &Op{Call: r.From, Return: math.MaxInt64, Outcome: unknown},
			span:       directory(r.Table),
			sources:    c.during(r.Saved),
			mayBeEmpty: starts == nil || slices.ContainsFunc(starts, func(rev *revision) bool { return len(rev.store) == 0 }),
		})
	}
}

// queued reports whether a key holds or awaits a lock or an election.
func (kv KV) queued() bool {
	return kv.Lease != 0 && strings.HasSuffix(kv.Key, candidateKey("", kv.Lease))
}

// matchesBackup reports whether the table at a revision may be the result of the restore.
func (r *tableRestore) matchesBackup(rev *revision) bool {
	return slices.ContainsFunc(r.sources, func(source *revision) bool { return r.matches(source, rev) })
}

// matches is like matchesBackup for a backup that was taken at the revision source.
func (r *tableRestore) matches(source, rev *revision) bool {
	restored := rev.in(r.span)
	if r.Overwrite {
		isQueued := func(kv KV) bool { return source.get(kv.Key).queued() || rev.get(kv.Key).queued() }
		return sameContents(slices.DeleteFunc(source.in(r.span), isQueued), slices.DeleteFunc(restored, isQueued))
	}
	return sameContents(slices.DeleteFunc(source.in(r.span), func(kv KV) bool { return kv.Lease != 0 }), restored) ||
		r.mayBeEmpty && sameContents(slices.DeleteFunc(source.in(r.span), KV.queued), restored)
}

// sameContents compares keys, values, and which keys have a lease. The IDs of the leases may differ.
func sameContents(saved, restored []KV) bool {
	return slices.EqualFunc(saved, restored, func(a, b KV) bool {
		return a.Key == b.Key && a.Value == b.Value && (a.Lease == 0) == (b.Lease == 0)
	})
}

// mayWrite reports whether a restore of the saved keys may have caused the events of a revision. It omits the saved
// queues, and the keys that it writes share a lease if they did in the backup.
func mayWrite(saved store, events []Event) bool {
	newIDs := map[int64]int64{}
	for _, e := range events {
		was := saved.get(e.Key)
		if id, known := newIDs[was.Lease]; was.queued() || known && id != e.Lease {
			return false
		}
		newIDs[was.Lease] = e.Lease
	}
	return true
}

// mayHaveCreated reports whether a revision consists of ordinary writes that make the table equal to the backup.
func (r *tableRestore) mayHaveCreated(rev *revision) bool {
	writes := Request{Kind: Txn}
	for _, e := range rev.events {
		if !r.span.contains(e.Key) || e.queued() || e.Prev.queued() {
			return false
		}
		write := Request{Kind: Put, Span: Span{Key: e.Key}, Value: e.Value, Lease: e.Lease}
		if e.Deleted {
			write.Kind = Delete
		}
		writes.Then = append(writes.Then, write)
	}
	if !rev.resultsFrom(&writes) || !r.Overwrite && rev.previous.in(r.span) != nil {
		return false
	}
	return r.sources == nil || slices.ContainsFunc(r.sources, func(source *revision) bool {
		return r.matches(source, rev) && mayWrite(source.store, rev.events)
	})
}

// checkTableRestores checks that the table was equal to its backup at some time during each acknowledged restore.
func (c *checker) checkTableRestores(res *Result) {
	for _, r := range c.tableRestores {
		candidates := c.during(r.Interval)
		if !r.Acknowledged || len(candidates) == 0 || len(r.sources) == 0 {
			continue
		}
		res.Checked++
		if !slices.ContainsFunc(candidates, r.matchesBackup) {
			res.add(anomaly.IncorrectRestore, r.To,
				"table %s was restored from %s to %s, but at no revision from %d to %d did it match its backup, which began with the keys %s",
				r.Table, sec(r.From), sec(r.To), candidates[0].number, candidates[len(candidates)-1].number,
				text(r.sources[0].in(r.span)))
		}
	}
}
