package replica

import (
	"context"

	"holdfast/node/internal/members"
	"holdfast/node/load"
	"holdfast/transport/peer"
)

var loadMethod = peer.Method[struct{}, load.Report]{Service: members.Service, Name: "load"}

func (r *Replica) serveLoad(context.Context, peer.Caller, struct{}) (load.Report, error) {
	return r.localLoad(), nil
}

func (r *Replica) localLoad() load.Report {
	return r.cfg.Meter.Report(append(r.V3Hub().Watches(), r.state.v2Hub.Watches()...))
}

// ClusterLoad returns the combined load of this member and of the others that respond before ctx is done. It needs no
// leader. failures holds the errors of the remaining members, by member ID.
func (r *Replica) ClusterLoad(ctx context.Context) (_ load.Report, failures map[uint64]error) {
	var ids []uint64
	var addrs []string
	for _, server := range r.Servers() {
		if server.ID != r.cfg.ID {
			ids = append(ids, server.ID)
			addrs = append(addrs, server.Addr)
		}
	}
	reports := []load.Report{r.localLoad()}
	failures = map[uint64]error{}
	for reply := range loadMethod.CallAll(ctx, r.cfg.peers(), addrs, struct{}{}) {
		if reply.Err != nil {
			failures[ids[reply.Index]] = reply.Err
			continue
		}
		reports = append(reports, reply.Value)
	}
	return load.Merge(reports...), failures
}
