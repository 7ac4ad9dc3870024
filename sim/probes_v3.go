package sim

import (
	"net/http"
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv3"
)

// RequestProbes returns a probe for each method and request field of the v3 API.
func RequestProbes() []string { return etcdv3.Features() }

// countV3Probes counts the RequestProbes and the rare states in the history of the v3 API.
func (pc probeCounts) countV3Probes(run *jepsen.Run) {
	granted := map[int64]uint64{} // the term of each lease's grant; never iterated
	for i := range run.V3 {
		o := &run.V3[i]
		for _, feature := range o.V3Op().Features() {
			pc.reached(feature)
		}
		if o.V3.Repair != nil {
			pc.countRepairProbes(o)
		}
		if v := o.V3; v.Request.Kind == etcdv3.Grant {
			granted[v.Response.Lease] = v.Term
		} else if v.Request.Kind == etcdv3.TimeToLive && v.Response.TTL < 0 && granted[v.Request.Lease] != 0 &&
			v.Term > granted[v.Request.Lease] {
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

// countRepairProbes counts the results of a revert or an import.
func (pc probeCounts) countRepairProbes(o *jepsen.Operation) {
	r := o.V3.Repair
	isRevert := o.V3.Request.Kind == etcdv3.Revert
	wrote := r.Revisions != nil
	resumed := r.Interrupted && o.Outcome == jepsen.OK
	for probe, reached := range map[string]bool{ // iteration order does not matter
		probeRevert:          isRevert && wrote,
		probeImport:          !isRevert && wrote,
		probeRepairSkipped:   r.Skipped > 0,
		probeRepairConflict:  r.Conflicts > 0,
		probeRepairLeased:    r.IncludeLeased && wrote,
		probeRevertResumed:   isRevert && resumed,
		probeImportResumed:   !isRevert && resumed,
		probeImportPartial:   wrote && o.Outcome != jepsen.OK,
		probeRevertNoSpace:   isRevert && r.Status == http.StatusConflict,
		probeRevertCompacted: r.Status == http.StatusGone,
	} {
		if reached {
			pc.reached(probe)
		}
	}
}
