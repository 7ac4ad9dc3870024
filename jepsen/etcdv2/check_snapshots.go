package etcdv2

import (
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// checkSnapshot checks the last log entry and the event history of a saved snapshot. Its nodes are checked separately.
func (p *replay) checkSnapshot(o *jepsen.Operation) {
	k := p.log.upTo(o.RaftIndex)
	if (k == nil || k.LogIndex != o.RaftIndex || k.Term != o.RaftTerm) && !configuredBy(p.r, o.RaftIndex, o.RaftTerm) {
		p.c.Add(anomaly.InconsistentBackup, o.Key, o.Return,
			"%s contains log index %d of term %d, but no member applied that entry",
			p.r.Describe(o), o.RaftIndex, o.RaftTerm)
		return
	}
	first := o.EtcdIndex + 1 - uint64(len(o.Events))
	if start := p.log.ringStart(p.r, o.EtcdIndex); p.r.Ring > 0 && first != start {
		p.c.Add(anomaly.InconsistentBackup, o.Key, o.Return,
			"%s contains %d events at index %d, but the history of %d events starts at %d",
			p.r.Describe(o), len(o.Events), o.EtcdIndex, p.r.Ring, start)
		return
	}
	for i := range o.Events {
		index := first + uint64(i)
		if g := p.log.at(index); g != nil && inRing(*g.Event) != o.Events[i] {
			p.c.Add(anomaly.InconsistentBackup, o.Events[i].Key, o.Return,
				"%s contains event %d (%s) in its history, but event %d is %s",
				p.r.Describe(o), o.Events[i].Index, &o.Events[i], index, g)
			return
		}
	}
}

// configuredBy reports whether any member applied a configuration entry with the given index and term.
func configuredBy(r *jepsen.Run, index, term uint64) bool {
	return slices.ContainsFunc(r.Configurations, func(c jepsen.Configuration) bool {
		return c.Stage == jepsen.Applied && c.Index == index && c.Term == term
	})
}
