package sim

import (
	"slices"

	"holdfast/jepsen"
)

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
