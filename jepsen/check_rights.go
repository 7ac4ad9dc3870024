package jepsen

import (
	"cmp"
	"slices"
	"time"
)

// checkRights checks that the state which produced an answer allowed it. There are reports of members about the
// users and roles after each entry that changed them, so they are known for each log index.
//
//   - A change is judged by the rights at its entry, also one without an answer, and a read by those at the entry that
//     its answer names. An answer that names none, such as that a key does not exist, must have been allowed at some entry
//     with its store index that its member can have had then.
//   - A watch is judged by the rights at its beginning. For each event after that, all rights up to its entry must
//     have allowed it: it ends when its right is taken away, even if that comes back.
//   - A refusal needs rights that do not allow the request, and that its member can have had between the call
//     and the return.
//   - Users and roles change only as clients ask for it, see checkAccess.
//   - Management requests have rules of their own, see managed.
//
// An entry can have commands before and after a change of rights. Their order is not reported, so either rights will
// do there.
func checkRights(r *Run, _ Limits) Result {
	c := &collector{checker: "rights"}
	if len(r.Commits) == 0 {
		return c.result()
	}
	k := &rightsCheck{run: r, c: c, rights: newRightsLog(r, c)}
	k.applied = newProgress(r)
	for i := range r.Management {
		k.managed(&r.Management[i])
	}
	if len(r.Access) > 0 {
		k.log, k.done = newEventLog(r, nil), firstWith(r.Commits)
		k.checkAccess()
	}
	for i := range r.History {
		o := &r.History[i]
		switch {
		case o.Op.Manages():
			k.managed(o)
		case o.Denied():
			k.refused(o)
		case len(r.Access) == 0:
		case watches(o.Op):
			k.watched(o)
		case o.Outcome == OK || refusesByState(o.ErrorCode):
			k.answered(o)
		case o.Outcome == Unknown:
			k.tookPlace(o)
		}
	}
	return c.result()
}

type rightsCheck struct {
	run     *Run
	c       *collector
	log     *eventLog
	done    map[string]logged // by value
	rights  rightsLog
	applied progress
}

// allow reports whether some of the rights from one log index to another allow an operation.
func (k *rightsCheck) allow(o *Operation, from, to uint64) bool {
	return slices.ContainsFunc(k.rights.between(from, to), func(s accessState) bool { return s.allows(o) })
}

func (k *rightsCheck) answered(o *Operation) {
	k.c.operations++
	from, to := o.RaftIndex, o.RaftIndex
	switch {
	case o.RaftIndex == 0:
		from, to = k.entriesOf(o)
	case !o.Op.Reads():
		from--
	}
	if !k.allow(o, from, to) {
		k.c.add(o.Key, o.Return, "%s as %s was served at index %d, log index %d (0 if not reported), but the permissions in effect do not allow it: %s",
			k.run.describe(o), whoIs(o.User), o.EtcdIndex, o.RaftIndex, k.rights.between(to, to)[0].Summary())
	}
}

// entriesOf returns the first and the last log index at which the state can have been that gave an answer with only a
// store index.
func (k *rightsCheck) entriesOf(o *Operation) (from, to uint64) {
	from, to = k.applied.span(k.run, o)
	if g := k.log.at(o.EtcdIndex); g != nil {
		from = max(from, g.LogIndex)
	}
	if g := k.log.after(o.EtcdIndex); g != nil {
		to = min(to, g.LogIndex)
	}
	return from, max(from, to)
}

func (k *rightsCheck) tookPlace(o *Operation) {
	g, ok := k.done[o.Arg]
	if o.Arg == "" || !ok {
		return
	}
	k.c.operations++
	if !k.allow(o, g.LogIndex-1, g.LogIndex) {
		k.c.add(o.Key, g.At, "%s as %s took effect as event %d at log index %d, but the permissions in effect do not allow it: %s",
			k.run.describe(o), whoIs(o.User), g.Index, g.LogIndex, k.rights.between(g.LogIndex, g.LogIndex)[0].Summary())
	}
}

// expiryDelay is how long a running member may take to end a watch whose token has expired.
const expiryDelay = 300 * time.Millisecond

func (k *rightsCheck) watched(o *Operation) {
	if o.EtcdIndex == 0 || o.RaftIndex == 0 {
		return // it has not begun
	}
	k.c.operations++
	if !k.allow(o, o.RaftIndex, o.RaftIndex) {
		k.c.add(o.Key, o.Return, "%s as %s started at log index %d, but the permissions in effect do not allow it: %s",
			k.run.describe(o), whoIs(o.User), o.RaftIndex, k.rights.between(o.RaftIndex, o.RaftIndex)[0].Summary())
		return
	}
	for i := range o.Events {
		g := k.log.at(o.Events[i].Index)
		if g == nil || g.LogIndex <= o.RaftIndex {
			continue
		}
		// A member that has delivered an event was running then, so it has noticed tokens that had expired before.
		later := *o
		if i > 0 && i <= len(o.EventsAt) && o.EventsAt[i-1]+int64(expiryDelay) < g.At {
			if previous := k.log.at(o.Events[i-1].Index); previous != nil {
				later.Call = max(o.Call, previous.At)
			}
		}
		for _, s := range k.rights.between(o.RaftIndex, g.LogIndex-1) {
			if !s.allows(&later) {
				k.c.add(o.Key, o.Return, "%s as %s received event %d (%s) from log index %d, but has not had permission since log index %d: %s",
					k.run.describe(o), whoIs(o.User), g.Index, g.Event, g.LogIndex, s.from, s.Summary())
				return
			}
		}
	}
}

func (k *rightsCheck) refused(o *Operation) {
	k.c.operations++
	from, to := k.applied.span(k.run, o)
	list := k.rights.between(from, to)
	if !slices.ContainsFunc(list, func(s accessState) bool { return s.denies(o) }) {
		k.c.add(o.Key, o.Return, "%s as %s was denied, although all permissions in effect from log index %d to %d allow it: %s",
			k.run.describe(o), whoIs(o.User), from, to, list[0].Summary())
	}
}

func whoIs(user string) string { return cmp.Or(user, "a guest") }
