package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/guard"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/wait"
	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/link"
	"holdfast/transport/peer"
)

// This file collects the inputs of decide (plan.go), and executes its plans.

// maxQueryPause is the longest delay between two rounds of queries. The delay grows from retryPause as a start takes longer.
const maxQueryPause = 500 * time.Millisecond

// CheckStart returns the warnings and the error that a start of a static member or server would report before it
// queries its peers or opens its log. It changes nothing.
func CheckStart(cfg Config) (warnings []string, err error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	d, err := inspect(&cfg)
	if err != nil {
		return nil, err
	}
	first, err := decide(&cfg, d, peers{})
	return first.warnings, err
}

// inspect reads the data directory. It changes nothing.
func inspect(cfg *Config) (d disk, err error) {
	if d.etcdRestore, err = readEtcdRestore(cfg); err != nil || d.etcdRestore != nil {
		return d, err
	}
	d.Contents, err = datadir.Inspect(cfg.DataDir)
	return d, withDiskAdvice(err)
}

// open opens the peer port, and starts the member unless this node is a client agent or an idle server. After an error,
// the caller must call Close.
func (mgr *Manager) open(ctx context.Context) error {
	if mgr.cfg.Mode == Client {
		if err := mgr.cfg.checkNames(); err != nil {
			return err
		}
		return mgr.listen(datadir.Identity{})
	}
	if err := mgr.cfg.validate(); err != nil {
		return err
	}
	if err := mgr.openDataDir(); err != nil {
		return err
	}

	flags := mgr.cfg
	for {
		d, err := inspect(&flags)
		if err != nil {
			return err
		}
		if d.servesAloneAndOpen, err = servesAloneAndOpen(&flags, d); err != nil {
			return err
		}
		next, err := mgr.awaitPlan(ctx, &flags, d)
		if err != nil {
			return err
		}
		if err := mgr.listen(next.identity); err != nil {
			return err
		}

		switch next.action {
		case actionRecover:
			if err := forceNewCluster(ctx, flags, mgr.dir); err != nil {
				return err
			}
			flags.ForceNewCluster = false
		case actionIdle:
			return mgr.becomeIdle(d, next)
		case actionCreate, actionJoin, actionResume:
			return mgr.startPlannedMember(ctx, next)
		default:
			return fmt.Errorf("start: %s was modified by another program during the start; try again", flags.DataDir)
		}
	}
}

// openDataDir opens and locks the data directory, and executes actionConvert. That is decided first, because opening
// adds files, and a rejected directory must remain usable by etcd and etcdutl.
func (mgr *Manager) openDataDir() error {
	cfg := &mgr.cfg
	restore, err := readEtcdRestore(cfg)
	if err != nil {
		return err
	}
	if restore != nil {
		if _, err := decide(cfg, disk{etcdRestore: restore}, peers{}); err != nil {
			return err
		}
	}
	if err := mgr.dir.Open(cfg.Log); err != nil {
		return err
	}
	if restore == nil || !datadir.HasEtcdData(cfg.DataDir) { // another process may have converted it meanwhile
		return nil
	}
	if err := restore.install(mgr.dir); err != nil {
		return fmt.Errorf("convert the restored etcd data: %w", err)
	}
	mgr.logf("data directory: converted the snapshot that was restored into %s", cfg.DataDir)
	return nil
}

// listen opens the peer port unless it is open, and presents the cluster of id to the peers.
func (mgr *Manager) listen(id datadir.Identity) (err error) {
	if mgr.mux == nil {
		mgr.mux, err = listenPeer(mgr.cfg, clusterIdentity(id))
		return err
	}
	mgr.mux.SetIdentity(clusterIdentity(id))
	return nil
}

// startPlannedMember executes actionCreate, actionJoin and actionResume.
func (mgr *Manager) startPlannedMember(ctx context.Context, next plan) (err error) {
	id := next.identity
	if next.action == actionCreate && mgr.cfg.Mode == Server {
		mgr.logf("bootstrap: creating a single-member cluster; 3 or 5 servers are recommended, because a single server cannot survive a disk failure")
		if err := mgr.bootstrapper.Load(); err != nil {
			return err
		}
		id = mgr.singleMemberIdentity()
	}
	// As in etcd, a restored peer URL applies, because the others dial it. Only a later change of the flags moves it. A sole
	// member is usually restored without a peer URL, and registers that of its flags.
	if id.JustRestored() && len(id.Voters) > 1 {
		id.PeerURLs = mgr.cfg.PeerURLs
	}
	mgr.member, err = startMember(ctx, mgr.cfg, mgr.dir, mgr.mux, id, next.action == actionResume)
	return err
}

// needsPeers reports whether the start must query its peers and decide again.
func (p plan) needsPeers() bool { return p.action == actionQuery || p.action == actionWait }

// interrupted returns the error of a start whose context is done while it needs its peers.
func (p plan) interrupted(cause error) error {
	if p.action == actionWait {
		return fmt.Errorf("%s: %w; %s", p.obstacle.what, cause, p.obstacle.advice)
	}
	return fmt.Errorf("start: query peers: %w", cause)
}

// awaitPlan queries the peers until decide returns an error, or a plan that does not need them. It logs the warnings.
func (mgr *Manager) awaitPlan(ctx context.Context, cfg *Config, d disk) (plan, error) {
	var logged []string
	decideAndLog := func(p peers) (plan, error) {
		next, err := decide(cfg, d, p)
		for _, warning := range next.warnings {
			if !slices.Contains(logged, warning) {
				logged = append(logged, warning)
				mgr.warnf("%s", warning)
			}
		}
		return next, err
	}
	first, err := decideAndLog(peers{})
	if err != nil || !first.needsPeers() {
		return first, err
	}
	// Listen before the first query, so that of two simultaneous starts at least one finds the other.
	if err := mgr.listen(first.identity); err != nil {
		return plan{}, err
	}
	var dialers addrSet
	defer mgr.serveWhileStarting(ctx, first, &dialers)()

	began := time.Now()
	unblocked := began
	var p peers
	last := first // the plan after the last complete round of queries
	redecide := func() (plan, error) {
		if err := ctx.Err(); err != nil { // canceled queries do not show that the peers are down
			return plan{}, last.interrupted(err)
		}
		p.elapsed = time.Since(began)
		p.unblockedFor = time.Since(unblocked)
		return decideAndLog(p)
	}
	query := func(ctx context.Context, addr string) (reply, error) {
		return cfg.queryAtStart(ctx, addr, first.identity), nil
	}
	for {
		p = peers{wasBlocked: p.wasBlocked}
		if first.targets.joinListState {
			p.joinList = mgr.queryJoinList(ctx)
		}
		dialed := dialers.list()
		addrs := slices.Concat(first.targets.addrs, mgr.querier.resolve(ctx, first.targets.joinAddrs...), dialed)
		for result := range peer.Gather(ctx, addrs, query) {
			p.replies = append(p.replies, result.Value)
			if next, err := redecide(); err != nil || !next.needsPeers() {
				return next, err
			}
		}

		slices.SortFunc(p.replies, func(a, b reply) int { return strings.Compare(a.addr, b.addr) }) // for stable messages
		p.complete = len(dialers.list()) == len(dialed)
		next, err := redecide()
		if err != nil || !next.needsPeers() {
			return next, err
		}
		last = next
		if next.action == actionWait {
			cfg.Log.WarnRecurring(next.obstacle.what, next.obstacle.advice)
			p.wasBlocked = true
			unblocked = time.Now()
		}
		wait.Sleep(ctx, min(max(p.elapsed/16, retryPause), maxQueryPause))
	}
}

// serveWhileStarting serves the peer port as far as the plan requires, until the returned function is called. It adds the
// members that connect to dialers.
func (mgr *Manager) serveWhileStarting(ctx context.Context, query plan, dialers *addrSet) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	if query.targets.dialers {
		links := mgr.mux.Listener(transport.ProtoLink)
		context.AfterFunc(ctx, func() { _ = links.Close() }) // never fails
		wg.Go(func() { collectDialers(links, dialers) })
	}
	if query.targets.joinListState || query.identity.Standalone {
		self := status{Node: mgr.describe(), Starting: true}
		server := peer.NewServer(nodeService, mgr.mux, latency.Extend(callTimeout, latency.Max))
		statusMethod.Handle(server, func(_ context.Context, from peer.Caller, _ struct{}) (status, error) {
			if query.identity.Standalone && from.Identity.Cluster == 0 {
				return status{}, errStarting // this node would look idle; only leadsToSelf needs its status
			}
			return self, nil
		})
		wg.Go(func() { server.Serve(ctx) })
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// collectDialers adds the addresses of the members that open links to dialers, until links is closed.
func collectDialers(links net.Listener, dialers *addrSet) {
	for {
		conn, err := links.Accept()
		if err != nil {
			return
		}
		_ = conn.SetDeadline(time.Now().Add(time.Second)) // if this fails, so does the read
		addr, err := link.DialerAddr(conn)
		if errors.Join(err, conn.Close()) == nil { // otherwise the member dials again
			dialers.add(addr)
		}
	}
}

// queryJoinList queries the nodes at the join addresses.
func (mgr *Manager) queryJoinList(ctx context.Context) joinListState {
	responses := mgr.querier.query(ctx, mgr.cfg.joinList())
	state := joinListState{doubt: newSurvey(responses, nil).Doubt()}
	for _, node := range responses.found {
		state.hasCluster = state.hasCluster || node.Found != 0
		if node.Bootstrap && node.Starting {
			state.rivals = append(state.rivals, node.PeerAddr)
		}
	}
	return state
}

// queryAtStart queries the peer at addr on behalf of the member self, which may be zero.
func (c *Config) queryAtStart(ctx context.Context, addr string, self datadir.Identity) reply {
	r := queryPeer(ctx, c.Network, addr, "" /* from */)
	listsSelf := listing(func(m kernel.Member) bool { return m.ID == self.Member })
	if r.ClusterID == self.Cluster && r.hasLeader() && !listsSelf(r) {
		r.removedSelf = c.wasRemoved(ctx, addr, self.Member)
	}
	r.isSelf = self.Standalone && r.starting && c.leadsToSelf(ctx, addr, self)
	return r
}

// leadsToSelf reports whether addr is an alias of the starting member self. Its IDs do not show that, because hosts that
// were cloned from one image share them.
func (c *Config) leadsToSelf(ctx context.Context, addr string, self datadir.Identity) bool {
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
	defer cancel()
	node, err := statusMethod.Call(ctx, peer.Client{Network: c.Network, Identity: clusterIdentity(self)}, addr, struct{}{})
	return err == nil && node.PeerAddr == c.peerAddr()
}

// queryPeer queries the peer at addr about its cluster. For from, see [replica.QueryClusterInfoFrom].
func queryPeer(ctx context.Context, network transport.Network, addr, from string) reply {
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
	defer cancel()
	info, err := replica.QueryClusterInfoFrom(ctx, network, addr, from)
	failure, ok := errors.AsType[*peer.Error](err)
	if !ok || failure.Peer.Cluster == 0 {
		return reply{addr: addr, err: err, ClusterInfo: info}
	}

	// A member serves no queries until it has loaded its log, but its handshake already identifies its cluster.
	info = replica.ClusterInfo{ClusterID: failure.Peer.Cluster, Lineage: failure.Peer.Lineage, Freshness: replica.Empty}
	if failure.Peer.HasLineage() {
		info.Freshness = replica.Behind
	}
	return reply{addr: addr, ClusterInfo: info, starting: true}
}

// wasRemoved reports whether the peer at addr confirms that a member was removed.
func (c *Config) wasRemoved(ctx context.Context, addr string, id uint64) bool {
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
	defer cancel()
	removal, err := guard.QueryRemoval(ctx, c.anonymousClient(), addr, id)
	return err == nil && removal != guard.NotRemoved
}

// addrSet is a set of at most kernel.MaxMembers peer addresses. It is safe for concurrent use.
type addrSet struct {
	mu    sync.Mutex
	addrs []string
}

// add adds addr, unless the set is full.
func (s *addrSet) add(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.addrs) < kernel.MaxMembers && !slices.Contains(s.addrs, addr) {
		s.addrs = append(s.addrs, addr)
	}
}

func (s *addrSet) list() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.addrs)
}

// take empties the set, and returns its addresses.
func (s *addrSet) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	addrs := s.addrs
	s.addrs = nil
	return addrs
}
