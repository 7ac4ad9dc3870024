package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"holdfast/internal/render"
)

// DefaultMaxClockOffset is the default of Config.MaxClockOffset.
const DefaultMaxClockOffset = 10 * time.Second

const (
	peerPort = "2380"
	// A node needs memory for twice the state plus overhead.
	baseMemoryBytes = 64 << 20
	validateTimeout = 9 * time.Second // bounds one call to Validate
)

// checkLocal checks this node's address and paths, and that it has enough memory and disk space for a state of
// stateBytes. Sizes that the host does not report are not checked. It has no side effects.
func (b *Bootstrap) checkLocal(r *Request, stateBytes uint64) error {
	if err := b.checkAddr(r.Node.Identity.Addr); err != nil {
		return err
	}
	if b.manager.Member() == nil {
		if err := b.manager.DataDir().CheckPaths(r.Node.Paths.Persistent, r.Node.Paths.Ephemeral); err != nil {
			return err
		}
	}
	persistent, ephemeral := b.manager.DataDir().Paths()
	if r.Node.Paths.Persistent != "" {
		persistent = r.Node.Paths.Persistent
	}
	host := b.describe(persistent, ephemeral)
	if need := 2*stateBytes + baseMemoryBytes; host.TotalMemory > 0 && host.TotalMemory < need {
		return NewProblem(NoMemory, map[string]any{"required_memory": need, "available_memory": host.TotalMemory},
			"this node has %d MiB of memory but requires %d MiB; add memory or raise the cgroup memory limit",
			host.TotalMemory>>20, need>>20)
	}
	if need := b.node.DiskBytes(stateBytes); host.PersistentFree > 0 && host.PersistentFree < need {
		return NewProblem(NoFlash,
			map[string]any{"required_flash": need, "available_flash": host.PersistentFree, "path": persistent},
			"%s has %d MiB of free space but %d MiB is required; free up disk space or specify a different persistent_path",
			persistent, host.PersistentFree>>20, need>>20)
	}
	return nil
}

// checkAddr checks that the requested address matches the peer address, which cannot change while the node is running.
func (b *Bootstrap) checkAddr(addr string) error {
	host, port, _ := net.SplitHostPort(b.manager.Self().PeerAddr) // validated at startup
	if addr == "" || addr == host || addr == net.JoinHostPort(host, port) {
		return nil
	}
	requestedHost := strings.Trim(addr, "[]") // JoinHostPort adds the brackets of an IPv6 address again
	return FieldProblem("node.identity.addr",
		"%.80q does not match this node's advertised address %s; start the agent with --initial-advertise-peer-urls %s",
		addr, host, render.ShellWord("http://"+net.JoinHostPort(requestedHost, port)))
}

// checkJoin checks that this node can join the cluster, and returns the address of the member that responded.
func (b *Bootstrap) checkJoin(ctx context.Context, r *Request) (memberAddr string, err error) {
	if _, err := b.checkLicense(r); err != nil {
		return "", err
	}
	if err := b.checkLocal(r, 0); err != nil {
		return "", err
	}
	info, memberAddr, clockOffset, err := b.queryCluster(ctx, r)
	if err != nil {
		return "", err
	}
	if allowed := cmp.Or(b.MaxClockOffset, DefaultMaxClockOffset); clockOffset.Abs() > allowed {
		return "", NewProblem(TimeNotSync,
			map[string]any{"offset_seconds": clockOffset.Seconds(), "allowed_seconds": allowed.Seconds()},
			"this node's clock differs from the cluster's by %v (maximum %v); run a time synchronization service, such as chrony, on all nodes",
			clockOffset.Round(time.Millisecond), allowed)
	}
	if err := info.checkUIDAndRack(r); err != nil {
		return "", err
	}
	if err := b.checkSettings(info); err != nil {
		return "", err
	}
	if err := info.checkNodeLimit(r); err != nil {
		return "", err
	}
	// Repeat the local checks, now that the size of the state is known.
	return memberAddr, b.checkLocal(r, info.StateBytes)
}

// checkSettings checks the flags that must be equal on all nodes. It skips those that the cluster does not report.
func (b *Bootstrap) checkSettings(info *clusterInfo) error {
	bothHaveSocketDir := b.SocketDir != "" && info.SocketDir != ""
	if bothHaveSocketDir && b.SocketDir != info.SocketDir {
		return NewProblem(SocketMismatch, map[string]any{"here": b.SocketDir, "cluster": info.SocketDir},
			"--socket-dir is %s on this node but %s in the cluster; start this node with --socket-dir %s",
			b.SocketDir, info.SocketDir, render.ShellWord(info.SocketDir))
	}
	for _, name := range slices.Sorted(maps.Keys(b.Settings)) {
		local, remote := b.Settings[name], info.Settings[name]
		if remote != "" && local != remote {
			return NewProblem(ConfigMismatch, map[string]any{"setting": name, "here": local, "cluster": remote},
				"--%s is %s on this node but %s in the cluster; start this node with --%s %s",
				name, local, remote, name, render.ShellWord(remote))
		}
	}
	return nil
}

// checkUIDAndRack checks the requested UID and rack against the cluster's members.
func (info *clusterInfo) checkUIDAndRack(r *Request) error {
	identity := &r.Node.Identity
	if info.RackAware && identity.RackID == "" {
		racks := info.racks()
		return NewProblem(RackIDRequired, map[string]any{"current_rack_ids": racks},
			"node.identity.rack_id is required because the cluster is rack-aware; specify this node's rack (existing racks: %s)",
			strings.Join(racks, ", "))
	}
	i := info.find(identity.UID)
	if i < 0 {
		// The node replaces no member. It may be added only if no voter has failed.
		failedVoters := slices.DeleteFunc(slices.Clone(info.Members), func(m memberInfo) bool {
			return !m.Failed || !m.Voter
		})
		if len(failedVoters) > 0 {
			return info.repairProblem(failedVoters, identity.RackID)
		}
		return nil
	}
	replaced := info.Members[i]
	if !replaced.Failed {
		return FieldProblem("node.identity.uid", "node %d (%s) is still running; only a failed node can be replaced",
			identity.UID, replaced.Name)
	}
	mustKeepRack := info.RackAware && !identity.OverrideRackID
	if mustKeepRack && !strings.EqualFold(replaced.RackID, identity.RackID) {
		return NewProblem(ConfigMismatch,
			map[string]any{"setting": "rack_id", "here": identity.RackID, "cluster": replaced.RackID},
			"node %d was in rack %s, but this node is in rack %s; use a replacement in the same rack, or set override_rack_id",
			identity.UID, replaced.RackID, identity.RackID)
	}
	return nil
}

// find returns the index of the member with the given UID, or -1. After a recovery, nodes can send UIDs that are no
// longer in use.
func (info *clusterInfo) find(uid uint64) int {
	return slices.IndexFunc(info.Members, func(m memberInfo) bool { return m.UID == uid })
}

// racks returns the distinct racks in use, sorted.
func (info *clusterInfo) racks() []string {
	racks := []string{}
	for _, m := range info.Members {
		listed := slices.ContainsFunc(racks, func(r string) bool { return strings.EqualFold(r, m.RackID) })
		if m.RackID != "" && !listed {
			racks = append(racks, m.RackID)
		}
	}
	slices.Sort(racks)
	return racks
}

// repairProblem returns a RepairRequired problem that lists the lost members and suggests one to replace, preferably in
// the given rack.
func (info *clusterInfo) repairProblem(lost []memberInfo, rack string) error {
	candidate := lost[0]
	inRack := func(m memberInfo) bool { return rack != "" && strings.EqualFold(m.RackID, rack) }
	if i := slices.IndexFunc(lost, inRack); i >= 0 {
		candidate = lost[i]
	}
	var nodes []map[string]any
	var names []string
	for _, m := range lost {
		node := map[string]any{"uid": m.UID, "name": m.Name}
		if m.RackID != "" {
			node["rack_id"] = m.RackID
		}
		nodes = append(nodes, node)
		names = append(names, fmt.Sprintf("%d (%s)", m.UID, m.Name))
	}
	return NewProblem(RepairRequired, map[string]any{"failed_nodes": nodes, "replace_candidate": candidate.UID},
		"the cluster has unreachable nodes: %s; restart them, or set node.identity.uid to %d to replace that node",
		strings.Join(names, ", "), candidate.UID)
}
