package kernel

import (
	"math/bits"

	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"
)

// Revert undoes events of the v3 history in one revision: each of their keys gets the version that the event replaced.
// The command refers to the values instead of carrying them, so a revert of any size is atomic. In several steps, it
// could fill the history and so compact the values that it still needs.
//
// A key is left as it is if it has changed after AsOf, or if the lease of its old version has ended. The command fails
// with mvcc.ErrCompacted, mvcc.ErrFutureRevision, mvcc.ErrNoSpace or ErrLeaseDenied. Its proposer applies [repair.Rule],
// and checks the permissions for the keys.
type Revert struct {
	V3Header
	// Events has one bit for each event after the revision After, in the order of the history and starting with the
	// lowest bit. A set bit selects the event. Only the first selected event of each key counts.
	Events string
	After  int64
	// AsOf is the revision at which the revert was planned.
	AsOf int64
}

// NewRevert returns the command that undoes the events that selected accepts, of those after one revision and up to asOf.
func NewRevert(history mvcc.History, after, asOf int64, selected func(mvcc.Event) bool) *Revert {
	var bitmap []byte
	position := 0
	for e := range history.Events(mvcc.All, after+1) {
		if e.KV.Mod > asOf {
			break
		}
		if selected(e) {
			bitmap = append(bitmap, make([]byte, position/8+1-len(bitmap))...)
			bitmap[position/8] |= 1 << (position % 8)
		}
		position++
	}
	return &Revert{Events: string(bitmap), After: after, AsOf: asOf}
}

func (*Revert) opcode() opcode { return opRevert }

func (k *Revert) fields(c *codec) {
	k.V3Header.fields(c)
	c.text("events", &k.Events, mvcc.MaxRequestBytes)
	number(c, &k.After)
	number(c, &k.AsOf)
	c.require(0 <= k.After && k.After <= k.AsOf, "revisions of a revert")
}

// cost returns the work of visiting the events and writing the selected keys.
func (k *Revert) cost() int {
	cost := 8 * len(k.Events)
	for _, b := range []byte(k.Events) {
		cost += bits.OnesCount8(b) * mvcc.OpCost
	}
	return cost
}

func (k *Revert) apply(s *State) Result {
	return s.applyV3(k, func(r *V3Result) error {
		history := s.v3.Keys.History()
		switch {
		case k.After < history.Compacted:
			return mvcc.ErrCompacted
		case k.AsOf > history.Revision:
			return mvcc.ErrFutureRevision
		}
		r.Scanned = k.cost() // like a scan, the work is not limited by the size of the request

		writable := s.writableBy(&k.V3Header)
		var ops []mvcc.Op
		var growth int64
		for _, e := range k.eventsToUndo(s.v3) {
			key := e.KV.Key
			growth += e.Prev.Size() - s.v3.Keys.Get(key).Size()
			switch {
			case e.Prev == nil:
				ops = append(ops, &mvcc.Delete{Span: mvcc.Span{Key: key}})
			case k.Restricted && e.Prev.Lease != 0 && !writable.CoversLease(s.v3.Keys, e.Prev.Lease):
				return ErrLeaseDenied
			default:
				ops = append(ops, &mvcc.Put{Key: key, Value: e.Prev.Value, Lease: e.Prev.Lease})
			}
		}
		env := s.envOf(k.author())
		if !env.HasSpace(growth) {
			return mvcc.ErrNoSpace
		}

		r.Events = s.v3.Keys.Write(ops, env)
		s.changes = append(s.changes, r.Events...)
		s.activity.Ops.CountWritten(r.Events)
		return nil
	})
}

// eventsToUndo returns the selected events whose keys can still be reverted.
func (k *Revert) eventsToUndo(space V3) (events []mvcc.Event) {
	history := space.Keys.History()
	seen := map[string]bool{}
	position := -1
	for e := range history.Events(mvcc.All, k.After+1) {
		position++
		if position/8 == len(k.Events) {
			break
		}
		selected := k.Events[position/8]&(1<<(position%8)) != 0
		if !selected || seen[e.KV.Key] {
			continue
		}
		seen[e.KV.Key] = true
		if !space.Keys.ChangedAfter(e.KV.Key, k.AsOf) && !space.leaseEnded(e.Prev) {
			events = append(events, e)
		}
	}
	return events
}

// leaseEnded reports whether an old version, which may be nil, had a lease that no longer exists. Any client can grant a
// lease with the same ID afterward, but that is a different lease.
func (v V3) leaseEnded(old *mvcc.KeyValue) bool {
	if old == nil || old.Lease == 0 {
		return false
	}
	l, exists := v.Leases.Get(old.Lease)
	return !exists || l.Revision >= old.Mod
}

// OldVersion returns a version from the history, which may be nil, as the wanted version of a repair. The history does
// not record the TTL of a lease that has ended.
func (v V3) OldVersion(old *mvcc.KeyValue) *repair.Version {
	version := repair.VersionOf(old)
	if v.leaseEnded(old) {
		version.LeaseMissing = true
	}
	return version
}
