package etcdv2

import (
	"cmp"
	"math"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// checkPermissions checks that each request was authorized by the state that served it. Members report their
// users and roles after every change, so the permissions at each log index are known.
//
//   - A write, acknowledged or not, is checked against the permissions at its entry, and a read against those at its
//     X-Raft-Index. A response without a Raft index, such as "key not found", must be permitted at some entry
//     that has the same store index and that the member may have reached during the request.
//   - A watch must be permitted when it starts, and continuously up to each event that it receives. Revoking the
//     permission terminates the watch, even if the permission is later granted again.
//   - A denial must be justified by permissions that the member may have had between the call
//     and the return.
//   - Users and roles change only at a client's request; see checkAccess.
//   - A cluster with an initial root password or a users file serves nothing before authentication is enabled.
//   - Management requests have separate rules; see managed.
//
// An entry can contain commands both before and after a permission change. Their order is not reported, so both the
// old and the new permissions are accepted for that entry.
func checkPermissions(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "permissions"}
	if len(r.Commits) == 0 {
		return c.Result()
	}
	k := &permissionCheck{run: r, c: c, states: newPermissionLog(r, c), changes: r.AccessChanges()}
	k.applied = newProgress(r)
	for i := range r.Management {
		k.checkManagement(&r.Management[i])
	}
	if r.InitialPassword {
		k.checkStartsClosed()
	}
	if len(r.Access) > 0 {
		k.log = newEventLog(r, nil)
		k.done = firstWith(r.Commits)
		k.checkAccess()
	}
	for i := range r.History {
		o := &r.History[i]
		switch {
		case o.Op.Manages():
			k.checkManagement(o)
		case o.Denied():
			k.checkDenied(o)
		case len(r.Access) == 0:
		case o.Op.Watches():
			k.checkWatchEvents(o)
		case o.Outcome == jepsen.OK || rejectedByState(o.ErrorCode):
			k.checkServed(o)
		case o.Outcome == jepsen.Unknown:
			k.checkUnknown(o)
		}
	}
	return c.Result()
}

type permissionCheck struct {
	run     *jepsen.Run
	c       *jepsen.Collector
	log     *eventLog
	done    map[string]loggedEvent // first event for each value
	states  permissionLog
	applied progress
	changes jepsen.History // the requests to change users, roles or tokens
}

// checkStartsClosed checks that no client was served from the initial state, in which authentication is disabled. Any later
// state without authentication needs an authorized request; see checkAccess.
func (k *permissionCheck) checkStartsClosed() {
	const never = math.MaxUint64
	enabledAt := uint64(never)
	firstChange := 1
	// A users file enables authentication only when a majority has root's password.
	for firstChange < len(k.states) && (k.states[firstChange].empty() || k.states[firstChange].followsUsersFile(k.states[firstChange-1])) {
		firstChange++
	}
	switch {
	case firstChange == len(k.states):
	case k.states[firstChange].Is.Enabled:
		enabledAt = k.states[firstChange].from
	case k.states[firstChange].Is.Revision > k.states[firstChange-1].Is.Revision+1:
		return // the first report includes later changes
	}
	for _, history := range []jepsen.History{k.run.History, k.run.V3, k.run.Management} {
		for i := range history {
			o := &history[i]
			if n := k.run.NodeOf(o); o.Outcome != jepsen.OK || n != nil && n.IntendedCluster != "" {
				continue
			}
			servedBefore := o.RaftIndex > 0 && o.RaftIndex < enabledAt
			if servedBefore || enabledAt == never && !o.Op.Manages() {
				k.c.Add(anomaly.UnauthorizedAccess, o.Key, o.Return,
					"%s as %s was served before authentication was enabled, although all initial members had an initial root password or a users file",
					k.run.Describe(o), describeUser(o.User))
				return
			}
		}
	}
}

// allow reports whether an operation is permitted at any log index in [from, to].
func (k *permissionCheck) allow(o *jepsen.Operation, from, to uint64) bool {
	return slices.ContainsFunc(k.states.between(from, to), func(s accessState) bool { return s.allows(o) })
}

func (k *permissionCheck) checkServed(o *jepsen.Operation) {
	k.c.Operations++
	from, to := o.RaftIndex, o.RaftIndex
	if o.RaftIndex == 0 {
		from, to = k.entriesOf(o)
	}
	if !o.Op.Reads() && from > 0 { // a write may precede a permission change in the same entry
		from--
	}
	if !k.allow(o, from, to) {
		k.c.Add(anomaly.UnauthorizedAccess, o.Key, o.Return,
			"%s as %s was served at index %d, log index %d (0 if not reported), but the permissions in effect do not allow it: %s",
			k.run.Describe(o), describeUser(o.User), o.EtcdIndex, o.RaftIndex,
			k.states.between(to, to)[0].Summary())
	}
}

// entriesOf returns the range of log indexes that may have produced a response that contains only a store index.
func (k *permissionCheck) entriesOf(o *jepsen.Operation) (from, to uint64) {
	from, to = k.applied.span(k.run, o)
	if g := k.log.at(o.EtcdIndex); g != nil {
		from = max(from, g.LogIndex)
	}
	if g := k.log.after(o.EtcdIndex); g != nil {
		to = min(to, g.LogIndex)
	}
	return from, max(from, to)
}

func (k *permissionCheck) checkUnknown(o *jepsen.Operation) {
	g, ok := k.done[o.Arg]
	if o.Arg == "" || !ok {
		return
	}
	k.c.Operations++
	if !k.allow(o, g.LogIndex-1, g.LogIndex) {
		k.c.Add(anomaly.UnauthorizedAccess, o.Key, g.At,
			"%s as %s took effect as event %d at log index %d, but the permissions in effect do not allow it: %s",
			k.run.Describe(o), describeUser(o.User), g.Index, g.LogIndex,
			k.states.between(g.LogIndex, g.LogIndex)[0].Summary()).Cite(g)
	}
}

// expiryDelay is the maximum time for a running member to terminate a watch whose token has expired.
const expiryDelay = 300 * time.Millisecond

func (k *permissionCheck) checkWatchEvents(o *jepsen.Operation) {
	if o.EtcdIndex == 0 || o.RaftIndex == 0 {
		return // the watch never started
	}
	k.c.Operations++
	if !k.allow(o, o.RaftIndex, o.RaftIndex) {
		k.c.Add(anomaly.UnauthorizedAccess, o.Key, o.Return,
			"%s as %s started at log index %d, but the permissions in effect do not allow it: %s",
			k.run.Describe(o), describeUser(o.User), o.RaftIndex,
			k.states.between(o.RaftIndex, o.RaftIndex)[0].Summary())
		return
	}
	for i := range o.Events {
		g := k.log.at(o.Events[i].Index)
		if g == nil || g.LogIndex <= o.RaftIndex {
			continue
		}
		// The member was running when it delivered an earlier event, so it must have noticed tokens that had expired by
		// then.
		later := *o
		for j, at := range o.EventsAt[:min(i, len(o.EventsAt))] {
			if previous := k.log.at(o.Events[j].Index); previous != nil && at+int64(expiryDelay) < g.At {
				later.Call = max(o.Call, previous.At)
			}
		}
		for _, s := range k.states.between(o.RaftIndex, g.LogIndex-1) {
			if !s.allows(&later) {
				k.c.Add(anomaly.UnauthorizedAccess, o.Key, o.Return,
					"%s as %s received event %d (%s) from log index %d, but has not had permission since log index %d: %s",
					k.run.Describe(o), describeUser(o.User), g.Index, g, g.LogIndex, s.from, s.Summary())
				return
			}
		}
	}
}

func (k *permissionCheck) checkDenied(o *jepsen.Operation) {
	k.c.Operations++
	from, to := k.applied.span(k.run, o)
	list := k.states.between(from, to)
	if !slices.ContainsFunc(list, func(s accessState) bool { return s.denies(o) }) {
		k.c.Add(anomaly.SpuriousDenial, o.Key, o.Return,
			"%s as %s was denied, although all permissions in effect from log index %d to %d allow it: %s",
			k.run.Describe(o), describeUser(o.User), from, to, list[0].Summary())
	}
}

func describeUser(user string) string { return cmp.Or(user, "a guest") }
