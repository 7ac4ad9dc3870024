package redis

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast/kernel"
	"holdfast/node/cluster"
	"holdfast/node/replica"
)

// clusterInfo is what a node has to know for the checks before it joins.
type clusterInfo struct {
	UnixNano   int64             `json:"unix_nano"`
	RackAware  bool              `json:"rack_aware"`
	StateBytes uint64            `json:"state_bytes"` // of the last snapshot
	Settings   map[string]string `json:"settings"`    // which must be equal on all nodes
	SocketDir  string            `json:"socket_dir,omitempty"`
	MaxNodes   int               `json:"max_nodes,omitempty"` // of the licence
	Members    []memberInfo      `json:"members"`
}

type memberInfo struct {
	UID    uint64 `json:"uid"`
	Name   string `json:"name"`
	RackID string `json:"rack_id,omitempty"`
	Failed bool   `json:"failed,omitempty"`
	Voter  bool   `json:"voter,omitempty"`
}

// Names of labels.
const (
	labelName      = "cluster-name"
	labelCreated   = "created"
	labelRackAware = "rack-aware"
	labelMaxNodes  = "max-nodes"
	labelExternal  = "external-addresses"
)

// Describe returns what a node checks before it joins the cluster of r. See [cluster.JoinHandler].
func (b *Bootstrap) Describe(r *replica.Replica) ([]byte, error) {
	health := b.Health()
	if !health.Serves() {
		return nil, fmt.Errorf("the cluster is not ready: %s", health.Message())
	}
	return json.Marshal(b.clusterInfo(r, &health))
}

func (b *Bootstrap) clusterInfo(r *replica.Replica, health *replica.Health) *clusterInfo {
	state := r.Applied()
	maxNodes, _ := strconv.Atoi(state.Label(0, labelMaxNodes)) // 0 without a licence
	info := &clusterInfo{
		UnixNano: b.now().UnixNano(), RackAware: state.Label(0, labelRackAware) != "", StateBytes: r.NewestSnapshotBytes(), Settings: b.Settings,
		SocketDir: b.SocketDir, MaxNodes: maxNodes,
	}
	for _, m := range health.Members {
		info.Members = append(info.Members, memberInfo{m.UID, m.Name, state.Label(m.ID, kernel.LabelRack), m.State == replica.MemberFailed, m.Voter})
	}
	return info
}

// attempt is an address that was asked in vain.
type attempt struct {
	Address string `json:"address"`
	Reason  string `json:"reason"`
}

// askCluster asks the nodes that a request names until one answers, and returns its address. offset is how much the
// clock of this node is ahead of that one's.
func (b *Bootstrap) askCluster(ctx context.Context, r *request) (info *clusterInfo, addr string, offset time.Duration, err error) {
	times, pause := r.retries()
	var tried []attempt
	for i := 0; ; i++ {
		tried = nil
		addrs, err := b.addresses(ctx, r)
		if err != nil {
			tried = []attempt{{r.Cluster.Name, err.Error()}}
		}
		for _, addr := range addrs {
			info, offset, err := b.ask(ctx, addr, r.credential())
			var refused *Problem
			if err == nil || errors.As(err, &refused) {
				return info, addr, offset, err
			}
			tried = append(tried, attempt{addr, cause(err)})
		}
		if i >= times || !wait(ctx, pause) {
			break
		}
	}
	var reasons []string
	for _, a := range tried {
		reasons = append(reasons, a.Address+": "+a.Reason)
	}
	return nil, "", 0, failed(ConnectError, map[string]any{"tried": tried},
		"cannot reach any node in the cluster: %s; specify the peer address of a running node (default port 2380)", strings.Join(reasons, "; "))
}

// cause returns the innermost error, without what was done: the address stands beside it.
func cause(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response"
	}
	for inner := errors.Unwrap(err); inner != nil; inner = errors.Unwrap(err) {
		var refused syscall.Errno
		if errors.As(err, &refused) {
			return refused.Error()
		}
		err = inner
	}
	return err.Error()
}

// askTime limits how long a node is waited for.
const askTime = 3 * time.Second

func (b *Bootstrap) ask(ctx context.Context, addr string, credential cluster.Credential) (info *clusterInfo, offset time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	asked := b.now()
	description, err := b.Agent.DescribeCluster(ctx, addr, credential)
	switch {
	case errors.Is(err, cluster.ErrNoConsent):
		return nil, 0, failed(AccessDenied, nil, "%s: the cluster rejected the credentials; provide the name and password of a user with the root role", addr)
	case errors.Is(err, cluster.ErrClearText):
		return nil, 0, wrongField("credentials", "%v", err)
	case err != nil:
		return nil, 0, err
	}
	info = new(clusterInfo)
	if err := json.Unmarshal(description, info); err != nil {
		return nil, 0, fmt.Errorf("unrecognized response: %w", err)
	}
	// The member read its clock between the two readings here, after it had checked the password.
	there, responded := time.Unix(0, info.UnixNano), b.now()
	return info, min(max(0, asked.Sub(there)), responded.Sub(there)), nil
}

// credential returns the join credential of a request.
func (r *request) credential() cluster.Credential {
	basic := base64.StdEncoding.EncodeToString([]byte(r.Credentials.Username + ":" + r.Credentials.Password))
	return cluster.Credential{Authorization: "Basic " + basic, NeedsTLS: r.overTLS}
}
