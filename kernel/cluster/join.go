package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"holdfast/kernel/replica"
	"holdfast/transport"
)

const (
	// rejoinPause is the pause between two attempts of a node that knows no cluster. lostPause is that of
	// one that lacks only some nodes.
	rejoinPause = time.Second
	lostPause   = 10 * time.Second
	// settleTime limits how long Join waits until the cluster has added the servers.
	settleTime = 5 * time.Second
)

var (
	errNoGossip = errors.New("this member belongs to a static cluster, which runs no gossip; add a server with 'holdfast member add', " +
		"or run 'holdfast join' on the new node with the peer address of this member")
	errNotAdded = errors.New("the server was not added")
)

// Join joins this node and the node at addr, and all nodes that either has found. Port 2380 is the default. If one of
// the two is a member and the other an idle server, Join adds that server and waits a few seconds until it votes.
//
// While authentication is on, that needs root's consent. On a member it comes from the caller in ctx. An idle server
// sends the credential to addr. Without consent the error wraps ErrNoConsent.
func (a *Agent) Join(ctx context.Context, addr string, credential Credential) error {
	if a.gossip == nil {
		return errNoGossip
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		addr = net.JoinHostPort(strings.Trim(addr, "[]"), defaultPeerPort)
	}
	a.mu.Lock()
	a.entry.failed = false
	a.mu.Unlock()
	peer, err := a.contact(ctx, addr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	var reason error
	for ; ctx.Err() == nil; pause(ctx, idleInterval/2) {
		done, err := a.settle(ctx, addr, peer, credential)
		if done || errors.Is(err, ErrNoConsent) || errors.Is(err, ErrClearText) {
			return err
		}
		if ctx.Err() == nil || err == nil || reason == nil {
			reason = err
		}
	}
	// While authentication is off, an idle server keeps requesting admission by itself.
	auth := a.ClusterRequiresAuth()
	if s := a.status(); s.Cluster != 0 {
		auth = s.Auth || !s.Ready
	}
	if reason != nil && auth {
		return fmt.Errorf("%w: %w", errNotAdded, reasonOf(reason))
	}
	a.warnf("join: %s is known now, but not all servers vote yet; the leader adds them when a majority answers it", addr)
	return nil
}

// contact joins the gossip of the node at addr, if it runs any. It returns the status of that node, which is empty if
// the node has an agent certificate.
func (a *Agent) contact(ctx context.Context, addr string) (*status, error) {
	var peer *status
	var err error
	for _, to := range a.resolve(ctx, addr) {
		if peer, err = a.statusOf(ctx, to); err == nil {
			break
		}
	}
	if a.AwaitsConsent() && peer != nil && peer.Cluster != 0 && !a.follows(peer) {
		return nil, fmt.Errorf("join %s: %w: this server was started to join another cluster; restart it with a different --join", addr, ErrTwoClusters)
	}
	if peer == nil || peer.Gossip {
		if err := a.gossip.Join(ctx, addr); err != nil {
			return nil, err
		}
	}
	switch {
	case err != nil && !errors.Is(err, transport.ErrAgentCertificate):
		return nil, fmt.Errorf("join %s: %w", addr, err)
	case peer == nil:
		peer = &status{}
	}
	if err := checkMerge(append(a.servers(), a.describe()), []Node{peer.Node}); err != nil {
		return nil, fmt.Errorf("join %s: %w", addr, err)
	}
	a.contacted.Store(true)
	if a.cfg.Mode == Client {
		a.refreshServers(ctx, peer)
	} else if v := a.view.Load(); v.cluster == 0 && peer.Cluster != 0 { // so that AwaitsConsent holds from the start
		first := v.with(peer)
		a.view.CompareAndSwap(v, &first)
	}
	a.wake()
	return peer, nil
}

// settle makes one attempt to add the idle servers among this node and peer, which is at addr. It reports whether
// nothing is left to wait for.
func (a *Agent) settle(ctx context.Context, addr string, peer *status, credential Credential) (done bool, err error) {
	m := a.Member()
	switch {
	case a.cfg.Mode == Client:
		if peer.idle() && a.ClusterRequiresAuth() { // a client agent cannot relay root's consent
			return false, adviseConsent(ErrNoConsent, peer.PeerAddr)
		}
		return true, nil
	case m == nil:
		if err = a.requestAdmission(ctx, addr, credential); errors.Is(err, errNoMember) && peer.Cluster == 0 {
			return true, nil
		}
		return false, err
	case !peer.idle():
		return m.isVoter(m.id), nil
	case !m.lists(peer.Member):
		if err = m.catchUp(ctx); err != nil {
			return false, err
		}
		id, err := a.admit(ctx, m, peer.PeerAddr, peer.Member)
		if errors.Is(err, replica.ErrForbidden) {
			err = adviseConsent(ErrNoConsent, peer.PeerAddr)
		}
		if err != nil {
			return false, err
		}
		peer.Member = id
	}
	return m.isVoter(peer.Member), nil
}

func (m *Member) isVoter(id uint64) bool {
	return slices.ContainsFunc(m.replica.Voters(), func(v replica.Server) bool { return v.ID == id })
}

// joinAtStart joins the nodes of Config.Join. It is enough to reach one. A member that restarts may be
// the first of its cluster, and then reaches none.
func (a *Agent) joinAtStart(ctx context.Context) error {
	var errs error
	for _, addr := range a.cfg.Join {
		_, err := a.contact(ctx, addr)
		if err == nil {
			return nil
		}
		errs = errors.Join(errs, err)
	}
	if errs != nil && a.Member() != nil && !errors.Is(errs, ErrTwoClusters) {
		a.warnf("--join: %v; trying again", errs)
		return nil
	}
	if errs != nil {
		return fmt.Errorf("--join: %w; or use --retry-join, which tries until it answers", errs)
	}
	return nil
}

// keepJoined reaches out to the nodes that this one has lost, until its end. A node without a cluster is in
// more of a hurry.
func (a *Agent) keepJoined(ctx context.Context) {
	reason, retry := "", a.cfg.RetryJoin
	for ctx.Err() == nil {
		lost, hasCluster := a.lostNodes(retry)
		for _, addr := range lost {
			var err error
			if !slices.Contains(a.cfg.RetryJoin, addr) || retry == nil {
				err = a.gossip.Join(ctx, addr)
			} else if _, err = a.contact(ctx, addr); err == nil {
				retry = nil
			}
			if err == nil || ctx.Err() != nil || reason == err.Error() || !errors.Is(err, ErrTwoClusters) && a.Member() != nil {
				continue // a member that is down or starts later is nothing to do about
			}
			reason = err.Error()
			a.warnf("%v; trying again", err)
		}
		if hasCluster {
			pause(ctx, lostPause)
		} else {
			pause(ctx, rejoinPause)
		}
	}
}

// lostNodes returns the addresses of the nodes that have failed, and of the members that gossip does not
// know. After a restart these are all others: their addresses are in the log. It adds the addresses to
// retry, which are those of Config.RetryJoin until one has answered. hasCluster reports whether another node
// of the cluster is known, or there is none.
func (a *Agent) lostNodes(retry []string) (lost []string, hasCluster bool) {
	nodes := a.gossip.Nodes()
	known := func(addr string, is func(*Node) bool) bool {
		return slices.ContainsFunc(nodes, func(n Node) bool { return n.PeerAddr == addr && is(&n) })
	}
	isAlive := func(n *Node) bool { return n.Status == Alive }
	for _, n := range nodes {
		if n.Status == Failed {
			lost = append(lost, n.PeerAddr)
		}
		hasCluster = hasCluster || isAlive(&n) && n.Cluster != 0 && n.PeerAddr != a.peerAddr()
	}
	if m := a.Member(); m != nil {
		servers := m.replica.Servers()
		hasCluster = hasCluster || len(servers) == 1
		for _, s := range servers {
			if !known(s.Addr, isAlive) && !slices.Contains(lost, s.Addr) {
				lost = append(lost, s.Addr)
			}
		}
	}
	for _, addr := range retry {
		if !slices.Contains(lost, addr) {
			lost = append(lost, addr)
		}
	}
	return lost, hasCluster
}
