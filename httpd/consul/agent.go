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

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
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

// newMember describes a node in Consul's format, in which servers have the role "consul" and client agents the role
// "node".
func (h handler) newMember(info *node.Info) member {
	host, portText, _ := net.SplitHostPort(info.PeerAddr)
	port, _ := strconv.ParseUint(portText, 10, 16)
	described := member{
		Name:   info.Name,
		Addr:   host,
		Port:   uint16(port),
		Status: int(info.Status),
		// Consul reports the versions of its gossip protocol in these fields. Holdfast sends fixed values.
		ProtocolMin: 1,
		ProtocolMax: 5,
		ProtocolCur: 2,
		DelegateMin: 2,
		DelegateMax: 5,
		DelegateCur: 4,
		Tags:        map[string]string{"build": info.Build + ":", "dc": h.node.Datacenter(), "role": "node", "vsn": "2"},
	}
	if info.Role == node.RoleServer {
		described.Tags["role"] = "consul"
		described.Tags["id"] = formatID(info.Member)
		described.Tags["port"] = portText
	}
	if info.Bootstrap {
		described.Tags["bootstrap"] = "1"
	}
	if info.Expect > 0 {
		described.Tags["expect"] = strconv.Itoa(info.Expect)
	}
	return described
}

// members serves /v1/agent/members. The list for wan=1 is empty, because Holdfast has no gossip between datacenters.
func (h handler) members(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	list := []member{}
	if wan := string(ctx.QueryArgs().Peek("wan")); wan != "1" {
		for _, n := range h.node.Nodes() {
			list = append(list, h.newMember(&n))
		}
	}
	sendJSON(ctx, list)
}

// self serves /v1/agent/self, which describes this node.
func (h handler) self(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	self := h.node.Self()
	version, revision := h.node.Build()
	sendJSON(ctx, map[string]any{
		"Config": map[string]any{
			"Datacenter":        h.node.Datacenter(),
			"PrimaryDatacenter": h.node.Datacenter(),
			"NodeName":          self.Name,
			"NodeID":            formatID(self.Member),
			"Revision":          revision,
			"Server":            self.Role == node.RoleServer,
			"Version":           version,
		},
		"Member": h.newMember(&self),
		"Meta":   map[string]string{},
		"Stats":  h.stats(&self),
	})
}

// stats returns the values that "consul info" prints.
func (h handler) stats(self *node.Info) map[string]map[string]string {
	nodes := h.node.Nodes()
	version, revision := h.node.Build()
	version, prerelease, _ := strings.Cut(version, "-")
	stats := map[string]map[string]string{
		"build": {"version": version, "prerelease": prerelease, "revision": revision, "version_metadata": ""},
		"runtime": {
			"arch":       runtime.GOARCH,
			"os":         runtime.GOOS,
			"version":    runtime.Version(),
			"cpu_count":  strconv.Itoa(runtime.NumCPU()),
			"max_procs":  strconv.Itoa(runtime.GOMAXPROCS(0)),
			"goroutines": strconv.Itoa(runtime.NumGoroutine()),
		},
		"serf_lan": {
			"members": strconv.Itoa(len(nodes)),
			"failed":  formatCount(nodes, func(n *node.Info) bool { return n.Status == node.Failed }),
			"left":    formatCount(nodes, func(n *node.Info) bool { return n.Status == node.Left }),
		},
	}
	if self.Role == node.RoleClient {
		stats["consul"] = map[string]string{
			"acl":    "disabled",
			"server": "false",
			"known_servers": formatCount(nodes, func(n *node.Info) bool {
				return n.Role == node.RoleServer && n.Status == node.Alive
			}),
		}
		return stats
	}

	consul := map[string]string{
		"acl":         "disabled",
		"server":      "true",
		"bootstrap":   strconv.FormatBool(self.Bootstrap),
		"leader":      "false",
		"leader_addr": "",
	}
	stats["consul"] = consul
	stats["raft"] = idleRaft()
	if m := h.node.Member(); m != nil {
		consul["leader"] = strconv.FormatBool(m.Status().LeaderID == m.ID())
		consul["leader_addr"] = leaderAddr(m)
		stats["raft"] = m.RaftStats()
	}
	return stats
}

// formatCount returns the number of nodes that match, as a decimal string.
func formatCount(nodes []node.Info, matches func(*node.Info) bool) string {
	count := 0
	for i := range nodes {
		if matches(&nodes[i]) {
			count++
		}
	}
	return strconv.Itoa(count)
}

// idleRaft returns the Raft statistics of a server that has no cluster yet.
func idleRaft() map[string]string {
	stats := map[string]string{"state": "Follower", "last_contact": "never", "latest_configuration": "[]"}
	for _, name := range []string{
		"applied_index", "commit_index", "fsm_pending", "last_log_index", "last_log_term", "last_snapshot_index",
		"last_snapshot_term",
		"latest_configuration_index", "num_peers", "term",
	} {
		stats[name] = "0"
	}
	return stats
}

func (h handler) join(ctx *fasthttp.RequestCtx, r *httpd.Request, addr string) {
	err := h.node.Join(context.Background(), r.Caller(), addr)
	sendIfError(ctx, err)
}

func (h handler) leave(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	err := h.node.Leave(context.Background(), r.Caller())
	sendIfError(ctx, err)
}

func (h handler) forceLeave(ctx *fasthttp.RequestCtx, r *httpd.Request, name string) {
	err := h.node.ForceLeave(context.Background(), r.Caller(), name, ctx.QueryArgs().Has("prune"))
	if errors.Is(err, node.ErrNoNode) {
		sendError(ctx, fasthttp.StatusInternalServerError, fmt.Sprintf("agent: No node found with name '%s'", name))
		return
	}
	sendIfError(ctx, err)
}

// gauge is a gauge in the response of /v1/agent/metrics.
type gauge struct {
	Name   string
	Value  float64
	Labels map[string]string
}

// metrics serves /v1/agent/metrics with a few of Consul's gauges. The other kinds of metrics are always empty.
func (h handler) metrics(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	gauges := []gauge{
		{Name: "consul.runtime.num_goroutines", Value: float64(runtime.NumGoroutine()), Labels: map[string]string{}},
	}
	if m := h.node.Member(); m != nil {
		status := m.Status()
		gauges = append(gauges,
			gauge{Name: "consul.raft.applied_index", Value: float64(status.Applied), Labels: map[string]string{}},
			gauge{Name: "consul.raft.commit_index", Value: float64(status.Commit), Labels: map[string]string{}})
	}
	none := []string{}
	sendJSON(ctx, map[string]any{
		"Timestamp": time.Now().UTC().Truncate(time.Second).String(),
		"Gauges":    gauges,
		"Points":    none,
		"Counters":  none,
		"Samples":   none,
	})
}
