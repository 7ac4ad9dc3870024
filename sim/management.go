package sim

import (
	"fmt"
	"slices"

	"holdfast/jepsen"
	"holdfast/kernel/access"
)

// revokeKill keeps a member down for revokeDown, so that even an intruder that is pausing finds its port closed and
// sends a burst when it opens. The member stays isolated for revokeAlone, until it has timed out waiting for a leader.
const (
	revokeDown  = 650_000_000
	revokeAlone = 2_800_000_000
)

// revokeKill kills a member right after it applies the next entry that revokes a client's management access. The member
// restarts without a leader, with the entry in its log but not in its snapshot.
func revokeKill(n *nemesis, f *Fault) (string, func()) {
	m := n.member(f)
	w := n.s.w
	if m == nil || m.cond.onRevoke != nil {
		return "", nil
	}
	undo := func() { m.cond.onRevoke = nil }
	m.cond.onRevoke = func() {
		if n.member(f) == nil {
			return
		}
		m.cond.onRevoke = nil
		w.hit(f)
		w.log(m.Name, "fault", fmt.Sprintf("%s #%d", f.Kind, f.ID))
		m.cond.downUntil = w.Now() + revokeDown
		m.KillAfter(f.N, nil)
		_, undo = n.isolate(f)
		w.At(w.Now()+revokeAlone, func() { n.end(f) })
	}
	return "after it enables authentication or revokes the root role", func() { undo() }
}

// revokes reports whether an access change enables authentication, deletes a token with the root role, or takes that
// role from a user. Setting a password does not count, because the workload often sets the same one again.
func revokes(before, after *access.Access) bool {
	return after.Enabled && (!before.Enabled || slices.ContainsFunc(before.Tokens, func(t access.Token) bool {
		return t.Role == access.RootName && after.Token(t.ID) == nil
	}) || slices.ContainsFunc(before.Users, func(u access.User) bool {
		now := after.User(u.Name)
		return slices.Contains(u.Roles, access.RootName) && (now == nil || !slices.Contains(now.Roles, access.RootName))
	}))
}

// countManagementProbes counts management requests by non-root users that reached a joining or restarting member or
// overlapped a restore, and delayed uploads that were denied.
func (pc probeCounts) countManagementProbes(run *jepsen.Run) {
	restores := slices.DeleteFunc(slices.Clone(run.History), func(o jepsen.Operation) bool {
		return o.Op != jepsen.Restore || o.Outcome != jepsen.OK
	})
	for _, o := range slices.Concat(run.History, run.Management) {
		if !o.Op.Manages() || o.User == jepsen.Root || o.Status == 0 && o.Outcome != jepsen.OK {
			continue
		}
		if o.Behavior == jepsen.DelaysLastByte && o.Denied() {
			pc.reached(probeHeldUpload)
		}
		if !authEnabledAt(run, o.Call) {
			continue
		}
		if slices.ContainsFunc(restores, func(r jepsen.Operation) bool { return r.Call < o.Call && o.Call < r.Return }) {
			pc.reached(probeManageRestoring)
		}
		if probe := startingProbe(run, &o); probe != "" {
			pc.reached(probe)
		}
	}
}

// authEnabledAt reports whether authentication was enabled in the newest revision that any member had applied at the
// given time.
func authEnabledAt(run *jepsen.Run, at int64) bool {
	latest := new(jepsen.Access)
	for i := range run.Access {
		if a := &run.Access[i]; a.At <= at && a.Is.Revision > latest.Is.Revision {
			latest = a
		}
	}
	return latest.Is.Enabled
}

// startingProbe returns the probe reached by a request to a process that had not yet applied any entry, or "".
func startingProbe(run *jepsen.Run, o *jepsen.Operation) string {
	member := run.Addrs[o.Member]
	life := 0
	joined := int64(-1)
	for _, r := range run.Roles {
		if r.Member == member && r.At <= o.Call {
			life = r.Life
		}
	}
	for _, j := range run.Joined {
		if j.Member == member && j.At <= o.Call {
			joined = j.At
		}
	}
	applied := func(until int64, is func(*jepsen.Commit) bool) bool {
		return slices.ContainsFunc(run.Commits, func(k jepsen.Commit) bool {
			return k.Member == member && k.At <= until && is(&k)
		})
	}
	switch {
	case joined >= 0 && !applied(o.Call, func(k *jepsen.Commit) bool { return k.At > joined }):
		return probeManageJoining
	case life > 1 && !applied(o.Return, func(k *jepsen.Commit) bool { return k.Life == life && !k.Restored }):
		return probeManageRestarting
	}
	return ""
}
