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
	"holdfast/node/replica"
	"holdfast/transport"
)

// Errors of Leave and ForceLeave.
var (
	// ErrStillMember says that a member stops without leaving its cluster.
	ErrStillMember = errors.New("this server is stopping but remains a member")
	// ErrNoNode says that no node has a name.
	ErrNoNode = errors.New("no node found")
	// ErrAlive says that a node that is to be removed by force still answers.
	ErrAlive = errors.New("the node is alive")
)

const (
	// leaveTimeout limits how long a member waits until its removal is complete, if elections do not take long.
	leaveTimeout = 10 * time.Second
	// aloneTimeout is how long a member that leaves waits for a leader or another voter, at least.
	aloneTimeout = 4 * time.Second
	// readyTimeout limits how long a member that has just started catches up before it leaves.
	readyTimeout = 3 * time.Second
)

// Leave removes this node from its cluster. Then, and also after an error, the process should end: see
// Done. The error says why a member stays one: it is the last voter, the others would have no quorum,
// or there is no leader.
func (a *Agent) Leave(ctx context.Context) error {
	a.leaving.Do(func() {
		if a.leaveErr = a.leave(ctx); a.leaveErr != nil {
			a.warnf("%v", a.leaveErr)
		}
		close(a.done)
	})
	return a.leaveErr
}

func (a *Agent) leave(ctx context.Context) error {
	if m := a.Member(); m != nil {
		if err := m.leave(ctx); err != nil {
			return fmt.Errorf("%w: %w", ErrStillMember, err)
		}
		a.logf("this server has left its cluster; it can rejoin after a restart")
	} else {
		a.logf("this node is leaving the cluster")
	}
	if a.gossip != nil {
		if err := a.gossip.Leave(); err != nil {
			a.warnf("%v; other nodes will report this node as failed", err)
		}
	}
	return nil
}

// leave removes this member from the table of members. If it leads, it then hands over. It waits until
// raft's configuration lacks it, too: until then its vote may be needed.
func (m *Member) leave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, max(leaveTimeout, 4*m.cfg.Replica.ElectionTimeout))
	defer cancel()
	m.leaving.Store(true)
	m.replica.WaitReady(readyTimeout) // if it has just started; the error comes from the change
	m.replica.StopServing()           // a member that is removed does not learn the outcome of writes
	err := m.changeMembers(ctx, &kernel.RemoveMember{ID: m.id})
	if err == nil || errors.Is(err, replica.ErrUnknown) {
		if m.awaitRemoval(ctx) {
			return nil
		}
		err = errors.New("the removal may still complete once the other members are running; check with 'holdfast member list' on one of them")
	}
	m.leaving.Store(false)
	if h := m.replica.Health().Report(); h.State == health.Unhealthy {
		return fmt.Errorf("the removal was not confirmed by a quorum (%s): %w", h.Message(), reasonOf(err))
	}
	return reasonOf(err)
}

// awaitRemoval waits until raft's configuration lacks this member. It returns false if ctx ends, or if for some time there has
// been no leader, or no other voter: the others may have left at the same moment.
func (m *Member) awaitRemoval(ctx context.Context) bool {
	tick := time.NewTicker(max(aloneTimeout, 2*m.cfg.Replica.ElectionTimeout) / 4)
	defer tick.Stop()
	for alone := 0; alone < 4; {
		select {
		case <-m.removed:
			return true
		case <-ctx.Done():
			return false
		case <-tick.C:
			if alone++; m.replica.Status().LeaderID != 0 && len(m.replica.Voters()) > 1 {
				alone = 0
			}
		}
	}
	return false
}

// reasonOf returns the reason of a refused change of members without its number.
func reasonOf(err error) error {
	var rejected *kernel.Error
	if errors.As(err, &rejected) && rejected.Cause != "" {
		return errors.New(rejected.Cause)
	}
	return err
}

// ForceLeave removes a member that does not answer, by its name, member id or address. With prune, or if it was a
// client agent, it also forgets the node.
func (a *Agent) ForceLeave(ctx context.Context, name string, prune bool) error {
	if a.cfg.Mode == Client && a.gossip != nil {
		a.refreshServers(ctx, nil) // the servers may just have removed the node
	}
	var stale error
	m := a.Member()
	if m != nil {
		stale = m.catchUp(ctx)
	}
	nodes := a.Nodes()
	found := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool {
		return name != n.Name && name != n.PeerAddr && !strings.EqualFold(strings.TrimLeft(name, "0"), strings.TrimLeft(formatID(n.Member), "0"))
	})
	members := slices.DeleteFunc(slices.Clone(found), func(n Node) bool {
		if m != nil {
			return !m.lists(n.Member)
		}
		return !slices.ContainsFunc(a.view.Load().members, func(k Node) bool { return k.Member == n.Member })
	})
	if len(members) > 0 { // gossip can invent nodes with any name
		found = members
	}
	running := slices.ContainsFunc(nodes, func(n Node) bool {
		isFound := slices.ContainsFunc(found, func(f Node) bool { return f.PeerAddr == n.PeerAddr || f.Member != 0 && f.Member == n.Member })
		return isFound && (n.Status != Left || m != nil && m.lists(n.Member)) && a.reaches(ctx, n.PeerAddr)
	})
	switch {
	case len(found) == 0:
		return fmt.Errorf("%w with name '%s'", ErrNoNode, name)
	case len(found) > 1:
		return fmt.Errorf("%d nodes are named %s; specify one by its address: %s, %s", len(found), name, found[0].PeerAddr, found[1].PeerAddr)
	case running:
		return fmt.Errorf("%w: %s is still responding; run 'holdfast leave' on that node", ErrAlive, found[0].label())
	}
	n := found[0]
	if m != nil && m.lists(n.Member) {
		if err := m.changeMembers(ctx, &kernel.RemoveMember{ID: n.Member}); err != nil {
			return fmt.Errorf("remove %s: %w", n.label(), reasonOf(err))
		}
	} else if stale != nil && n.Cluster != 0 && !m.replica.MemberRemoved(n.Member) { // it may be a member all the same
		return fmt.Errorf("remove %s: %w", n.label(), stale)
	}
	if (prune || n.Role != RoleServer) && a.gossip != nil {
		a.gossip.Forget(n.PeerAddr)
	}
	return nil
}

// reaches reports whether a node answers at its peer port. Gossip notices a failure only after seconds.
func (a *Agent) reaches(ctx context.Context, peerAddr string) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, _, err := transport.DialProto(ctx, a.cfg.Network, peerAddr, transport.ProtoGossip, a.mux.Identity())
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

// RemoveMember removes a member by its id, whether or not it runs.
func (a *Agent) RemoveMember(ctx context.Context, id uint64) error {
	m := a.Member()
	if m == nil {
		return fmt.Errorf("%w: this server is %s", replica.ErrNoLeader, NoCluster)
	}
	if err := m.changeMembers(ctx, &kernel.RemoveMember{ID: id}); err != nil {
		return reasonOf(err)
	}
	return nil
}
