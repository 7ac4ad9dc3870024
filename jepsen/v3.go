package jepsen

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"holdfast/jepsen/etcdv3"
	"holdfast/jepsen/internal/access"
)

// v3Stride gives the streams of a v3 client process numbers beyond those of its session's pipeline; see ProcessStride.
const v3Stride = 20 * ProcessStride

// rangeOneIn is the inverse probability that a client changes a range permission before a step.
const rangeOneIn = 5

// V3Workloads returns the names of the workloads that use etcd's v3 API.
func V3Workloads() []string { return etcdv3.Workloads() }

// IsV3 reports whether name is one of the V3Workloads.
func IsV3(name string) bool { return slices.Contains(V3Workloads(), name) }

// v3Env returns the settings for a v3 client that runs in a session. Between its steps, the session still saves and
// restores snapshots and tables. With Env.Users, every second client is the visitor, and the others change its ranges.
func v3Env(s *session) etcdv3.Env {
	env := etcdv3.Env{
		Index:     s.index,
		Process:   s.client.Process,
		Stride:    v3Stride,
		Endpoints: s.env.Endpoints,
		Dial:      s.client.dial,
		Now:       s.env.Now,
		Seed:      s.env.Seed,
		Bulk:      s.env.Bulk,
		Timeout:   s.client.Timeout,
		Shared:    s.env.v3,
		Skip:      s.skipsNext,
		Next:      s.next,
		Record: func(v *etcdv3.Op) {
			o := Operation{
				Process: v.Process,
				Call:    v.Call,
				Return:  v.Return,
				Op:      V3Write,
				Key:     "/",
				User:    v.User,
				Member:  v.Member,
				Outcome: Outcome(v.Outcome),
				Error:   v.Error,
				V3:      v,
			}
			if v.Reads() {
				o.Op = V3Read
			}
			_ = s.env.Recorder.Record(o) // the recorder keeps the error
		},
	}
	if !s.env.Users {
		return env
	}
	env.User = Root
	env.Authorization = Authorization(Root)
	if s.index%2 == 1 {
		env.Logins = []string{visitor, visitor + ":" + otherPassword}
		return env
	}
	env.SecondUser = worker
	env.Permit = func(permission string) {
		path, body := access.ChangeRange(worker, "a", "z", permission)
		s.change(accessRequest(PutAccess, path, body))
	}
	env.Next = func() bool {
		if s.oneIn(rangeOneIn) {
			path, body := access.DrawRange(s.rng, pick(s, []string{visitor, visitor, visitor, extraRole}))
			s.change(accessRequest(PutAccess, path, body))
		}
		return s.next()
	}
	return env
}

// v3Workloads returns the workloads that V3Workloads names.
func v3Workloads() (list []workload) {
	for _, name := range V3Workloads() {
		list = append(list, workload{name: name, work: func(s *session) { etcdv3.Run(s.ctx, name, v3Env(s)) }})
	}
	return list
}

// CheckV3 runs the checkers of the v3 API on r.V3. It returns nil if there are no such operations or the history is
// incomplete.
func CheckV3(r *Run, lim Limits) (results []Result) {
	if len(r.V3) == 0 || !r.Complete {
		return nil
	}
	h := etcdv3.History{
		Restores:       v3Restores(r.History),
		TableRestores:  v3TableRestores(r.History),
		AutoCompaction: r.AutoCompaction,
		SmallBacklog:   r.SmallBacklog,
		Rho:            r.Rho,
		QuietAt:        r.QuietAt,
		CommitLatency:  int64(r.CommitLatency),
		SearchTimeout:  lim.orDefaults().Total,
	}
	if len(r.Commits) > 0 {
		h.Scopes = v3Scopes(r)
	}
	for _, s := range r.Stalls {
		h.Stalls = append(h.Stalls, etcdv3.Interval(s))
	}
	loads := snapshotLoads(r.Commits)
	for i := range r.V3 {
		o := &r.V3[i]
		v := *o.V3
		v.Process = o.Process
		v.Call = o.Call
		v.Return = o.Return
		v.User = o.User
		v.Member = r.member(o.Member)
		v.Outcome = string(o.Outcome)
		v.Error = o.Error
		v.SnapshotLoads = loads[v.Member]
		if len(r.Commits) == 0 { // real processes do not report them
			v.SnapshotLoads = []etcdv3.Interval{{From: o.Call, To: o.Return}}
		}
		if joined := r.identity(v.Member, o.Return).joined; joined > 0 {
			v.Member += fmt.Sprintf(" (join %d)", joined)
		}
		h.Ops = append(h.Ops, &v)
	}
	for _, res := range etcdv3.Check(h) {
		c := &collector{checker: res.Checker, operations: res.Checked}
		for _, f := range res.Findings {
			c.add("", f.At, "%s", f.Detail)
		}
		results = append(results, c.result())
		if res.TimedOut && len(res.Findings) == 0 {
			results[len(results)-1].Verdict = Timeout
		}
	}
	return results
}

// snapshotLoads returns the periods in which each member replaced its state with a snapshot. Watches may notice that
// before the member reports it, but not before its previous report.
func snapshotLoads(commits []Commit) map[string][]etcdv3.Interval {
	loads := map[string][]etcdv3.Interval{}
	previous := map[string]*Commit{} // never iterated
	for i := range commits {
		c := &commits[i]
		if c.Restored {
			period := etcdv3.Interval{From: c.At, To: c.At}
			if p := previous[c.Member]; p != nil && p.Life == c.Life {
				period.From = p.At
			}
			loads[c.Member] = append(loads[c.Member], period)
		}
		previous[c.Member] = c
	}
	return loads
}

// v3Scopes returns the value of etcdv3.History.Scopes.
func v3Scopes(r *Run) func(o *etcdv3.Op, local bool, from, to int64) []etcdv3.Scope {
	permissions := newPermissionLog(r, nil)
	applied := newProgress(r)
	return func(o *etcdv3.Op, local bool, from, to int64) (list []etcdv3.Scope) {
		member, _, _ := strings.Cut(o.Member, " ")
		first, last := applied.span(r, &Operation{Member: member, Call: from, Return: to})
		if !local {
			first = lastUntil(applied.highest, from-1).LogIndex
		}
		for _, s := range permissions.between(first, last) {
			roles, authenticated := s.model.RolesOf(o.User, 0)
			list = append(list, func(span etcdv3.Span, write bool) bool {
				return !s.Is.Enabled ||
					authenticated &&
						(span.Key == "" || s.model.Covers(roles, span.Key, cmp.Or(span.End, span.Key+"\x00"), write))
			})
		}
		return list
	}
}

// v3Restores pairs each restore with its client's last saved snapshot.
func v3Restores(h History) (list []etcdv3.Restore) {
	saved := map[uint64]etcdv3.Interval{} // by log index
	for _, o := range h.byCall() {
		switch {
		case o.Op == Save && o.Outcome == OK:
			saved[o.RaftIndex] = etcdv3.Interval{From: o.Call, To: o.Return}
		case o.Op == StaleSave && o.Outcome == OK:
			saved[o.RaftIndex] = etcdv3.Interval{To: o.Return}
		case o.Op == Restore && o.Outcome != Fail:
			list = append(list, etcdv3.Restore{
				Interval:     etcdv3.Interval{From: o.Call, To: o.Return},
				Saved:        saved[o.ArchiveEntry],
				Acknowledged: o.Outcome == OK,
			})
		}
	}
	return list
}

// v3TableRestores pairs each restore of a table with its backup.
func v3TableRestores(h History) (list []etcdv3.Restore) {
	saved := map[string]etcdv3.Interval{} // by backup ID
	for _, o := range h.byCall() {
		switch {
		case o.Op == Backup && o.Outcome == OK:
			saved[o.BackupID] = etcdv3.Interval{From: o.Call, To: o.Return}
		case o.Op == Backup:
			saved[o.BackupID] = etcdv3.Interval{From: o.Call, To: math.MaxInt64}
		case o.Op == RestoreTable && o.Outcome != Fail && etcdv3.IsTable(o.Table):
			list = append(list, etcdv3.Restore{
				Interval:     etcdv3.Interval{From: o.Call, To: o.Return},
				Saved:        saved[o.BackupID],
				Acknowledged: o.Outcome == OK,
				Table:        o.Table,
			})
		}
	}
	return list
}
