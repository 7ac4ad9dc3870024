package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/kernel"
)

// logLeader logs a change of the leader.
func (t *tending) logLeader(a *Agent, m *Member) {
	leader := m.replica.Status().LeaderID
	if leader == t.leader {
		return
	}
	t.leader = leader
	switch leader {
	case 0:
		a.logf("the cluster has no leader")
	case m.id:
		a.logf("cluster leadership acquired")
	default:
		a.logf("new leader elected: %s", m.nameOf(leader))
	}
}

// nameOf returns the name of a member, or its id if it has none.
func (m *Member) nameOf(id uint64) string {
	known, _, _ := m.replica.Cluster()
	for _, k := range known {
		if k.ID == id && k.Name != "" {
			return k.Name
		}
	}
	return formatID(id)
}

// admitServers adds idle servers to the cluster, while this member leads it. The replica makes one
// change after the other, and refuses one that could cost the cluster its quorum.
func (t *tending) admitServers(ctx context.Context, a *Agent, m *Member) {
	if t.leader != m.id {
		return
	}
	table, version, _ := m.replica.Cluster()
	if version == "" {
		return // the cluster is being created
	}
	for _, n := range a.gossip.Nodes() {
		if !n.idle() || n.Waits || n.Member == 0 || slices.ContainsFunc(table, func(k kernel.Member) bool { return k.ID == n.Member }) {
			continue
		}
		if err := m.admit(ctx, table, &n); err != nil {
			if t.refused[n.Member] != err.Error() && ctx.Err() == nil {
				a.warnf("%s is not added yet: %v", n.label(), err)
			}
			if len(t.refused) >= kernel.MaxMembers {
				clear(t.refused)
			}
			t.refused[n.Member] = err.Error()
			continue
		}
		delete(t.refused, n.Member)
		a.logf("added peer %s (%s, member %016x), starting replication", n.PeerAddr, n.Name, n.Member)
	}
}

// admit adds an idle server. If the table has another member at its address, that one has lost its data:
// this server runs in its place. It is removed first, unless it still answers, and so is the member that the
// server replaces.
func (m *Member) admit(ctx context.Context, table []kernel.Member, n *Node) error {
	url := "http://" + n.PeerAddr
	for _, k := range table {
		replaced := n.Replaces != 0 && k.UID == n.Replaces
		if !replaced && !slices.Contains(k.PeerURLs, url) {
			continue
		}
		if replaced && m.replica.Answers(k.ID) {
			return fmt.Errorf("member %016x with uid %d answers, and only one that is lost can be replaced", k.ID, k.UID)
		}
		if m.replica.Answers(k.ID) {
			return fmt.Errorf("member %016x answers at this address; give each server its own --initial-advertise-peer-urls", k.ID)
		}
		if err := m.changeMembers(ctx, kernel.OpMemberRemove, kernel.Member{ID: k.ID}); err != nil {
			return err
		}
	}
	return m.changeMembers(ctx, kernel.OpMemberAdd, kernel.Member{ID: n.Member, UID: n.Replaces, PeerURLs: []string{url}})
}

// changeMembers proposes a membership change for the caller in ctx. The error of a refusal is a *kernel.Error.
func (m *Member) changeMembers(ctx context.Context, op kernel.Op, member kernel.Member) error {
	if m.replica.FeatureLevel() == 0 { // a leader of an earlier version would change the table alone
		return errors.New("some members run an earlier version; upgrade all before you change the members")
	}
	result, err := m.replica.ProposeAs(ctx, &kernel.Command{Op: op, Member: member})
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return err
}
