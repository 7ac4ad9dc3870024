package node

import (
	"context"
	"errors"
	"time"

	"holdfast/node/health"
	"holdfast/node/internal/wait"
)

// HealthCheckTimeout limits the quorum read of a health or readiness check. It is the same as in etcd. A member allows
// two election timeouts if that is longer.
const HealthCheckTimeout = time.Second

// busyRetryInterval is the pause between the attempts of quorumRead.
const busyRetryInterval = 10 * time.Millisecond

// quorumRead performs a linearizable read that does not wait for an election. Like a client, it retries while a queue is
// full, because a load balancer that dropped a busy member would only overload the others.
func (m *Member) quorumRead() error {
	ctx, cancel := context.WithTimeout(context.Background(), max(HealthCheckTimeout, 2*m.ElectionTimeout()))
	defer cancel()
	for {
		_, err := m.replica.Linearizable(ctx)
		if !errors.Is(err, ErrBusy) || !wait.Sleep(ctx, busyRetryInterval) {
			return err
		}
	}
}

// Health returns the health of the cluster as this node sees it. It may be called in any state.
func (n *Node) Health() health.Report {
	if !n.started.Load() {
		return health.UnknownReport("this member is starting and is still loading its snapshot and log")
	}
	return n.manager.Health()
}

// Warnings returns the problems of this node that make the cluster degraded. It may be called in any state.
func (n *Node) Warnings() (list []string) {
	if warnings := n.cfg.Replica.Warnings; warnings != nil {
		list = warnings()
	}
	m := n.Member()
	if m == nil {
		return list
	}
	list = append(list, m.Disk().Warnings()...)
	if m.schedule != nil {
		list = append(list, m.schedule.Warnings()...)
	}
	return list
}

// CheckReady returns nil if this node is a voter that can serve a linearizable read, or a client agent of a cluster that
// serves requests. It may be called in any state. See HealthCheckTimeout for the limit on the read.
func (n *Node) CheckReady() error {
	report := n.Health()
	m := n.Member()
	switch {
	case !report.Serves():
		return errors.New(report.Message())
	case n.State() == ClientAgent:
		return nil
	case m == nil:
		return ErrNotReady
	}
	if err := m.quorumRead(); err != nil { // reads can fail on this member even if the cluster is healthy
		return err
	}
	return m.replica.Health().CheckVoter(&report)
}

// CheckReadable is like CheckReady, but also accepts a member that was added as a learner.
func (n *Node) CheckReadable() error {
	err := n.CheckReady()
	if errors.Is(err, health.ErrLearner) && n.Member().IsLearner() {
		return nil
	}
	return err
}

// UnavailableReason explains why a node without a member cannot serve a request. It may be called in any state.
func (n *Node) UnavailableReason() string {
	if !n.started.Load() {
		return "this member is starting; try again"
	}
	return n.manager.UnavailableReason()
}
