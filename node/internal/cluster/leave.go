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
	"holdfast/transport/latency"
)

// Errors returned by Leave and ForceLeave.
var (
	// ErrStillMember means that a member is stopping but could not leave its cluster.
	ErrStillMember = errors.New("this server is stopping but remains a member")
	// ErrNoNode means that no node has the given name.
	ErrNoNode = errors.New("no node found")
	// ErrAlive means that a node responds at the address of ForceLeave's target.
	ErrAlive = errors.New("its address still responds")
)

const (
	// leaveTimeout limits the wait for a member's removal to complete. It is extended for long election timeouts.
	leaveTimeout = 10 * time.Second
	// leaveLatencies replaces leaveTimeout on slow machines, in multiples of the latency. The departure of a leader can
	// take several elections over new connections.
	leaveLatencies = 80
	// aloneTimeout is the minimum time that a leaving member waits for a leader or another voter.
	aloneTimeout = 4 * time.Second
	// readyTimeout limits how long a newly started member waits to catch up before it leaves.
	readyTimeout = 3 * time.Second
)

// Leave removes this node from its cluster. The process should exit afterward, even on error; see Done. Leave fails if
// this member is the last voter, the remaining members would have no quorum, or there is no leader. If the removal was
// proposed but not confirmed, the error wraps replica.ErrUnknown.
func (mgr *Manager) Leave(ctx context.Context, caller replica.Caller) error {
	if mgr.leaving.CompareAndSwap(false, true) {
		mgr.leaveErr = mgr.leave(ctx, caller)
		if mgr.leaveErr != nil {
			mgr.warnf("%v", mgr.leaveErr)
		}
		close(mgr.done)
	}
	<-mgr.done
	return mgr.leaveErr
}

// leave removes this node's member, if it has one, from the cluster, and then announces the departure through gossip.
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
	timeout := max(leaveTimeout, 4*m.replica.Roster().ElectionTimeout(), leaveLatencies*m.replica.Latency())
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m.leaving.Store(true)
	readyCtx, cancelReady := context.WithTimeout(context.Background(), latency.Extend(readyTimeout, m.replica.Latency()))
	m.replica.WaitReady(readyCtx) // after a timeout, changeMembers reports the error
	cancelReady()
	m.replica.StopServing() // a removed member cannot learn the outcome of writes
	m.saveRole()
	err := m.changeMembers(ctx, caller, &kernel.RemoveMember{ID: m.id})
	if err == nil || errors.Is(err, replica.ErrUnknown) {
		underway := err == nil || m.repeatRemoval(ctx, caller)
		if underway && m.awaitRemoval(ctx) {
			return nil
		}
		err = fmt.Errorf("%w: the removal may still complete once the other members are running; check with 'holdfast member list' on one of them",
			replica.ErrUnknown)
	}

	m.leaving.Store(false)
	report := m.replica.Health().Report()
	if report.State == health.Unhealthy {
		return fmt.Errorf("the removal was not confirmed by a quorum (%s): %w", report.Message(), reasonOf(err))
	}
	return reasonOf(err)
}

// repeatRemoval proposes this member's removal again, because the first proposal may have been lost with its leader. It
// returns false if waiting is pointless: the leader has rejected the removal, and this member is still in the table.
func (m *Member) repeatRemoval(ctx context.Context, caller replica.Caller) bool {
	err := m.changeMembers(ctx, caller, &kernel.RemoveMember{ID: m.id})
	if rejection, ok := errors.AsType[*kernel.Error](err); !ok || rejection.Code != kernel.CodeUnsafeChange {
		return true
	}
	table, _, _ := m.replica.Cluster()
	return !slices.ContainsFunc(table, func(k kernel.Member) bool { return k.ID == m.id })
}

// saveRole records in member/id whether this member is a learner, so that it rejoins with the same role. After the removal,
// the member table no longer shows the role.
func (m *Member) saveRole() {
	if !m.replica.Replayed() {
		return
	}
	table, _, _ := m.replica.Cluster()
	for _, k := range table {
		if k.ID != m.id || k.Learner == m.identity.Get().Learner {
			continue
		}
		if err := m.identity.Update(func(id *datadir.Identity) { id.Learner = k.Learner }); err != nil {
			m.cfg.Log.WarnRecurring("cannot save this member's role; if it rejoins its cluster, check 'holdfast member list'", err)
		}
	}
}

// awaitRemoval waits until this member is removed from raft's configuration. It returns false if ctx is done, or if
// there has been no leader or no other voter for some time, as when all members leave concurrently.
func (m *Member) awaitRemoval(ctx context.Context) bool {
	const checksPerTimeout = 4
	timeout := max(aloneTimeout, 2*m.replica.Roster().ElectionTimeout(), leaveLatencies*m.replica.Latency()/2)
	ticker := time.NewTicker(timeout / checksPerTimeout)
	defer ticker.Stop()
	for ticksAlone := 0; ticksAlone < checksPerTimeout; {
		select {
		case <-m.removed:
			return true
		case <-ctx.Done():
			return false
		case <-ticker.C:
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
	local := mgr.Member()
	if local != nil {
		catchUpErr = local.catchUp(ctx)
	}

	nodes := mgr.Nodes()
	matches := mgr.matchNodes(nodes, name, local)
	switch {
	case len(matches) == 0:
		return fmt.Errorf("%w with name '%s'", ErrNoNode, name)
	case len(matches) > 1:
		return request.Reject(fmt.Errorf("%d nodes are named %s; specify one by its address: %s, %s",
			len(matches), name, matches[0].PeerAddr, matches[1].PeerAddr))
	case mgr.isResponding(ctx, &matches[0], nodes, local):
		return aliveError(&matches[0], mgr.isKnownMember(matches[0].Member, local))
	case ctx.Err() != nil: // a canceled query does not show that the node is down
		return fmt.Errorf("remove %s: %w (%w)", matches[0].label(), replica.ErrTimeout, ctx.Err())
	}

	target := matches[0]
	if local != nil && local.hasMember(target.Member) {
		if err := local.changeMembers(ctx, caller, &kernel.RemoveMember{ID: target.Member}); err != nil {
			return fmt.Errorf("remove %s: %w", target.label(), reasonOf(err))
		}
	} else if catchUpErr != nil && target.Cluster != 0 && !local.replica.MemberRemoved(target.Member) {
		// The node may be a member that is missing from the stale table.
		return fmt.Errorf("remove %s: %w", target.label(), catchUpErr)
	}

	forget := prune || target.Role != RoleServer
	if forget && mgr.gossip != nil {
		mgr.gossip.Forget(target.PeerAddr)
	}
	return nil
}

// aliveError explains how to remove a node whose address responds. The response may come from another node.
func aliveError(target *Node, isMember bool) error {
	advice := "run 'holdfast leave --endpoints URL' with its client URL"
	if isMember {
		advice = fmt.Sprintf("if another node now has that address, run 'holdfast member remove %s'; otherwise, %s",
			formatID(target.Member), advice)
	}
	return fmt.Errorf("cannot remove %s: %w; %s", target.label(), ErrAlive, advice)
}

// matchNodes returns the nodes that have name as their name, address or member ID. If any of them are members, it
// returns only those, because gossiped names can be forged. local is this node's member, or nil.
func (mgr *Manager) matchNodes(nodes []Node, name string, local *Member) []Node {
	var matches, matchingMembers []Node
	for _, node := range nodes {
		if !node.isIdentifiedBy(name) {
			continue
		}
		matches = append(matches, node)
		if mgr.isKnownMember(node.Member, local) {
			matchingMembers = append(matchingMembers, node)
		}
	}

	if len(matchingMembers) > 0 {
		return matchingMembers
	}
	return matches
}

// isIdentifiedBy reports whether text is the node's name, peer address or hexadecimal member ID. Leading zeros and case
// are ignored in an ID.
func (n *Node) isIdentifiedBy(text string) bool {
	if text == n.Name || text == n.PeerAddr {
		return true
	}
	unpaddedID := strings.TrimLeft(formatID(n.Member), "0")
	return strings.EqualFold(strings.TrimLeft(text, "0"), unpaddedID)
}

// isKnownMember reports whether id belongs to a member of the cluster. local is this node's member. If it is nil, the
// result comes from the member list that another node has reported.
func (mgr *Manager) isKnownMember(id uint64, local *Member) bool {
	if local != nil {
		return local.hasMember(id)
	}
	reported := mgr.tracker.view.Load().members
	return slices.ContainsFunc(reported, func(n Node) bool { return n.Member == id })
}

// isResponding reports whether target responds at any address under which it is listed in nodes. local is this node's
// member, or nil.
func (mgr *Manager) isResponding(ctx context.Context, target *Node, nodes []Node, local *Member) bool {
	for _, node := range nodes {
		sameMember := target.Member != 0 && node.Member == target.Member
		if node.PeerAddr != target.PeerAddr && !sameMember {
			continue
		}
		isMember := local != nil && local.hasMember(node.Member)
		if node.Status == Left && !isMember {
			continue
		}
		if mgr.isReachable(ctx, node.PeerAddr) {
			return true
		}
	}
	return false
}

// isReachable reports whether a node responds on its peer port. Gossip takes several seconds to detect a failure.
func (mgr *Manager) isReachable(ctx context.Context, peerAddr string) bool {
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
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
