package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/guard"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/wait"
	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

const (
	// rejoinInterval is the delay between join attempts while no cluster is known. reconnectInterval applies if only
	// some nodes are missing.
	rejoinInterval    = time.Second
	reconnectInterval = 10 * time.Second
	// defaultPeerPort is used for join addresses without a port.
	defaultPeerPort = "2380"
	// joinTimeout limits how long Join waits until the cluster has added the servers. An attempt that is in flight
	// may take up to callTimeout longer.
	joinTimeout = 5 * time.Second
)

// Values for the direct parameter of Manager.contact.
const (
	byJoinCommand = true
	byJoinList    = false
)

var (
	errNoGossip = errors.New("this node was started without --client or --server, so it is a member of a static cluster, " +
		"which does not use gossip; if that was a mistake and it is the only member, restart it with one of these flags and a new --data-dir; " +
		"to add a server to this cluster, run 'holdfast member add', " +
		"or 'holdfast join --endpoints URL ADDRESS' with the new node's client URL and this member's peer address")
	errNotAdded = errors.New("the server was not added")
)

// Join connects this node, the nodes at addr, and all nodes known to either side. The port defaults to 2380. If one
// side is a member and the other an idle server, Join adds that server and waits a few seconds for its promotion. It
// fails if the server is not added, unless the cluster has no leader, in which case the server is added later.
//
// If authentication is enabled, adding a server requires the root role. A member checks the caller, and an idle
// server sends the credential to addr. If the check fails, the error wraps ErrNoConsent.
func (mgr *Manager) Join(ctx context.Context, caller replica.Caller, addr string, credential Credential) error {
	if mgr.gossip == nil {
		return errNoGossip
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		addr = net.JoinHostPort(strings.Trim(addr, "[]"), defaultPeerPort)
	}

	mgr.mu.Lock()
	mgr.entry.failed = false
	mgr.mu.Unlock()
	peers, err := mgr.contact(ctx, byJoinCommand, addr)
	if err != nil {
		return err
	}

	// Canceling an attempt would discard its result, for example after a slow password check.
	attemptCtx, cancelAttempt := latency.WithTimeout(ctx, latency.Extend(joinTimeout+callTimeout, mgr.Latency()))
	defer cancelAttempt()
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var rejection error
	for ; ctx.Err() == nil; wait.Sleep(ctx, idleInterval/2) {
		var firstErr error
		peers = slices.DeleteFunc(peers, func(peer *status) bool {
			done, err := mgr.tryCompleteJoin(attemptCtx, caller, addr, peer, credential)
			firstErr = cmp.Or(firstErr, err)
			return done
		})
		if len(peers) == 0 || isPermanentJoinError(firstErr) {
			return firstErr
		}
		// Do not let a timeout mask the rejection from an earlier attempt. Check the deadline directly, because a
		// connection can time out before its context is done.
		deadline, hasDeadline := attemptCtx.Deadline()
		expired := attemptCtx.Err() != nil || hasDeadline && !time.Now().Before(deadline)
		timedOut := firstErr != nil && (expired || errors.Is(firstErr, errNoMember))
		if !timedOut || rejection == nil {
			rejection = firstErr
		}
	}
	return mgr.reportUnfinishedJoin(addr, rejection)
}

// reportUnfinishedJoin returns the result of a Join of addr that has timed out. rejection is the reason why a server
// was not added, or nil. If the join is going to complete in the background, it logs a warning and returns nil.
func (mgr *Manager) reportUnfinishedJoin(addr string, rejection error) error {
	mayRequireAuth := mgr.ClusterRequiresAuth()
	if self := mgr.status(); self.Cluster != 0 {
		mayRequireAuth = self.Auth || !self.Ready
	}

	// If authentication is disabled, an idle server keeps requesting admission in the background.
	addedLater := !mayRequireAuth && errors.Is(rejection, errNotReady)
	if rejection != nil && !addedLater {
		return fmt.Errorf("%w: %w", errNotAdded, reasonOf(rejection))
	}
	mgr.warnf("join: contacted %s, but some servers are not voters yet; they will be promoted once the cluster has a leader and they have caught up",
		addr)
	return nil
}

// isPermanentJoinError reports whether retrying a join cannot help.
func isPermanentJoinError(err error) bool {
	return errors.Is(err, ErrNoConsent) || errors.Is(err, ErrClearText) || errors.Is(err, replica.ErrRemoved)
}

// contact connects to all nodes that entries resolve to, except members of other clusters, and returns them. It fails
// if there are none. direct indicates an explicit join command.
func (mgr *Manager) contact(ctx context.Context, direct bool, entries ...string) (peers []*status, err error) {
	responses := mgr.querier.query(ctx, entries)
	if err := mgr.chooseCluster(ctx, responses, direct); err != nil {
		return nil, fmt.Errorf("join %s: %w", strings.Join(entries, ","), err)
	}
	// Do not introduce a member that has already reached its cluster, because its join list may be out of date.
	reachedCluster := mgr.Member() != nil && mgr.contacted.Load()
	seekingServer := mgr.cfg.Mode != Client && !reachedCluster
	introduce := direct || seekingServer
	addrs := slices.Sorted(maps.Keys(responses.found))
	addrs = slices.AppendSeq(addrs, maps.Keys(responses.failed))
	errs := make([]error, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			if s := responses.found[addr]; s != nil {
				errs[i] = mgr.connect(ctx, s, introduce, direct)
			} else {
				errs[i] = mgr.connectByGossip(ctx, addr, responses.failed[addr])
			}
		})
	}
	wg.Wait()

	for i, addr := range addrs {
		if errs[i] == nil {
			// A client agent that was reached only through gossip has reported no status.
			peers = append(peers, cmp.Or(responses.found[addr], &status{}))
		}
	}

	onlySelfResponded := responses.self && len(responses.found) == 0
	if len(peers) == 0 && !onlySelfResponded {
		return nil, cmp.Or(errors.Join(errs...), ctx.Err())
	}
	mgr.contacted.Store(true)
	mgr.wake()
	return peers, nil
}

// connectByGossip exchanges gossip with the node at addr, whose status query has failed with queryErr. It succeeds only
// for a node with a client agent certificate, which cannot be queried.
func (mgr *Manager) connectByGossip(ctx context.Context, addr string, queryErr error) error {
	if err := mgr.gossip.Join(ctx, addr); err != nil {
		return err // has better advice than queryErr
	}
	if !errors.Is(queryErr, transport.ErrAgentCertificate) {
		return fmt.Errorf("join %s: %w", addr, queryErr)
	}
	return nil
}

// chooseCluster selects the cluster for a client agent or idle server, based on the responses from the join
// addresses. Only an explicit join command (direct) replaces a cluster that was found earlier.
func (mgr *Manager) chooseCluster(ctx context.Context, responses *queryResult, direct bool) error {
	view := mgr.tracker.view.Load()
	keepCluster := view.cluster != 0 && !direct
	if mgr.Member() != nil || keepCluster {
		return nil
	}

	peer, err := responses.namedCluster()
	switch {
	case peer == nil:
		return err
	case mgr.AwaitsConsent() && !mgr.mayJoin(peer.Found, peer.FoundLineage):
		return fmt.Errorf("%w: this server was configured to join another cluster; restart it with a different --join",
			ErrTwoClusters)
	case mgr.cfg.Mode == Client:
		if err := checkMerge(mgr.tracker.servers(), []Node{peer.Node}); err != nil {
			return err
		}
		mgr.tracker.refreshServers(ctx, peer)
		return nil
	case view.cluster == 0 && peer.Cluster != 0: // set the view now, so that AwaitsConsent is accurate immediately
		firstView := view.updatedWith(peer)
		mgr.tracker.view.CompareAndSwap(view, &firstView)
	}
	mgr.querier.contacts.add(peer.dialed, peer.Found)
	return nil
}

// connect exchanges gossip with the node that reported remote, unless that node belongs to another cluster. If
// introduce is set and that node is an idle server, connect also registers this node as its contact.
func (mgr *Manager) connect(ctx context.Context, remote *status, introduce, direct bool) error {
	self := mgr.status()
	ours := self.Node
	if mgr.cfg.Mode == Client || !direct {
		ours.Cluster = self.Found
		ours.Lineage = self.FoundLineage
	}

	if err := checkMerge([]Node{ours}, []Node{remote.Node}); err != nil {
		return fmt.Errorf("join %s: %w", remote.dialed, err)
	}
	if direct && self.Cluster == 0 {
		mgr.querier.contacts.add(remote.dialed, remote.Found)
	}

	if introduce && remote.idle() {
		intro := introduction{PeerAddr: self.PeerAddr, Cluster: self.Found, Lineage: self.FoundLineage, Direct: direct}
		ctx, cancel := latency.WithTimeout(ctx, callTimeout)
		defer cancel()
		_, err := introduceMethod.Call(ctx, mgr.cfg.anonymousClient(), remote.dialed, intro)
		if err != nil && self.Cluster != 0 {
			return fmt.Errorf("join %s: %w", remote.dialed, err)
		}
	} else if remote.idle() && remote.Found != self.Found {
		return nil // that idle server has not found the same cluster as this node
	}
	return mgr.exchangeGossip(ctx, remote, direct)
}

// exchangeGossip exchanges node lists with the node that reported remote, if it uses gossip. The exchange is skipped if
// gossip already has that node's current metadata, unless direct indicates an explicit join command.
func (mgr *Manager) exchangeGossip(ctx context.Context, remote *status, direct bool) error {
	if !remote.Gossip {
		return nil
	}
	gossiped := remote.findIn(mgr.gossip.Nodes())
	upToDate := gossiped != nil && sameNode(gossiped, &remote.Node)
	if upToDate && !direct {
		return nil
	}
	err := mgr.gossip.Join(ctx, remote.dialed)
	if errors.Is(err, ErrNotJoined) {
		return nil // the peer has just become a member
	}
	return err
}

// tryCompleteJoin makes one attempt to complete a join: if either this node or peer is an idle server, it is added to
// the other's cluster. peer was resolved from addr. done reports whether the join is complete.
func (mgr *Manager) tryCompleteJoin(
	ctx context.Context, caller replica.Caller, addr string, peer *status, credential Credential,
) (done bool, err error) {
	member := mgr.Member()
	switch {
	case mgr.cfg.Mode == Client:
		if peer.idle() && mgr.ClusterRequiresAuth() { // a client agent cannot relay root's consent
			return false, withConsentAdvice(ErrNoConsent, peer.PeerAddr)
		}
		return true, nil
	case member == nil: // this node is the idle server
		err = mgr.requestAdmission(ctx, addr, credential)
		if errors.Is(err, errNoMember) && peer.Cluster == 0 {
			return true, nil // neither side has a cluster to join
		}
		return false, err
	case !peer.idle(): // there is no server to add
		done = member.hasJoined(member.id)
		return done, member.checkRemoved(ctx, peer.dialed)
	}
	return mgr.tryAdmitPeer(ctx, caller, member, peer)
}

// tryAdmitPeer makes one attempt to add peer, which was idle when it was last queried, to the cluster of member. done
// reports whether peer has joined, which only a later attempt can observe.
func (mgr *Manager) tryAdmitPeer(
	ctx context.Context, caller replica.Caller, member *Member, peer *status,
) (done bool, err error) {
	latest, err := mgr.querier.statusOf(ctx, peer.dialed)
	switch {
	case err != nil:
		return false, err
	case latest.Cluster != 0:
		done = member.hasJoined(latest.Member)
		return done, checkMerge([]Node{mgr.describe()}, []Node{latest.Node})
	case latest.Starting:
		return false, nil
	}

	if err = member.catchUp(ctx); err == nil {
		_, err = member.admit(ctx, caller, mgr.querier, latest.PeerAddr, latest.Member)
	}
	if errors.Is(err, replica.ErrForbidden) {
		err = withConsentAdvice(ErrNoConsent, peer.PeerAddr)
	}
	return false, err
}

// checkRemoved queries the member at addr, and stops this member with an error if it has been removed. It covers a
// member that was removed before it applied its own addition, whose log may list no peer for the replica to query.
func (m *Member) checkRemoved(ctx context.Context, addr string) error {
	if addr == "" || m.hasMember(m.id) {
		return nil
	}
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
	defer cancel()
	client := peer.Client{Network: m.cfg.Network, Identity: m.mux.Identity()}
	removed, err := guard.QueryRemoval(ctx, client, addr, m.id)
	if err != nil || removed != guard.Removed {
		return nil // the caller retries
	}
	m.fatal(replica.ErrRemoved)
	return m.cfg.errRemoved(m.id)
}

// joinAtStart contacts the nodes in Config.Join, and fails if none is reachable. A restarting member only logs the
// failure, because it may be the first to come up.
func (mgr *Manager) joinAtStart(ctx context.Context) error {
	if len(mgr.cfg.Join) == 0 {
		return nil
	}
	_, err := mgr.contact(ctx, byJoinList, mgr.cfg.Join...)
	if err == nil {
		return nil
	}
	if mgr.Member() != nil {
		mgr.warnf("--join: %v; retrying", err)
		return nil
	}
	return fmt.Errorf("--join: %w; use --retry-join to retry automatically", err)
}

// keepJoined reconnects to lost nodes, and retries the join list while members are missing or no cluster is known.
func (mgr *Manager) keepJoined(ctx context.Context) {
	lastWarning := ""
	for ctx.Err() == nil {
		lost, memberAddr, complete := mgr.lostNodes()
		var wg sync.WaitGroup
		wg.Go(func() { mgr.reconnect(ctx, lost) })
		member := mgr.Member()
		joined := complete && mgr.contacted.Load()
		if mgr.JoinsAtStart() && !joined {
			err := mgr.retryJoinList(ctx)
			failed := err != nil && ctx.Err() == nil
			// Do not warn about members that are merely down or not yet started.
			actionable := member == nil || errors.Is(err, ErrTwoClusters)
			if failed && actionable && err.Error() != lastWarning {
				lastWarning = err.Error()
				mgr.warnf("%v; retrying", err)
			}
		}
		wg.Wait()
		hasLeader := member != nil && member.replica.Status().LeaderID != 0
		if member != nil && !hasLeader {
			_ = member.checkRemoved(ctx, memberAddr) // checkRemoved reports the error through Fatal
		}
		memberConnected := hasLeader && (memberAddr != "" || complete)
		agentConnected := mgr.cfg.Mode == Client && complete
		if memberConnected || agentConnected {
			wait.Sleep(ctx, reconnectInterval)
		} else {
			wait.Sleep(ctx, rejoinInterval)
		}
	}
}

// retryJoinList contacts the configured join addresses. A client agent without a cluster also tries its contacts.
func (mgr *Manager) retryJoinList(ctx context.Context) error {
	entries := mgr.cfg.joinList()
	if mgr.cfg.Mode == Client && mgr.tracker.view.Load().cluster == 0 {
		entries = append(entries, mgr.querier.contacts.addrs()...)
	}
	_, err := mgr.contact(ctx, byJoinList, entries...)
	return err
}

// lostNodes returns the servers to reconnect to: on a member, the other members that gossip does not report as alive;
// otherwise, the failed servers. memberAddr is the address of a random running member, or "". complete reports whether
// a member sees all members, or a client agent sees at least one.
func (mgr *Manager) lostNodes() (lost []Node, memberAddr string, complete bool) {
	self := mgr.status()
	gossiped := mgr.gossip.Nodes()
	var running []Node
	for _, n := range gossiped {
		inCluster := n.Cluster != 0 && n.Cluster == self.Found
		if inCluster && n.Status == Alive && n.PeerAddr != self.PeerAddr {
			running = append(running, n)
		}
	}

	if len(running) > 0 {
		memberAddr = running[rand.IntN(len(running))].PeerAddr
	}
	member := mgr.Member()
	if member == nil {
		lost = slices.DeleteFunc(gossiped, func(n Node) bool { return n.Status != Failed || n.Role != RoleServer })
		lost = lost[:min(len(lost), kernel.MaxMembers)]
		complete = mgr.cfg.Mode == Client && memberAddr != ""
		return lost, memberAddr, complete
	}

	servers := member.replica.Servers()
	for _, s := range servers {
		n := Node{Member: s.ID, PeerAddr: s.Addr}
		if s.ID != member.id && n.findIn(running) == nil {
			lost = append(lost, n)
		}
	}
	complete = len(servers) > 0 && len(lost) == 0
	return lost, memberAddr, complete
}

// reconnect rejoins the gossip of each lost node that responds again. A different node at the same address is ignored,
// because addresses can be reused.
func (mgr *Manager) reconnect(ctx context.Context, lost []Node) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, node := range lost {
		wg.Go(func() {
			responder, err := mgr.querier.statusOf(ctx, node.PeerAddr)
			if err != nil {
				return // still lost; the next round retries
			}
			if !isSameServer(mgr.status(), &node, responder) {
				return
			}
			direct := responder.idle()
			_ = mgr.connect(ctx, responder, true /* introduce */, direct) // the next round retries
		})
	}
}

// isSameServer reports whether responder, which was reached at the address of a lost node, is that node.
func isSameServer(self *status, lost *Node, responder *status) bool {
	switch {
	case responder.Cluster != 0:
		return responder.Cluster == self.Found
	case !responder.idle():
		return false
	case self.Cluster != 0:
		return responder.Member == lost.Member // an initial member that has not started yet
	}
	return self.idle() && self.Found == 0 && responder.Name == lost.Name
}
