package cluster

import (
	"context"
	"fmt"

	"holdfast/node/health"
)

// Health returns the health of the cluster, as this node knows it. An idle server has none. A client agent
// asks the servers.
func (a *Agent) Health() health.Report {
	if m := a.Member(); m != nil {
		return m.replica.Health().Report()
	}
	if a.cfg.Mode != Client {
		return health.UnknownReport(a.Lacks())
	}
	return a.health.Get(func() health.Report {
		h := a.healthOfServers()
		if warnings := a.cfg.Replica.Warnings; warnings != nil {
			h.Warn("client agent "+a.cfg.Name, warnings()...)
		}
		return h
	})
}

// healthOfServers asks all servers at once. The first answer of one that serves counts, since a client agent
// passes requests on to any of them.
func (a *Agent) healthOfServers() health.Report {
	servers := a.servers()
	if len(servers) == 0 {
		return health.UnknownReport(a.Lacks())
	}
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	type answer struct {
		health health.Report
		err    error
	}
	answers := make(chan answer, len(servers))
	for _, s := range servers {
		go func() {
			var h health.Report
			err := a.call(ctx, s.PeerAddr, request{Op: opHealth}, false, &h)
			answers <- answer{h, err}
		}()
	}
	var last health.Report
	var lastErr error
	for range servers {
		switch got := <-answers; {
		case got.err != nil:
			lastErr = got.err
		case got.health.Serves():
			return got.health
		default:
			last = got.health
		}
	}
	if last.State == "" {
		return health.UnknownReport(fmt.Sprintf("none of the %d known servers is reachable from client agent %s: %v", len(servers), a.cfg.Name, lastErr))
	}
	return last
}
