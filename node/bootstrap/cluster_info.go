package bootstrap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast/internal/stablejson"
	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/replica"
)

// clusterInfo describes a cluster for the checks that a node runs before joining.
type clusterInfo struct {
	UnixNano   int64             `json:"unix_nano"`
	RackAware  bool              `json:"rack_aware"`
	StateBytes uint64            `json:"state_bytes"` // size of the latest snapshot
	Settings   map[string]string `json:"settings"`    // must be equal on all nodes
	SocketDir  string            `json:"socket_dir,omitempty"`
	MaxNodes   int               `json:"max_nodes,omitempty"` // the license's node limit
	Members    []memberInfo      `json:"members"`
}

type memberInfo struct {
	UID    uint64 `json:"uid"`
	Name   string `json:"name"`
	RackID string `json:"rack_id,omitempty"`
	Failed bool   `json:"failed,omitempty"`
	Voter  bool   `json:"voter,omitempty"`
}

// Names of the labels in which a bootstrap stores its settings.
const (
	LabelName      = "cluster-name"
	LabelCreated   = "created"
	LabelRackAware = "rack-aware"
	labelMaxNodes  = "max-nodes"
	LabelExternal  = "external-addresses"
)

// DescribeCluster returns the encoded clusterInfo for a joining node. See [cluster.JoinHandler].
func (b *Bootstrap) DescribeCluster(r *replica.Replica) ([]byte, error) {
	report := b.node.Health()
	if !report.Serves() {
		return nil, fmt.Errorf("the cluster is not ready: %s", report.Message())
	}
	return json.Marshal(b.clusterInfo(r, &report))
}

// clusterInfo collects the settings and members against which a joining node checks itself.
func (b *Bootstrap) clusterInfo(r *replica.Replica, report *health.Report) *clusterInfo {
	state := r.Applied()
	// The member ID of labels that belong to no member.
	const wholeCluster = 0
	maxNodes, _ := strconv.Atoi(state.Label(wholeCluster, labelMaxNodes)) // 0 without a license
	info := &clusterInfo{
		UnixNano:   b.now().UnixNano(),
		RackAware:  state.Label(wholeCluster, LabelRackAware) != "",
		StateBytes: r.SnapshotBytes(),
		Settings:   b.Settings,
		SocketDir:  b.SocketDir,
		MaxNodes:   maxNodes,
	}
	for _, m := range report.Members {
		info.Members = append(info.Members, memberInfo{
			UID:    m.UID,
			Name:   m.Name,
			RackID: state.Label(m.ID, kernel.LabelRack),
			Failed: m.State == health.MemberFailed,
			Voter:  m.Voter,
		})
	}
	return info
}

// failedQuery records a failed query to one address.
type failedQuery struct {
	Address string `json:"address"`
	Reason  string `json:"reason"`
}

// queryCluster tries the nodes in the request until one responds, and returns that node's address. offset is how far
// the local clock is ahead of the remote clock.
func (b *Bootstrap) queryCluster(
	ctx context.Context, r *Request,
) (info *clusterInfo, addr string, offset time.Duration, err error) {
	retries, pause := r.retryPolicy()
	var tried []failedQuery
	for attempt := 0; ; attempt++ {
		tried = nil // only the failures of the last round are reported
		addrs, err := b.addresses(ctx, r)
		if err != nil {
			tried = []failedQuery{{Address: r.Cluster.Name, Reason: err.Error()}}
		}
		for _, addr := range addrs {
			info, offset, err := b.query(ctx, addr, r.credential())
			var problem *Problem
			if err == nil || errors.As(err, &problem) { // a Problem is final, so no other node is tried
				return info, addr, offset, err
			}
			tried = append(tried, failedQuery{Address: addr, Reason: rootCause(err)})
		}
		if attempt >= retries || !wait(ctx, pause) {
			break
		}
	}
	var reasons []string
	for _, failure := range tried {
		reasons = append(reasons, failure.Address+": "+failure.Reason)
	}
	return nil, "", 0, NewProblem(ConnectError, map[string]any{"tried": tried},
		"cannot reach any node in the cluster: %s; specify the peer address of a running node (default port 2380)",
		strings.Join(reasons, "; "))
}

// rootCause returns the innermost error's message. The operation and address are omitted because the caller adds the
// address.
func rootCause(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response"
	}
	for inner := errors.Unwrap(err); inner != nil; inner = errors.Unwrap(err) {
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			return errno.Error()
		}
		err = inner
	}
	return err.Error()
}

// query requests a description of its cluster from the node at addr, and estimates how far the local clock is ahead of that node's. A
// failure that a retry cannot fix is returned as a *Problem.
func (b *Bootstrap) query(
	ctx context.Context, addr string, credential cluster.Credential,
) (info *clusterInfo, offset time.Duration, err error) {
	sent := b.now()
	description, err := b.manager.DescribeCluster(ctx, addr, credential)
	switch {
	case errors.Is(err, cluster.ErrNoConsent):
		return nil, 0, NewProblem(AccessDenied, nil,
			"%s: the cluster rejected the credentials; provide the name and password of a user with the root role", addr)
	case errors.Is(err, cluster.ErrClearText):
		return nil, 0, FieldProblem("credentials", "%v", err)
	case err != nil:
		return nil, 0, err
	}
	info = new(clusterInfo)
	if err := stablejson.Unmarshal(description, info); err != nil {
		return nil, 0, fmt.Errorf("unrecognized response: %w", err)
	}
	// The member read its clock between sent and responded, so return the smallest offset consistent with that
	// interval.
	remoteTime := time.Unix(0, info.UnixNano)
	responded := b.now()
	lowest, highest := sent.Sub(remoteTime), responded.Sub(remoteTime)
	offset = min(max(0, lowest), highest)
	return info, offset, nil
}

// lookupTimeout bounds the DNS lookup of a cluster's name.
const lookupTimeout = 3 * time.Second

// addresses returns the peer addresses to query, without this node's own. If the request lists no nodes, it looks up
// the cluster's name in DNS.
func (b *Bootstrap) addresses(ctx context.Context, r *Request) (addrs []string, err error) {
	names := slices.DeleteFunc(slices.Clone(r.Cluster.Nodes), func(s string) bool { return s == "" })
	if len(names) == 0 {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		if names, err = net.DefaultResolver.LookupHost(ctx, r.Cluster.Name); err != nil {
			return nil, err
		}
	}
	for _, addr := range names {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			// The address has no port. JoinHostPort restores the brackets of an IPv6 address.
			addr = net.JoinHostPort(strings.Trim(addr, "[]"), peerPort)
		}
		if addr != b.manager.Self().PeerAddr {
			addrs = append(addrs, addr)
		}
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("%s is this node's own address", strings.Join(names, ", "))
	}
	return addrs, nil
}
