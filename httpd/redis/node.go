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

// localNode describes this node and its machine. The UID is 0 until the node is a member.
func (h handler) localNode() localNode {
	host, persistentPath, ephemeralPath := h.node.Bootstrap().Machine()
	version, _ := h.node.Build()
	local := localNode{
		SoftwareVersion: version,
		Architecture:    architecture(),
		HostInfo:        host,
		PersistentPath:  persistentPath,
		EphemeralPath:   ephemeralPath,
		AvailableAddrs:  host.AvailableAddresses,
		Drivers:         bootstrap.Drivers[1:], // the first entry is "", for a request that names no driver
	}

	self := h.node.Member()
	if self == nil {
		return local
	}
	for _, member := range self.Applied().Members {
		if member.ID == self.ID() {
			local.UID = member.UID
		}
	}
	return local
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
	entries := []clusterNode{}
	selfID := h.node.Member().ID()
	knownNodes := h.node.Nodes()
	for _, member := range h.node.Health().Members {
		addr, _, _ := net.SplitHostPort(member.Addr) // stored addresses always have a port
		entry := clusterNode{
			UID:          member.UID,
			Name:         member.Name,
			Addr:         addr,
			ExternalAddr: []string{},
			Status:       statusOf(&member),
			RackID:       state.Label(member.ID, kernel.LabelRack),
		}
		if external := state.Label(member.ID, bootstrap.LabelExternal); external != "" {
			entry.ExternalAddr = strings.Split(external, ",")
		}
		for i := range knownNodes {
			if knownNodes[i].Member == member.ID {
				entry.SoftwareVersion = knownNodes[i].Build
			}
		}
		if member.ID == selfID {
			local := h.localNode()
			entry.HostInfo = &local.HostInfo
			entry.SoftwareVersion = local.SoftwareVersion
		}
		entries = append(entries, entry)
	}
	slices.SortFunc(entries, func(a, b clusterNode) int { return cmp.Compare(a.UID, b.UID) })
	return entries
}

// statusOf returns Redis Enterprise's node status for a member.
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
	const wholeCluster = 0 // the member ID of labels that belong to no member
	return struct {
		Name      string `json:"name"`
		Created   string `json:"created_time,omitempty"`
		RackAware bool   `json:"rack_aware"`
	}{
		Name:      state.Label(wholeCluster, bootstrap.LabelName),
		Created:   state.Label(wholeCluster, bootstrap.LabelCreated),
		RackAware: state.Label(wholeCluster, bootstrap.LabelRackAware) != "",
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
	clusterHealthy := report.State == health.Healthy
	nodeResults := []result{}
	for _, member := range report.Members {
		nodeResult := result{UID: member.UID, Result: member.State == health.MemberAlive}
		if !nodeResult.Result {
			nodeResult.Error = "the node is " + string(member.State)
		}
		nodeResults = append(nodeResults, nodeResult)
	}
	return struct {
		Result bool     `json:"cluster_test_result"`
		Nodes  []result `json:"nodes"`
	}{Result: clusterHealthy, Nodes: nodeResults}
}
