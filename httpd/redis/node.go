package redis

import (
	"cmp"
	"net"
	"runtime"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/node/bootstrap"
	"holdfast/node/health"
)

// localNode is the local_node_info object.
type localNode struct {
	UID             uint64 `json:"uid,omitempty"`
	SoftwareVersion string `json:"software_version"`
	Architecture    string `json:"architecture"`
	bootstrap.HostInfo
	PersistentPath string `json:"persistent_storage_path"`
	EphemeralPath  string `json:"ephemeral_storage_path"`
	// AvailableAddrs is the field name in Redis Enterprise's documentation. Real servers use a different name, so both
	// are sent.
	AvailableAddrs []bootstrap.Addr `json:"available_addrs,omitempty"`
	Drivers        []string         `json:"supported_bigstore_drivers"`
}

func (h handler) localNode() localNode {
	info, persistent, ephemeral := h.node.Bootstrap().Machine()
	version, _ := h.node.Build()
	n := localNode{
		SoftwareVersion: version, Architecture: architecture(), PersistentPath: persistent, EphemeralPath: ephemeral,
		HostInfo: info, Drivers: bootstrap.Drivers[1:],
	}
	n.AvailableAddrs = n.AvailableAddresses
	if m := h.node.Member(); m != nil {
		for _, k := range m.Applied().Members {
			if k.ID == m.ID() {
				n.UID = k.UID
			}
		}
	}
	return n
}

// architecture returns the CPU architecture as uname reports it.
func architecture() string {
	names := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}
	return cmp.Or(names[runtime.GOARCH], runtime.GOARCH)
}

// clusterNode is an entry of /v1/nodes.
type clusterNode struct {
	UID                 uint64   `json:"uid"`
	Name                string   `json:"name,omitempty"`
	Addr                string   `json:"addr"`
	ExternalAddr        []string `json:"external_addr"`
	Status              string   `json:"status"`
	RackID              string   `json:"rack_id"`
	SoftwareVersion     string   `json:"software_version,omitempty"`
	*bootstrap.HostInfo          // set only for the local node
}

// describeNodes builds the response for /v1/nodes.
func (h handler) describeNodes(state *kernel.View) any {
	list := []clusterNode{}
	own := h.node.Member().ID()
	known := h.node.Nodes()
	for _, m := range h.node.Health().Members {
		addr, _, _ := net.SplitHostPort(m.Addr) // stored addresses always have a port
		n := clusterNode{
			UID:          m.UID,
			Name:         m.Name,
			Addr:         addr,
			ExternalAddr: []string{},
			Status:       statusOf(&m),
			RackID:       state.Label(m.ID, kernel.LabelRack),
		}
		if text := state.Label(m.ID, bootstrap.LabelExternal); text != "" {
			n.ExternalAddr = strings.Split(text, ",")
		}
		for i := range known {
			if known[i].Member == m.ID {
				n.SoftwareVersion = known[i].Build
			}
		}
		if m.ID == own {
			local := h.localNode()
			n.HostInfo = &local.HostInfo
			n.SoftwareVersion = local.SoftwareVersion
		}
		list = append(list, n)
	}
	slices.SortFunc(list, func(a, b clusterNode) int { return cmp.Compare(a.UID, b.UID) })
	return list
}

func statusOf(m *health.Member) string {
	switch {
	case m.State == health.MemberFailed:
		return "down"
	case !m.Voter:
		return "provisioning"
	}
	return "active"
}

// describeCluster builds the response for /v1/cluster.
func (h handler) describeCluster(state *kernel.View) any {
	return struct {
		Name      string `json:"name"`
		Created   string `json:"created_time,omitempty"`
		RackAware bool   `json:"rack_aware"`
	}{
		Name:      state.Label(0, bootstrap.LabelName),
		Created:   state.Label(0, bootstrap.LabelCreated),
		RackAware: state.Label(0, bootstrap.LabelRackAware) != "",
	}
}

// describeCheck builds the response for /v1/cluster/check.
func (h handler) describeCheck(_ *kernel.View) any {
	type result struct {
		UID    uint64 `json:"node_uid"`
		Result bool   `json:"result"`
		Error  string `json:"error,omitempty"`
	}
	report := h.node.Health()
	all := report.State == health.Healthy
	list := []result{}
	for _, m := range report.Members {
		r := result{UID: m.UID, Result: m.State == health.MemberAlive}
		if !r.Result {
			r.Error = "the node is " + string(m.State)
		}
		list = append(list, r)
	}
	return struct {
		Result bool     `json:"cluster_test_result"`
		Nodes  []result `json:"nodes"`
	}{Result: all, Nodes: list}
}
