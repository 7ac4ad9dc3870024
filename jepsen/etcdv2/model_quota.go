package etcdv2

import (
	"cmp"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel"
	"holdfast/kernel/tree"
)

// The quota model follows docs/guides/monitoring.md. It covers only keys and directories, so it is exact only in runs
// without users and v3 keys.

// mayGrow reports whether the quota applies to the operation. Deletes and refreshes are always allowed.
func mayGrow(o *jepsen.Operation) bool {
	return writes(o.Op) || o.Op == jepsen.MakeDir || o.Op == jepsen.SetDir
}

// nodeSize returns the number of bytes that a node counts against the quota. value is in its short form.
func nodeSize(path, value string) int64 {
	return int64(tree.ItemOverheadBytes + len(path) + values.Len(value))
}

// bytes returns the size of the descendants of the node at path, which is "" for the root.
func (n *treeNode) bytes(path string) (size int64) {
	for name, child := range n.children {
		size += nodeSize(path+"/"+name, child.value) + child.bytes(path+"/"+name)
	}
	return size
}

// smallQuota is the threshold below which the model enforces the quota. Runs never approach a larger quota.
const smallQuota = 1 << 20

// applyWithinQuota applies an event to the model, and checks that it did not grow the store beyond the quota.
func (p *replay) applyWithinQuota(g *loggedEvent) {
	previous := p.log.upTo(g.LogIndex - 1) // a new quota applies from the next entry
	if previous == nil || previous.Quota == 0 || previous.Quota >= smallQuota {
		p.tree.apply(g.Event, g.nowAt())
		return
	}
	before := p.tree.root.bytes("")
	p.tree.apply(g.Event, g.nowAt())
	if after := p.tree.root.bytes(""); after > before && after > previous.Quota {
		p.c.Add(anomaly.QuotaViolation, g.Key, g.At,
			"event %d (%s) grew the store from %d to %d bytes, beyond its quota of %d",
			g.Index, g, before, after, previous.Quota)
	}
}

// exceedsQuota reports whether an otherwise valid write would grow the model beyond any quota that was in
// effect at the operation's store index.
func (p *replay) exceedsQuota(o *jepsen.Operation) bool {
	quota := p.log.lowestQuotaAt(o.EtcdIndex)
	e := jepsen.Event{
		Index:  o.EtcdIndex + 1,
		Action: expectedAction(o),
		Key:    o.Key,
		Value:  o.Arg,
		Dir:    o.Op == jepsen.MakeDir || o.Op == jepsen.SetDir,
	}
	if o.Op == jepsen.InOrder {
		e.Key += "/" + inOrderName(e.Index)
	}
	next := &modelTree{root: *p.tree.root.clone()}
	next.change(&e, 0)
	after := next.root.bytes("")
	hasOtherData := len(p.r.V3) > 0 || len(p.r.Access) > 0
	return quota != 0 && (after > quota || hasOtherData) && after > p.tree.root.bytes("")
}

// lowestQuotaAt returns the lowest quota under which a command may have been applied at a store index, or 0 if there was
// none.
func (l *eventLog) lowestQuotaAt(index uint64) (lowest int64) {
	for i, entry := range l.entries {
		endedEarlier := i+1 < len(l.entries) && l.entries[i+1].StoreIndex < index
		if entry.Quota != 0 && entry.StoreIndex <= index && !endedEarlier {
			lowest = min(cmp.Or(lowest, entry.Quota), entry.Quota)
		}
	}
	return lowest
}

// ringStart returns the index of the oldest event in the ring of a member that has applied all events up to index.
func (l *eventLog) ringStart(r *jepsen.Run, index uint64) uint64 {
	return max(l.restores.ringStart(r.Ring, index), l.ringStartBySize(r, index))
}

// ringStartBySize is like ringStart but applies only the size limit, which is an eighth of the quota and at least
// Run.MinRingBytes.
func (l *eventLog) ringStartBySize(r *jepsen.Run, index uint64) uint64 {
	last := l.at(index)
	if last == nil || last.Quota == 0 {
		return 0
	}
	limit := max(last.Quota/8, cmp.Or(r.MinRingBytes, kernel.MinHistoryBytes))
	i, _ := l.position(index)
	for size := eventSize(l.events[i].Event); i > 0; i-- {
		size += eventSize(l.events[i-1].Event)
		if size > limit {
			break
		}
	}
	return l.events[i].Index
}

// eventSize returns the number of bytes that an event occupies in the ring, including the previous node.
func eventSize(e *jepsen.Event) int64 {
	switch {
	case e.Action == jepsen.ActionInternal || e.Action == jepsen.ActionRestore:
		return 0
	case e.PrevIndex == 0:
		return nodeSize(e.Key, e.Value)
	}
	return nodeSize(e.Key, e.Value) + nodeSize(e.Key, e.PrevValue)
}
