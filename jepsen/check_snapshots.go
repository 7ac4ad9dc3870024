package jepsen

// checkSnapshot checks the last log entry and the event history of a saved snapshot. Its nodes are checked separately.
func (p *replay) checkSnapshot(o *Operation) {
	k := p.log.upTo(o.RaftIndex)
	if (k == nil || k.LogIndex != o.RaftIndex || k.Term != o.RaftTerm) && !p.r.configuredBy(o.RaftIndex, o.RaftTerm) {
		p.c.add(o.Key, o.Return, "%s contains log index %d of term %d, but no member applied that entry",
			p.r.describe(o), o.RaftIndex, o.RaftTerm)
		return
	}
	first := o.EtcdIndex + 1 - uint64(len(o.Events))
	if start := p.log.ringStart(p.r, o.EtcdIndex); p.r.Ring > 0 && first != start {
		p.c.add(o.Key, o.Return, "%s contains %d events at index %d, but the history of %d events starts at %d",
			p.r.describe(o), len(o.Events), o.EtcdIndex, p.r.Ring, start)
		return
	}
	for i := range o.Events {
		index := first + uint64(i)
		if g := p.log.at(index); g != nil && g.inRing() != o.Events[i] {
			p.c.add(o.Events[i].Key, o.Return,
				"%s contains event %d (%s) in its history, but event %d is %s, first applied by %s at %s",
				p.r.describe(o), o.Events[i].Index, &o.Events[i], index, g.Event, g.Member, sec(g.At))
			return
		}
	}
}
