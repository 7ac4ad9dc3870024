package suite

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/etcdv3"
	"holdfast/jepsen/internal/access"
	"holdfast/kernel/author"
)

// v3Stride gives the streams of a v3 client process numbers beyond those of its session's pipeline; see ProcessStride.
const v3Stride = 20 * jepsen.ProcessStride

// rangeOneIn is the inverse probability that a client changes a range permission before a step.
const rangeOneIn = 5

// V3Workloads returns the names of the workloads that use etcd's v3 API.
func V3Workloads() []string { return etcdv3.Workloads() }

// IsV3 reports whether name is one of the V3Workloads.
func IsV3(name string) bool { return slices.Contains(V3Workloads(), name) }

// v3Env returns the settings for a v3 client that runs in a session. Between its steps, the session still saves and
// restores snapshots and tables. With Env.Users, every second client is the visitor, and the others change its ranges.
func v3Env(s *etcdv2.Session, shared *etcdv3.Shared) etcdv3.Env {
	env := etcdv3.Env{
		Index:        s.Index(),
		Process:      s.Client().Process,
		Stride:       v3Stride,
		Endpoints:    s.Env().Endpoints,
		Dial:         s.Client().Connect,
		Now:          s.Env().Now,
		Seed:         s.Env().Seed,
		Bulk:         s.Env().Bulk,
		Timeout:      s.Client().Timeout,
		Logins:       []string{jepsen.Visitor, jepsen.Visitor + ":" + jepsen.OtherPassword},
		Roles:        []string{jepsen.Visitor, jepsen.ExtraRole},
		Shared:       shared,
		Skip:         s.SkipsNext,
		Next:         s.Next,
		SaveSnapshot: s.SaveSnapshot,
		Aim:          func() (string, bool) { return s.Client().Endpoint, s.Aimed() },
		Record: func(v *etcdv3.Op) {
			o := jepsen.Operation{
				Process: v.Process,
				Call:    v.Call,
				Return:  v.Return,
				Op:      jepsen.V3Write,
				Key:     "/",
				User:    v.User,
				Member:  v.Member,
				Outcome: jepsen.Outcome(v.Outcome),
				Error:   v.Error,
				V3:      v,
			}
			if v.Reads() {
				o.Op = jepsen.V3Read
			}
			_ = s.Env().Recorder.Record(o) // the recorder keeps the error
		},
	}
	if !s.Env().Users {
		return env
	}
	env.User = jepsen.Root
	env.Authorization = jepsen.Authorization(jepsen.Root)
	if s.Index()%2 == 1 {
		env.Restricted = true
		return env
	}
	env.SecondUser = jepsen.Worker
	env.Permit = func(keys etcdv3.Span, permission string) {
		path, body := access.ChangeRange(jepsen.Worker, keys.Key, keys.End, permission)
		s.PutAccess(path, body)
	}
	env.Next = func() bool {
		if s.Rand().IntN(rangeOneIn) == 0 {
			roles := []string{jepsen.Visitor, jepsen.Visitor, jepsen.Visitor, jepsen.ExtraRole}
			path, body := access.DrawRange(s.Rand(), roles[s.Rand().IntN(len(roles))])
			s.PutAccess(path, body)
		}
		return s.Next()
	}
	return env
}

// v3Workloads returns the workloads that V3Workloads names. Each can be run once.
func v3Workloads() (list []etcdv2.Workload) {
	for _, name := range V3Workloads() {
		shared := new(etcdv3.Shared)
		work := func(s *etcdv2.Session) { etcdv3.Run(s.Context(), name, v3Env(s, shared)) }
		list = append(list, etcdv2.Workload{Name: name, Work: work})
	}
	return list
}

// CheckV3 runs the checkers of the v3 API on r.V3. It returns nil if there are no such operations or the history is
// incomplete.
func CheckV3(r *jepsen.Run, lim jepsen.Limits) (results []jepsen.Result) {
	if len(r.V3) == 0 || !r.Complete {
		return nil
	}
	h := etcdv3.History{
		Restores:       v3Restores(r.History),
		TableRestores:  v3TableRestores(r.History),
		AutoCompaction: r.AutoCompaction,
		SmallBacklog:   r.SmallBacklog,
		Rho:            r.Rho,
		SearchTimeout:  lim.OrDefaults().Total,
	}
	if len(r.Commits) > 0 {
		h.Access = v3Access(r)
		h.Authors = authors(r.Commits)
		h.Quota = constantQuota(r.Commits)
		results = append(results, checkStamps(r))
	}
	for _, s := range slices.Concat(r.Stalls, r.SlowSyncs) {
		h.Stalls = append(h.Stalls, etcdv3.Interval{From: s.From, To: s.To})
	}
	for _, s := range r.OverdueSyncs {
		h.OverdueSyncs = append(h.OverdueSyncs, etcdv3.Interval{From: s.From, To: s.To})
	}
	loads := snapshotLoads(r.Commits)
	starts := r.Starts()
	reporting := map[string]bool{} // excludes client agents and real processes
	for i := range r.Commits {
		reporting[r.Commits[i].Member] = true
	}
	for i := range r.V3 {
		o := &r.V3[i]
		v := o.V3Op()
		v.Member = r.MemberName(o.Member)
		v.SnapshotLoads = loads[v.Member]
		v.Started = starts.Before(v.Member, o.Call).At
		v.Proxied = !reporting[v.Member]
		if v.Proxied {
			v.SnapshotLoads = []etcdv3.Interval{{From: o.Call, To: o.Return}}
		}
		if joined := r.Identity(v.Member, o.Return).Joined; joined > 0 {
			v.Member += fmt.Sprintf(" (join %d)", joined)
		}
		h.Ops = append(h.Ops, v)
	}
	for _, res := range etcdv3.Check(h) {
		c := &jepsen.Collector{Checker: res.Checker, Operations: res.Checked}
		for _, f := range res.Findings {
			c.Record(*f)
		}
		results = append(results, c.Result())
		if res.TimedOut && len(res.Findings) == 0 {
			results[len(results)-1].Verdict = jepsen.Timeout
		}
	}
	return results
}

// snapshotLoads returns the periods in which each member replaced its state with a snapshot. Watches may notice that
// before the member reports it, but not before its previous report.
func snapshotLoads(commits []jepsen.Commit) map[string][]etcdv3.Interval {
	loads := map[string][]etcdv3.Interval{}
	previous := map[string]*jepsen.Commit{} // never iterated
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

// authors returns the value of etcdv3.History.Authors. checkStamps verifies the members' reports.
func authors(commits []jepsen.Commit) map[int64]string {
	names := map[int64]string{}
	for i := range commits {
		for _, stamp := range commits[i].Stamps {
			if stamp.Author.Kind == author.Client {
				names[stamp.Revision] = cmp.Or(stamp.Author.Name, "anonymous")
			}
		}
	}
	return names
}

// constantQuota returns the quota, or 0 if it has changed since it was first set.
func constantQuota(commits []jepsen.Commit) (quota int64) {
	for i := range commits {
		if next := commits[i].Quota; quota == 0 {
			quota = next
		} else if next != 0 && next != quota {
			return 0
		}
	}
	return quota
}

// v3Access returns the value of etcdv3.History.Access.
func v3Access(r *jepsen.Run) func(*etcdv3.Op, etcdv3.AccessSource, etcdv3.Interval) []*access.State {
	permissions := etcdv2.NewPermissions(r)
	changes := r.AccessChanges()
	for i := range r.History {
		if r.History[i].Op == jepsen.Restore {
			changes = append(changes, r.History[i])
		}
	}
	return func(o *etcdv3.Op, source etcdv3.AccessSource, period etcdv3.Interval) []*access.State {
		member, _, _ := strings.Cut(o.Member, " ")
		if source == etcdv3.Logged && mayHaveRestarted(r, member, period.To) && mayBeUncommitted(changes, period) {
			return nil
		}
		return permissions.During(member, source != etcdv3.Committed, period.From, period.To)
	}
}

// mayHaveRestarted reports whether an endpoint is a client agent, or a member that had restarted by the given time.
func mayHaveRestarted(r *jepsen.Run, member string, at int64) bool {
	role := jepsen.LastWhere(r.Roles, func(role *jepsen.Role) bool { return role.Member == member && role.At <= at })
	return role == nil || role.Life > 1
}

// mayBeUncommitted reports whether a log may have contained one of the operations, uncommitted, during a period.
func mayBeUncommitted(ops jepsen.History, period etcdv3.Interval) bool {
	return slices.ContainsFunc(ops, func(o jepsen.Operation) bool {
		return o.Call <= period.To && (o.Outcome == jepsen.Unknown || o.Return >= period.From)
	})
}

// v3Restores pairs each restore with its client's last saved snapshot.
func v3Restores(h jepsen.History) (list []etcdv3.Restore) {
	saved := map[uint64]etcdv3.Interval{} // by log index
	for _, o := range h.ByCall() {
		switch {
		case o.Op == jepsen.Save && o.Outcome == jepsen.OK:
			saved[o.RaftIndex] = etcdv3.Interval{From: o.Call, To: o.Return}
		case o.Op == jepsen.StaleSave && o.Outcome == jepsen.OK:
			saved[o.RaftIndex] = etcdv3.Interval{To: o.Return}
		case o.Op == jepsen.Restore && o.Outcome != jepsen.Fail:
			list = append(list, etcdv3.Restore{
				Interval:     etcdv3.Interval{From: o.Call, To: o.Return},
				Saved:        saved[o.ArchiveEntry],
				Acknowledged: o.Outcome == jepsen.OK,
			})
		}
	}
	return list
}

// v3TableRestores pairs each restore of a table with its backup.
func v3TableRestores(h jepsen.History) (list []etcdv3.Restore) {
	saved := map[string]etcdv3.Interval{} // by backup ID
	for _, o := range h.ByCall() {
		switch {
		case o.Op == jepsen.Backup && o.Outcome == jepsen.OK:
			saved[o.BackupID] = etcdv3.Interval{From: o.Call, To: o.Return}
		case o.Op == jepsen.Backup:
			saved[o.BackupID] = etcdv3.Interval{From: o.Call, To: math.MaxInt64}
		case o.Op == jepsen.RestoreTable && o.Outcome != jepsen.Fail && etcdv3.IsTable(o.Table):
			list = append(list, etcdv3.Restore{
				Interval:     etcdv3.Interval{From: o.Call, To: o.Return},
				Saved:        saved[o.BackupID],
				Acknowledged: o.Outcome == jepsen.OK,
				Table:        o.Table,
				Overwrite:    o.Mode == "overwrite",
			})
		}
	}
	return list
}
