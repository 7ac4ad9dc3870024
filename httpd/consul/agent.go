package consul

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/node/cluster"
)

// member is a node as Consul describes it.
type member struct {
	Name        string
	Addr        string
	Port        uint16
	Tags        map[string]string
	Status      int
	ProtocolMin uint8
	ProtocolMax uint8
	ProtocolCur uint8
	DelegateMin uint8
	DelegateMax uint8
	DelegateCur uint8
}

func (h *Handler) newMember(n *cluster.Node) member {
	host, portText, _ := net.SplitHostPort(n.PeerAddr)
	port, _ := strconv.ParseUint(portText, 10, 16)
	m := member{
		Name: n.Name, Addr: host, Port: uint16(port), Status: int(n.Status),
		ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 4,
		Tags: map[string]string{"build": n.Build + ":", "dc": h.Agent.Datacenter(), "role": "node", "vsn": "2"},
	}
	if n.Role == cluster.RoleServer {
		m.Tags["role"], m.Tags["id"], m.Tags["port"] = "consul", formatID(n.Member), portText
	}
	if n.Bootstrap {
		m.Tags["bootstrap"] = "1"
	}
	if n.Expect > 0 {
		m.Tags["expect"] = strconv.Itoa(n.Expect)
	}
	return m
}

func (h *Handler) members(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	list := []member{}
	if wan := string(ctx.QueryArgs().Peek("wan")); wan != "1" {
		for _, n := range h.Agent.Nodes() {
			list = append(list, h.newMember(&n))
		}
	}
	send(ctx, list)
}

func (h *Handler) self(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	self := h.Agent.Self()
	send(ctx, map[string]any{
		"Config": map[string]any{
			"Datacenter": h.Agent.Datacenter(), "PrimaryDatacenter": h.Agent.Datacenter(), "NodeName": self.Name, "NodeID": formatID(self.Member),
			"Revision": h.Revision, "Server": self.Role == cluster.RoleServer, "Version": h.Version,
		},
		"Member": h.newMember(&self),
		"Meta":   map[string]string{},
		"Stats":  h.stats(&self),
	})
}

// stats are the values of the command "info".
func (h *Handler) stats(self *cluster.Node) map[string]map[string]string {
	nodes := h.Agent.Nodes()
	count := func(matches func(*cluster.Node) bool) string {
		n := 0
		for i := range nodes {
			if matches(&nodes[i]) {
				n++
			}
		}
		return strconv.Itoa(n)
	}
	version, prerelease, _ := strings.Cut(h.Version, "-")
	stats := map[string]map[string]string{
		"build": {"version": version, "prerelease": prerelease, "revision": h.Revision, "version_metadata": ""},
		"runtime": {
			"arch": runtime.GOARCH, "os": runtime.GOOS, "version": runtime.Version(), "cpu_count": strconv.Itoa(runtime.NumCPU()),
			"max_procs": strconv.Itoa(runtime.GOMAXPROCS(0)), "goroutines": strconv.Itoa(runtime.NumGoroutine()),
		},
		"serf_lan": {
			"members": strconv.Itoa(len(nodes)),
			"failed":  count(func(n *cluster.Node) bool { return n.Status == cluster.Failed }),
			"left":    count(func(n *cluster.Node) bool { return n.Status == cluster.Left }),
		},
	}
	if self.Role == cluster.RoleClient {
		stats["consul"] = map[string]string{"acl": "disabled", "server": "false", "known_servers": count(func(n *cluster.Node) bool {
			return n.Role == cluster.RoleServer && n.Status == cluster.Alive
		})}
		return stats
	}
	consul := map[string]string{"acl": "disabled", "server": "true", "bootstrap": strconv.FormatBool(self.Bootstrap), "leader": "false", "leader_addr": ""}
	stats["consul"], stats["raft"] = consul, idleRaft()
	if m := h.Agent.Member(); m != nil {
		consul["leader"] = strconv.FormatBool(m.Replica().Status().LeaderID == m.ID())
		consul["leader_addr"] = leaderAddr(m.Replica())
		stats["raft"] = m.Replica().RaftStats()
	}
	return stats
}

// idleRaft are raft's values on a server without a cluster.
func idleRaft() map[string]string {
	stats := map[string]string{"state": "Follower", "last_contact": "never", "latest_configuration": "[]"}
	for _, name := range []string{
		"applied_index", "commit_index", "fsm_pending", "last_log_index", "last_log_term", "last_snapshot_index", "last_snapshot_term",
		"latest_configuration_index", "num_peers", "term",
	} {
		stats[name] = "0"
	}
	return stats
}

func (h *Handler) join(work context.Context, ctx *fasthttp.RequestCtx, addr string) {
	if err := h.Agent.Join(work, addr, h.Credential(ctx)); err != nil {
		failWith(ctx, err)
	}
}

func (h *Handler) leave(work context.Context, ctx *fasthttp.RequestCtx, _ string) {
	if err := h.Agent.Leave(work); err != nil {
		failWith(ctx, err)
	}
}

func (h *Handler) forceLeave(work context.Context, ctx *fasthttp.RequestCtx, name string) {
	err := h.Agent.ForceLeave(work, name, ctx.QueryArgs().Has("prune"))
	switch {
	case errors.Is(err, cluster.ErrNoNode):
		fail(ctx, fasthttp.StatusInternalServerError, fmt.Sprintf("agent: No node found with name '%s'", name))
	case err != nil:
		failWith(ctx, err)
	}
}

// gauge is one value of the metrics.
type gauge struct {
	Name   string
	Value  float64
	Labels map[string]string
}

func (h *Handler) metrics(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	gauges := []gauge{{"consul.runtime.num_goroutines", float64(runtime.NumGoroutine()), map[string]string{}}}
	if m := h.Agent.Member(); m != nil {
		s := m.Replica().Status()
		gauges = append(gauges, gauge{"consul.raft.applied_index", float64(s.Applied), map[string]string{}},
			gauge{"consul.raft.commit_index", float64(s.Commit), map[string]string{}})
	}
	none := []string{}
	send(ctx, map[string]any{
		"Timestamp": time.Now().UTC().Truncate(time.Second).String(), "Gauges": gauges, "Points": none, "Counters": none, "Samples": none,
	})
}
