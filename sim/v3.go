package sim

import (
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv3"
)

const (
	// One in v3OneIn eligible runs without a theme adds a v3 workload.
	v3OneIn = 3
	// One in shortHistoryOneIn runs with a v3 workload compacts automatically. In the others, the checkers can tell
	// whether each compaction error is justified.
	shortHistoryOneIn = 2
	// One in smallBacklogOneIn runs that compact automatically reduces the backlog, which may cancel lagging watches.
	smallBacklogOneIn = 3
)

// Names of the limits on the v3 history, and on the compacted events that running watches can still read.
const (
	v3HistoryDivisor   = "kernel.v3HistoryDivisor"
	v3MinReserve       = "kernel.minV3HistoryReserve"
	v3DefaultRetention = "kernel.DefaultRetention"
	v3BlockEvents      = "kernel/mvcc.maxBlockEvents"
	v3BlockBytes       = "kernel/mvcc.maxBlockBytes"
	v3BacklogBytes     = "node/internal/watch.maxV3BacklogBytes"
)

// Entity numbers for the random choices about the v3 API.
const (
	drawV3AtAll = iota
	drawV3Workload
	drawShortHistory
	drawBlockLimit
	drawSmallBacklog
	drawCompactionCause
	drawCompactionThreshold
)

func (p *Plan) hasV3() bool {
	return slices.ContainsFunc(p.Workloads, func(w Work) bool { return jepsen.IsV3(w.Name) })
}

// drawV3 sometimes adds a v3 workload to a run without a theme. In a run with a v3 workload, it sometimes makes the
// members compact their history automatically.
func (p *Plan) drawV3(d draws, o *Options) {
	if len(o.memberArgs) > 0 || o.Formation != "" || p.LongestValues {
		return
	}
	if p.Theme == "" && o.Workloads == nil && d.at(forV3, drawV3AtAll, 0)%v3OneIn == 0 {
		all := jepsen.V3Workloads()
		p.Workloads = append(p.Workloads, Work{Name: all[d.at(forV3, drawV3Workload, 0)%uint64(len(all))], Clients: 3})
	}
	if p.hasV3() && d.at(forV3, drawShortHistory, 0)%shortHistoryOneIn == 0 {
		p.shortenV3History(d, o)
	}
}

// shortenV3History makes the members compact the v3 history within seconds, and free it in small blocks. The cause is a
// retention by time or by revisions, the default retention, or a quota that leaves too little space.
func (p *Plan) shortenV3History(d draws, o *Options) {
	p.reduceLimit(d, v3HistoryDivisor)
	p.reduceLimit(d, v3MinReserve)
	p.reduceLimit(d, []string{v3BlockEvents, v3BlockBytes}[d.at(forV3, drawBlockLimit, 0)%2])
	p.dropLimit(v3BacklogBytes)
	if d.at(forV3, drawSmallBacklog, 0)%smallBacklogOneIn == 0 {
		p.reduceLimit(d, v3BacklogBytes)
	}
	threshold := func(lo, hi int64) int64 { return d.between(forV3, drawCompactionThreshold, 0, lo, hi) }
	switch cause := d.at(forV3, drawCompactionCause, 0) % 6; {
	case cause == 0:
		p.Knobs.RetentionTime = time.Duration(threshold(20, 1001)) * time.Millisecond
	case cause == 1:
		p.Knobs.RetentionRevisions = threshold(1, 9)
	case cause == 2 || !p.allowsQuota(o):
		p.reduceLimit(d, v3DefaultRetention)
	default:
		p.Knobs.QuotaBytes = threshold(4<<10, 10<<10+p.BulkBytes)
	}
}

// autoCompaction reports whether the members may compact the v3 history on their own. Unless a retention is set, they
// keep the reserve, and clients compact long before the history reaches the default reserve.
func (p *Plan) autoCompaction() bool {
	smallReserve := p.limit(v3MinReserve) > 0 && (p.limit(v3HistoryDivisor) > 0 || p.Knobs.QuotaBytes > 0)
	return smallReserve || p.Knobs.Retention() != nil
}

// countV3Probes counts the rare states in the history of the v3 API.
func (pc probeCounts) countV3Probes(run *jepsen.Run) {
	granted := map[int64]uint64{} // the term of each lease's grant; never iterated
	for i := range run.V3 {
		o := &run.V3[i]
		if v := o.V3; v.Request.Kind == etcdv3.Grant {
			granted[v.Response.Lease] = v.Term
		} else if v.Response.Gone && v.Term > granted[v.Request.Lease] {
			pc.reached(probeV3Expiry)
		}
		delivered := map[int64]int64{} // the time of each watch's latest event; never iterated
		for _, m := range o.V3.Messages {
			before := delivered[m.ID]
			if m.Compacted != 0 && before != 0 {
				pc.reached(probeV3Overtaken)
			}
			if len(m.Events) == 0 {
				continue
			}
			delivered[m.ID] = m.At
			if before != 0 && m.At-before > int64(run.Tick) && slices.ContainsFunc(run.Commits, func(c jepsen.Commit) bool {
				return c.Restored && c.Member == run.Addrs[o.Member] && before < c.At && c.At < m.At
			}) {
				pc.reached(probeV3Install)
			}
		}
	}
}
