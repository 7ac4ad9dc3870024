package etcdv3

import (
	"math"
	"slices"

	"holdfast/jepsen/anomaly"
)

// IsTable reports whether the workloads have keys in a table. Their keys start with one letter and a slash.
func IsTable(name string) bool { return len(name) == 1 }

// tableRestore is the restore of a table, which creates at most one revision.
type tableRestore struct {
	Restore
	op   *Op // stands for the restore in the search for a linearization
	span Span
	// sources lists the revisions at which the backup may have been taken. It is nil unless all of them are known.
	sources []*revision
}

func (c *checker) indexTableRestores() {
	for _, r := range c.TableRestores {
		c.tableRestores = append(c.tableRestores, tableRestore{
			Restore: r,
			op:      &Op{Call: r.From, Return: math.MaxInt64, Outcome: unknown},
			span:    directory(r.Table),
			sources: c.during(r.Saved),
		})
	}
}

// matchesBackup reports whether the table may be the same at a revision as in the backup.
func (r *tableRestore) matchesBackup(rev *revision) bool {
	restored := rev.in(r.span)
	return r.sources == nil || slices.ContainsFunc(r.sources, func(source *revision) bool {
		return sameContents(source.in(r.span), restored)
	})
}

// sameContents compares keys, values, and which keys share a lease. The IDs of the leases may differ.
func sameContents(saved, restored []KV) bool {
	newIDs := map[int64]int64{0: 0}
	return slices.EqualFunc(saved, restored, func(a, b KV) bool {
		if _, known := newIDs[a.Lease]; !known && b.Lease != 0 {
			newIDs[a.Lease] = b.Lease
		}
		id, known := newIDs[a.Lease]
		return a.Key == b.Key && a.Value == b.Value && known && id == b.Lease
	})
}

// mayHaveCreated reports whether a revision consists of ordinary writes that make the table equal to the backup.
func (r *tableRestore) mayHaveCreated(rev *revision) bool {
	writes := Request{Kind: Txn}
	for _, e := range rev.events {
		if !r.span.contains(e.Key) {
			return false
		}
		write := Request{Kind: Put, Span: Span{Key: e.Key}, Value: e.Value, Lease: e.Lease}
		if e.Deleted {
			write.Kind = Delete
		}
		writes.Then = append(writes.Then, write)
	}
	return rev.resultsFrom(&writes) && r.matchesBackup(rev)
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
