package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/request"
	"holdfast/transport"
)

// Errors returned by Leave and ForceLeave.
var (
	// ErrStillMember means that a member is stopping but could not leave its cluster.
	ErrStillMember = errors.New("this server is stopping but remains a member")
	// ErrNoNode means that no node has the given name.
	ErrNoNode = errors.New("no node found")
	// ErrAlive means that the target of ForceLeave is still responding.
	ErrAlive = errors.New("the node is alive")
)

const (
	// leaveTimeout limits the wait for a member's removal to complete. It is extended for long election timeouts.
	leaveTimeout = 10 * time.Second
	// aloneTimeout is the minimum time that a leaving member waits for a leader or another voter.
	aloneTimeout = 4 * time.Second
	// readyTimeout limits how long a newly started member waits to catch up before it leaves.
	readyTimeout = 3 * time.Second
)

// Leave removes this node from its cluster. The process should exit afterward, even on error; see Done. Leave fails if
// this member is the last voter, the remaining members would have no quorum, or there is no leader. If the removal was
// proposed but not confirmed, the error wraps replica.ErrUnknown.
func (mgr *Manager) Leave(ctx context.Context, caller replica.Caller) error {
	mgr.leaving.Do(func() {
		mgr.leaveErr = mgr.leave(ctx, caller)
		if mgr.leaveErr != nil {
			mgr.warnf("%v", mgr.leaveErr)
		}
		close(mgr.done)
	})
	return mgr.leaveErr
}

func (mgr *Manager) leave(ctx context.Context, caller replica.Caller) error {
	if m := mgr.Member(); m != nil {
		err := m.leave(ctx, caller)
		if errors.Is(err, replica.ErrUnknown) {
			return fmt.Errorf("this server is stopping and may still be a member: %w", err)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrStillMember, err)
		}
		mgr.logf("this server has left its cluster; it can rejoin after a restart")
	} else {
		mgr.logf("this node is leaving the cluster")
	}
	if mgr.gossip != nil {
		if err := mgr.gossip.Leave(); err != nil {
			mgr.warnf("%v; other nodes will report this node as failed", err)
		}
	}
	return nil
}

// leave removes this member from the member table, which makes a leader transfer leadership. It then waits for the
// removal from raft's configuration, because the member's vote may be needed until then.
func (m *Member) leave(ctx context.Context, caller replica.Caller) error {
	ctx, cancel := context.WithTimeout(ctx, max(leaveTimeout, 4*m.replica.Roster().ElectionTimeout()))
	defer cancel()
	m.leaving.Store(true)
	readyCtx, cancelReady := context.WithTimeout(context.Background(), readyTimeout)
	m.replica.WaitReady(readyCtx) // after a timeout, changeMembers reports the error
	cancelReady()
	m.replica.StopServing() // a removed member cannot learn the outcome of writes
	learner := m.isStartedLearner(m.id)
	err := m.changeMembers(ctx, caller, &kernel.RemoveMember{ID: m.id})
	mayBeRemoved := err == nil || errors.Is(err, replica.ErrUnknown)
	if learner && mayBeRemoved {
		if err := m.identity.Update(func(id *datadir.Identity) { id.LeftAsLearner = true }); err != nil {
			m.warnf("%v; to rejoin as a learner, run 'holdfast member add --learner' first", err)
		}
	}
	if mayBeRemoved {
		if m.awaitRemoval(ctx) {
			return nil
		}
		err = fmt.Errorf("%w: the removal may still complete once the other members are running; check with 'holdfast member list' on one of them",
			replica.ErrUnknown)
	}
	m.leaving.Store(false)
	if h := m.replica.Health().Report(); h.State == health.Unhealthy {
		return fmt.Errorf("the removal was not confirmed by a quorum (%s): %w", h.Message(), reasonOf(err))
	}
	return reasonOf(err)
}

// awaitRemoval waits until this member is removed from raft's configuration. It returns false if ctx is done, or if
// there has been no leader or no other voter for some time, as when all members leave concurrently.
func (m *Member) awaitRemoval(ctx context.Context) bool {
	const checks = 4 // per timeout
	timeout := max(aloneTimeout, 2*m.replica.Roster().ElectionTimeout())
	tick := time.NewTicker(timeout / checks)
	defer tick.Stop()
	for ticksAlone := 0; ticksAlone < checks; {
		select {
		case <-m.removed:
			return true
		case <-ctx.Done():
			return false
		case <-tick.C:
			ticksAlone++
			if m.replica.Status().LeaderID != 0 && len(m.replica.Voters()) > 1 {
				ticksAlone = 0
			}
		}
	}
	return false
}

// reasonOf strips the error code from a rejected membership change, leaving only its cause.
func reasonOf(err error) error {
	var rejected *kernel.Error
	if errors.As(err, &rejected) && rejected.Cause != "" {
		return request.Reject(errors.New(rejected.Cause))
	}
	return err
}

// ForceLeave removes an unresponsive member, given its name, member ID or address. If prune is set or the node is a
// client agent, it is also dropped from gossip.
func (mgr *Manager) ForceLeave(ctx context.Context, caller replica.Caller, name string, prune bool) error {
	if mgr.cfg.Mode == Client && mgr.gossip != nil {
		mgr.tracker.refreshServers(ctx, nil) // the servers may just have removed the node
	}
	var catchUpErr error
	m := mgr.Member()
	if m != nil {
		catchUpErr = m.catchUp(ctx)
	}
	nodes := mgr.Nodes()
	found := mgr.matchNodes(nodes, name, m)
	switch {
	case len(found) == 0:
		return fmt.Errorf("%w with name '%s'", ErrNoNode, name)
	case len(found) > 1:
		return request.Reject(fmt.Errorf("%d nodes are named %s; specify one by its address: %s, %s",
			len(found), name, found[0].PeerAddr, found[1].PeerAddr))
	case mgr.isResponding(ctx, &found[0], nodes, m):
		return fmt.Errorf("%w: %s is still responding; run 'holdfast leave' on that node", ErrAlive, found[0].label())
	}
	n := found[0]
	if m != nil && m.hasMember(n.Member) {
		if err := m.changeMembers(ctx, caller, &kernel.RemoveMember{ID: n.Member}); err != nil {
			return fmt.Errorf("remove %s: %w", n.label(), reasonOf(err))
		}
	} else if catchUpErr != nil && n.Cluster != 0 && !m.replica.MemberRemoved(n.Member) {
		// The node may be a member that is missing from the stale table.
		return fmt.Errorf("remove %s: %w", n.label(), catchUpErr)
	}
	forget := prune || n.Role != RoleServer
	if forget && mgr.gossip != nil {
		mgr.gossip.Forget(n.PeerAddr)
	}
	return nil
}

// matchNodes returns the nodes that have name as their name, address or member ID. It prefers members, because gossiped
// names can be forged. m is this node's member, or nil.
func (mgr *Manager) matchNodes(nodes []Node, name string, m *Member) []Node {
	var matches, members []Node
	unpadded := strings.TrimLeft(name, "0")
	for _, n := range nodes {
		id := strings.TrimLeft(formatID(n.Member), "0")
		isID := strings.EqualFold(unpadded, id)
		if name != n.Name && name != n.PeerAddr && !isID {
			continue
		}
		matches = append(matches, n)
		var isMember bool
		if m != nil {
			isMember = m.hasMember(n.Member)
		} else {
			known := mgr.tracker.view.Load().members
			isMember = slices.ContainsFunc(known, func(k Node) bool { return k.Member == n.Member })
		}
		if isMember {
			members = append(members, n)
		}
	}
	if len(members) > 0 {
		return members
	}
	return matches
}

// isResponding reports whether target responds at any address under which it is listed in nodes. m is this node's
// member, or nil.
func (mgr *Manager) isResponding(ctx context.Context, target *Node, nodes []Node, m *Member) bool {
	for _, n := range nodes {
		sameMember := target.Member != 0 && n.Member == target.Member
		if n.PeerAddr != target.PeerAddr && !sameMember {
			continue
		}
		isMember := m != nil && m.hasMember(n.Member)
		if n.Status == Left && !isMember {
			continue
		}
		if mgr.isReachable(ctx, n.PeerAddr) {
			return true
		}
	}
	return false
}

// isReachable reports whether a node responds on its peer port. Gossip takes several seconds to detect a failure.
func (mgr *Manager) isReachable(ctx context.Context, peerAddr string) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, _, err := transport.DialProto(ctx, mgr.cfg.Network, peerAddr, transport.ProtoGossip, mgr.mux.Identity())
	if err != nil {
		return false
	}
	_ = c.Close() // the handshake is all that was needed
	return true
}

// RemoveMember removes the member with the given ID, even if it is running, and waits until its vote is no longer
// needed.
func (mgr *Manager) RemoveMember(ctx context.Context, caller replica.Caller, id uint64) error {
	m := mgr.Member()
	if m == nil {
		return fmt.Errorf("%w: this server is %s", replica.ErrNoLeader, NoCluster)
	}
	if err := m.changeMembers(ctx, caller, &kernel.RemoveMember{ID: id}); err != nil {
		return reasonOf(err)
	}
	return m.replica.AwaitRemoval(ctx, id)
}
