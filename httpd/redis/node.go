package redis

import (
	"cmp"
	"net"
	"runtime"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/replica"
)

// Host describes the machine of this node.
type Host interface {
	// Describe returns what is known of the machine. The paths are those in which the node keeps its data.
	Describe(persistent, ephemeral string) HostInfo
}

// HostInfo is a part of the documented object of a node. Sizes are in bytes. Fields without a value are left out.
type HostInfo struct {
	Cores              int     `json:"cores,omitempty"`
	TotalMemory        uint64  `json:"total_memory,omitempty"` // or the limit of the control group
	UptimeSeconds      uint64  `json:"uptime,omitempty"`
	OSVersion          string  `json:"os_version,omitempty"`
	OSName             string  `json:"os_name,omitempty"`
	OSFamily           string  `json:"os_family,omitempty"`
	OSSemanticVersion  string  `json:"os_semantic_version,omitempty"`
	ShortHostname      string  `json:"short_hostname,omitempty"`
	PersistentSize     float64 `json:"persistent_storage_size,omitempty"`
	EphemeralSize      float64 `json:"ephemeral_storage_size,omitempty"`
	PersistentFree     uint64  `json:"-"`
	AvailableAddresses []Addr  `json:"available_addresses,omitempty"`
}

// Addr is an address of this machine.
type Addr struct {
	Address   string `json:"address"`
	Format    string `json:"format"` // ipv4 or ipv6
	Interface string `json:"if_name"`
	Private   bool   `json:"private"`
}

func (c *Config) describe(persistent, ephemeral string) HostInfo {
	if c.Host == nil {
		return HostInfo{Cores: runtime.NumCPU()}
	}
	return c.Host.Describe(persistent, ephemeral)
}

// localNode is local_node_info.
type localNode struct {
	UID             uint64 `json:"uid,omitempty"`
	SoftwareVersion string `json:"software_version"`
	Architecture    string `json:"architecture"`
	HostInfo
	PersistentPath string `json:"persistent_storage_path"`
	EphemeralPath  string `json:"ephemeral_storage_path"`
	// AvailableAddrs is the name of the addresses in the document. Real servers send the other one.
	AvailableAddrs []Addr   `json:"available_addrs,omitempty"`
	Drivers        []string `json:"supported_bigstore_drivers"`
}

func (b *Bootstrap) localNode() localNode {
	persistent, ephemeral := b.Agent.Paths()
	n := localNode{
		SoftwareVersion: b.Version, Architecture: architecture(), PersistentPath: persistent, EphemeralPath: ephemeral,
		HostInfo: b.describe(persistent, ephemeral), Drivers: drivers[1:],
	}
	n.AvailableAddrs = n.AvailableAddresses
	if m := b.Agent.Member(); m != nil {
		for _, k := range m.Replica().Applied().Members {
			if k.ID == m.ID() {
				n.UID = k.UID
			}
		}
	}
	return n
}

// architecture returns the name that uname has.
func architecture() string {
	names := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}
	return cmp.Or(names[runtime.GOARCH], runtime.GOARCH)
}

// clusterNode is an entry of /v1/nodes.
type clusterNode struct {
	UID             uint64   `json:"uid"`
	Name            string   `json:"name,omitempty"`
	Addr            string   `json:"addr"`
	ExternalAddr    []string `json:"external_addr"`
	Status          string   `json:"status"`
	RackID          string   `json:"rack_id"`
	SoftwareVersion string   `json:"software_version,omitempty"`
	*HostInfo                // of this node only
}

// nodes answers /v1/nodes.
func (b *Bootstrap) nodes(ctx *fasthttp.RequestCtx, state *kernel.View) {
	list, own := []clusterNode{}, b.Agent.Member().ID()
	known := b.Agent.Nodes()
	for _, m := range b.Health().Members {
		addr, _, _ := net.SplitHostPort(m.Addr) // the log has no other form
		n := clusterNode{UID: m.UID, Name: m.Name, Addr: addr, ExternalAddr: []string{}, Status: statusOf(&m), RackID: state.Label(m.ID, kernel.LabelRack)}
		if text := state.Label(m.ID, labelExternal); text != "" {
			n.ExternalAddr = strings.Split(text, ",")
		}
		for i := range known {
			if known[i].Member == m.ID {
				n.SoftwareVersion = known[i].Build
			}
		}
		if m.ID == own {
			persistent, ephemeral := b.Agent.Paths()
			info := b.describe(persistent, ephemeral)
			n.HostInfo, n.SoftwareVersion = &info, b.Version
		}
		list = append(list, n)
	}
	slices.SortFunc(list, func(a, b clusterNode) int { return cmp.Compare(a.UID, b.UID) })
	send(ctx, fasthttp.StatusOK, list)
}

func statusOf(m *replica.MemberHealth) string {
	switch {
	case m.State == replica.MemberFailed:
		return "down"
	case !m.Voter:
		return "provisioning"
	}
	return "active"
}

// cluster answers /v1/cluster.
func (b *Bootstrap) cluster(ctx *fasthttp.RequestCtx, state *kernel.View) {
	send(ctx, fasthttp.StatusOK, struct {
		Name      string `json:"name"`
		Created   string `json:"created_time,omitempty"`
		RackAware bool   `json:"rack_aware"`
	}{state.Label(0, labelName), state.Label(0, labelCreated), state.Label(0, labelRackAware) != ""})
}

// check answers /v1/cluster/check.
func (b *Bootstrap) check(ctx *fasthttp.RequestCtx, _ *kernel.View) {
	type result struct {
		UID    uint64 `json:"node_uid"`
		Result bool   `json:"result"`
		Error  string `json:"error,omitempty"`
	}
	health := b.Health()
	all, list := health.State == replica.Healthy, []result{}
	for _, m := range health.Members {
		r := result{UID: m.UID, Result: m.State == replica.MemberAlive}
		if !r.Result {
			r.Error = "the node is " + string(m.State)
		}
		list = append(list, r)
	}
	send(ctx, fasthttp.StatusOK, struct {
		Result bool     `json:"cluster_test_result"`
		Nodes  []result `json:"nodes"`
	}{all, list})
}
