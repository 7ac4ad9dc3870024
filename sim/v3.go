package sim

import (
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv3"
	"holdfast/sim/limits"
)

// One in v3OneIn eligible runs without a theme adds a v3 workload.
const v3OneIn = 3

// Names of the limits on the size of the v3 history, and on the compacted events that running watches can still read.
const (
	v3HistoryDivisor = "kernel.v3HistoryDivisor"
	v3BlockEvents    = "kernel/mvcc.maxBlockEvents"
)

func (p *Plan) hasV3() bool {
	return slices.ContainsFunc(p.Workloads, func(w Work) bool { return jepsen.IsV3(w.Name) })
}

// drawV3 sometimes adds a v3 workload to a run without a theme. In a run with a v3 theme, it sometimes makes the
// members compact their history automatically.
func (p *Plan) drawV3(d draws, o *Options) {
	switch all := jepsen.V3Workloads(); {
	case o.Workloads != nil || len(o.memberArgs) > 0 || p.LongestValues || d.at(forV3, 0, 0)%v3OneIn != 0:
	case p.hasV3():
		for _, name := range []string{minHistoryBytes, v3HistoryDivisor, v3BlockEvents} {
			p.setLimit(name, limits.All()[limits.ByName(name)].Low)
		}
	case p.Theme == "":
		p.Workloads = append(p.Workloads, Work{Name: all[d.at(forV3, 1, 0)%uint64(len(all))], Clients: 3})
	}
}

// autoCompaction reports whether the v3 history can outgrow its limit. Clients compact it long before it reaches the
// default limit.
func (p *Plan) autoCompaction() bool {
	return p.limit(minHistoryBytes) > 0 && (p.limit(v3HistoryDivisor) > 0 || p.Knobs.QuotaBytes > 0)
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
