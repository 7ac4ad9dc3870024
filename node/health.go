package node

import (
	"context"
	"errors"
	"time"

	"holdfast/node/health"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"
)

// busyRetryInterval is the pause between the attempts of quorumRead.
const busyRetryInterval = 10 * time.Millisecond

// quorumRead performs a linearizable read that does not wait for an election. Like a client, it retries while a queue is
// full, because a load balancer that dropped a busy member would only overload the others.
func (m *Member) quorumRead(ctx context.Context) (View, error) {
	ctx, cancel := context.WithTimeout(ctx, m.replica.Assessment().Timeouts.HealthCheck)
	defer cancel()
	for {
		view, err := m.replica.Linearizable(ctx)
		if !errors.Is(err, ErrBusy) || !wait.Sleep(ctx, busyRetryInterval) {
			return view, err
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

// Certificates queries the reachable members for the certificate of each that expires first. The result is keyed by member ID.
func (m *Member) Certificates() map[uint64]health.Certificate {
	return m.replica.Health().Certificates()
}

// Warnings returns the problems of this node that make the cluster degraded. It may be called in any state.
func (n *Node) Warnings() (list []string) {
	if warnings := n.cfg.Replica.Warnings; warnings != nil {
		list = warnings()
	}
	list = append(list, n.cfg.Users.Problems()...)
	m := n.Member()
	if m == nil {
		return list
	}
	list = append(list, m.replica.Users().Pending()...)
	list = append(list, m.Disk().Warnings()...)
	if m.isUnexpectedlyOpen() {
		list = append(list, n.cfg.OpenWarning())
	}
	if m.schedule != nil {
		list = append(list, m.schedule.Warnings()...)
	}
	return list
}

// isUnexpectedlyOpen reports whether this member serves without authentication, although it has Config.InitialRootPassword or
// Config.UsersFile.
func (m *Member) isUnexpectedlyOpen() bool {
	// A member that is still catching up may not have applied the entry that enables authentication.
	return m.node.cfg.ExpectsAuth() && m.replica.Ready() && m.replica.Synced() && !m.replica.Access().Enabled
}

// CheckReady returns nil if this node is a member that is ready (see [timing.Assessment.CheckReady]), or a client agent of a
// cluster that serves requests. It may be called in any state.
func (n *Node) CheckReady() error {
	if m := n.Member(); m != nil {
		return m.replica.Assess().CheckReady(prober{Member: m})
	}
	if err := n.checkCluster(); err != nil || n.State() == ClientAgent {
		return err
	}
	return ErrNotReady
}

func (n *Node) checkCluster() error {
	if report := n.Health(); !report.Serves() {
		return errors.New(report.Message())
	}
	return nil
}

// prober implements [timing.Prober].
type prober struct{ *Member }

func (p prober) CheckCluster() error { return p.node.checkCluster() }

func (p prober) CheckRead() error {
	_, err := p.quorumRead(context.Background())
	return err
}

// CheckReadable is like CheckReady, but also accepts a member that was added as a learner.
func (n *Node) CheckReadable() error {
	err := n.CheckReady()
	if errors.Is(err, timing.ErrLearner) && n.Member().IsLearner() {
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
