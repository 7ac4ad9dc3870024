package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
)

// This file decides what a start does. It reads no file, network or clock: start.go collects the inputs and executes the
// plans, and advice.go contains the messages.
//
// Three checks are made elsewhere, because they need more than these inputs. Package datadir rejects a damaged directory,
// and one with another member's data in the wrong place. A member that has opened its log compares its registered
// address with its flags (static.go, copy.go). A running member stops when it meets the cluster that supersedes it (split.go).

// disk describes the data directory. After member/ or raft/ was removed, HasLog is false and HadMember is true.
type disk struct {
	datadir.Contents
	// etcdRestore is the member that etcdutl has restored into the directory, or nil.
	etcdRestore *RestoredMember
	// servesAloneAndOpen is set if the log shows a standalone member without authentication, although the flags describe a new
	// cluster of several servers that has it. CheckStart does not read the log.
	servesAloneAndOpen bool
}

// isCopy reports whether an earlier start has found the original of this data, and the flags still specify another address.
func (d disk) isCopy(cfg *Config) bool {
	return d.CopyOf != "" && cfg.hasNewAddress(d.Identity) && !hasAddr(cfg.PeerURLs, d.CopyOf)
}

// peers holds the results of the latest round of queries. It is zero before the first round.
type peers struct {
	replies []reply
	// complete is set once every query of the round has succeeded or failed.
	complete bool
	joinList joinListState
	// elapsed is the time since the first round began.
	elapsed time.Duration
	// wasBlocked is set if an earlier plan was actionWait. unblockedFor is the time since the last such plan, or else
	// equals elapsed.
	wasBlocked   bool
	unblockedFor time.Duration
}

// reply is the result of querying one peer.
type reply struct {
	addr string
	// err is set if the peer is silent: down, unreachable for 4 s, or without a cluster. The fields below are then zero.
	err error
	// ClusterInfo is the response. Its Freshness is UpToDate if the peer has a leader, Behind if it has data but no leader,
	// and Empty if it has neither.
	replica.ClusterInfo
	// starting is set if the peer is itself starting or waiting, and has reported no members. It counts as Behind if it has
	// a lineage.
	starting bool
	// isSelf is set if the address leads to this node.
	isSelf bool
	// removedSelf is set if the peer has removed the member that plan.identity describes.
	removedSelf bool
}

// joinListState describes the nodes at the addresses of --join and --retry-join.
type joinListState struct {
	// hasCluster is set if one of them belongs to a cluster or has found one.
	hasCluster bool
	// doubt is set if one of them has data of a former cluster, or neither responds nor refuses the connection.
	doubt error
	// rivals lists the peer addresses of the servers that are also starting with --bootstrap.
	rivals []string
}

// action is the next step of a start. After one of the first four, decide is called again.
type action int

const (
	actionQuery   action = iota + 1 // open the peer port, and query the peers
	actionWait                      // like actionQuery, but for a condition that can last forever
	actionConvert                   // convert etcd's files to a restored member
	actionRecover                   // remove all other members; fails if they have a quorum or a new cluster
	actionCreate                    // start as an initial member of a new, empty cluster
	actionJoin                      // start as a new member of an existing cluster
	actionResume                    // start the member that is in the directory
	actionIdle                      // run without a member until a join, --bootstrap-expect or the bootstrap API creates one
)

// plan is the result of decide.
type plan struct {
	action action
	// identity is the member to start. While a node queries its peers, they see its cluster ID and lineage. It is zero if
	// it is not known yet, and for a new server, whose ID is random.
	identity datadir.Identity
	// targets specifies the peers to query, and obstacle explains actionWait.
	targets  targets
	obstacle obstacle
	// ignoreBootstrap keeps an idle server from acting on --bootstrap and --bootstrap-expect.
	ignoreBootstrap bool
	warnings        []string
}

// targets specifies the peers that a start queries.
type targets struct {
	addrs         []string
	joinAddrs     []string // like addrs, but a host name stands for all of its addresses
	dialers       bool     // the members that connect to this node
	joinListState bool     // fill in peers.joinList
}

// obstacle is the log message of a start that waits.
type obstacle struct{ what, advice string }

// decide returns the next step of the start of a static member or server, or the error with which the start fails.
func decide(cfg *Config, d disk, p peers) (plan, error) {
	if d.etcdRestore != nil {
		id, err := d.etcdRestore.identity()
		if err != nil {
			return plan{}, err
		}
		return plan{action: actionConvert}, checkRestoredList(cfg, id)
	}

	var warnings []string
	if cfg.ForceNewCluster {
		switch id := d.Identity; {
		case !d.HasLog:
			warnings = append(warnings, cfg.forceIgnoredWithoutData())
		case id.JustRestored(): // the flag may be left over from an attempt before the restore
			warnings = append(warnings, cfg.forceIgnoredAfterRestore())
		case id.Forced && !id.Recovering && !d.isCopy(cfg):
			// The previous start had the flag too, and members may have been added since.
			warnings = append(warnings, cfg.forceIgnoredAgain())
		default:
			return plan{action: actionRecover, identity: id}, nil
		}
	}
	if cfg.Bootstrap && d.HasLog {
		warnings = append(warnings, cfg.bootstrapIgnoredForMember())
	}

	var next plan
	var err error
	switch {
	case d.HasLog:
		next, err = decideWithLog(cfg, d, p)
	case cfg.Mode == Server:
		next = decideNewServer(cfg, d, p)
	case cfg.Existing:
		next, err = decideAddedMember(cfg, p)
	default:
		next, err = decideNewStaticMember(cfg, d, p)
	}
	next.warnings = append(warnings, next.warnings...)
	return next, err
}

// decideWithLog decides for a directory that holds a member. Most restarts query no peer, and ignore the flags that
// describe a new cluster.
func decideWithLog(cfg *Config, d disk, p peers) (plan, error) {
	switch id := d.Identity; {
	case id.Recovering:
		return plan{}, cfg.errRecovering()
	case id.SupersededBy != nil:
		return plan{}, cfg.errSuperseded(id)
	case d.isCopy(cfg):
		return plan{}, fmt.Errorf("start: %w", cfg.errCopy(id.Member, d.CopyOf))
	case id.JustRestored():
		if err := checkRestoredList(cfg, id); err != nil {
			return plan{}, err
		}
		return decideInitialMember(cfg, d, p, plan{action: actionResume, identity: id})
	case cfg.Mode == Server && (id.Removed || movedWhileJoining(cfg, id)):
		return idleWithOldData(cfg, d), nil
	case id.Removed:
		return plan{}, cfg.errRemoved(id.Member)
	case d.servesAloneAndOpen:
		return plan{}, cfg.errOpenMember(id)
	case id.Standalone:
		return decideStandalone(cfg, id, p), nil
	default:
		return plan{action: actionResume, identity: id}, nil
	}
}

// movedWhileJoining reports whether a server must join again, because its address changed before it had received its
// cluster's state. The cluster cannot reach the new address, and the log may list no member to notify.
func movedWhileJoining(cfg *Config, id datadir.Identity) bool {
	return id.JoinAddr != "" && id.JoinAddr != cfg.peerAddr()
}

// decideStandalone decides for a member that created an empty cluster alone, has never had another member, and was never
// restored or recovered. If its flags now list other members, it waits while one of them belongs to any cluster. That
// happens when a package has started a default member on each host before the hosts were configured.
func decideStandalone(cfg *Config, id datadir.Identity, p peers) plan {
	resume := plan{action: actionResume, identity: id}
	others := targets{joinAddrs: cfg.joinList()}
	if len(cfg.Initial) > 1 {
		others.addrs = cfg.otherInitialAddrs()
	}
	if len(others.addrs)+len(others.joinAddrs) == 0 {
		return resume
	}

	query := plan{action: actionQuery, identity: id, targets: others}
	isOther := func(r reply) bool { return r.err == nil && !r.isSelf }
	if r, found := p.find(isOther, reply.hasCluster); found {
		return query.waitFor(cfg.standaloneObstacle(id, r))
	}
	if !p.complete || p.mayMissCluster(cfg, isOther) {
		return query
	}
	return resume
}

// decideNewServer decides for a server without a log. A leftover bootstrap flag must not create a second cluster.
func decideNewServer(cfg *Config, d disk, p peers) plan {
	if len(d.Former) > 0 {
		return idleWithOldData(cfg, d)
	}
	if !cfg.Bootstrap && cfg.BootstrapExpect != 1 {
		return plan{action: actionIdle}
	}

	if r, found := p.find(cfg.isListedBy); found {
		return plan{action: actionIdle, ignoreBootstrap: true, warnings: []string{cfg.bootstrapIgnoredForCluster(r)}}
	}
	query := plan{action: actionQuery, targets: targets{dialers: true, joinListState: cfg.Bootstrap}}
	rivals := p.joinList.rivals
	switch {
	case p.joinList.hasCluster:
		return plan{action: actionIdle, ignoreBootstrap: true, warnings: []string{bootstrapIgnoredForJoinList}}
	case p.joinList.doubt != nil:
		return query.waitFor(bootstrapObstacle(p.joinList.doubt.Error()))
	case len(rivals) > 0 && (slices.Min(rivals) < cfg.peerAddr() || p.isEarly(cfg)): // the lowest address goes first
		return query.waitFor(rivalObstacle(slices.Min(rivals)))
	case p.mayMissDialer(cfg):
		return query
	case cfg.Bootstrap:
		return plan{action: actionCreate}
	default:
		return plan{action: actionIdle}
	}
}

// idleWithOldData returns the plan for a server that has data of a cluster that it has left. It must not create a
// cluster, or else servers that had all left would start over without their data.
func idleWithOldData(cfg *Config, d disk) plan {
	idle := plan{action: actionIdle, ignoreBootstrap: true}
	switch {
	case d.HasLog && cfg.BootstrapExpect > 0:
		idle.warnings = []string{bootstrapIgnoredForOldData(cfg.DataDir)}
	case !d.HasLog && (cfg.BootstrapExpect > 0 || cfg.Bootstrap):
		idle.warnings = []string{bootstrapIgnoredForOldData(d.Former[0])}
	}
	return idle
}

// decideNewStaticMember decides for a static member without a log, with --initial-cluster-state new.
func decideNewStaticMember(cfg *Config, d disk, p peers) (plan, error) {
	id, err := initialIdentity(cfg)
	if err != nil {
		return plan{}, err
	}
	create := plan{action: actionCreate, identity: id}
	if len(id.Voters) > 1 {
		return decideInitialMember(cfg, d, p, create)
	}
	if expectsNoPeers := len(cfg.Initial) == 0 && cfg.DefaultPeerURLs && members.IsLoopback(cfg.peerURL()); expectsNoPeers {
		return create, nil
	}

	// kubeadm's first node keeps listing only itself after the cluster has grown. Once its data is lost, the only sign of
	// that cluster is that its members connect.
	query := plan{action: actionQuery, targets: targets{dialers: true}}
	isFormerCluster := func(r reply) bool { return r.ClusterID == id.Cluster || cfg.isListedBy(r) }
	if r, found := p.find(isFormerCluster); found {
		return query.waitFor(cfg.formerClusterObstacle(r)), nil
	}
	if p.mayMissDialer(cfg) || p.wasBlocked && !p.timedOut(cfg) {
		return query, nil
	}
	return create, nil
}

// decideInitialMember returns start once the other initial members of a new or restored cluster have given no sign that
// this member has run before. It could otherwise vote twice in a term. Peers that stay silent are assumed to be new too.
func decideInitialMember(cfg *Config, d disk, p peers, start plan) (plan, error) {
	id := start.identity
	query := plan{action: actionQuery, identity: id, targets: targets{addrs: members.Addrs(id.Voters, id.Member)}}
	inCluster := func(r reply) bool { return r.ClusterID == id.Cluster }
	listsSelf := listing(func(m kernel.Member) bool { return m.ID == id.Member })
	sawSelfRun := listing(func(m kernel.Member) bool { return m.ID == id.Member && hasRun(m) })

	if r, found := p.find(inCluster, sawSelfRun); found {
		return plan{}, cfg.errBootstrapped(id, r.addr)
	}
	if p.any(inCluster, func(r reply) bool { return r.removedSelf }) {
		return plan{}, cfg.errRemoved(id.Member)
	}
	if p.any(inCluster, reply.hasLeader, listsSelf) {
		return start, nil
	}

	// Machines are often rebuilt or restored one at a time, and members that were emptied by mistake must form no cluster
	// while the one with the data runs. A restored member has the data, and ignores a cluster without a leader.
	isOther := func(r reply) bool { return r.err == nil && !inCluster(r) && (!id.Restored || r.hasLeader()) }
	if r, found := p.find(isOther, reply.hasCluster); found {
		return query.waitFor(otherClusterObstacle(id, r)), nil
	}
	awaitsOldPeers := d.HadMember && !id.Restored && p.any(reply.isSilent) && p.isEarly(cfg)
	if !p.complete || awaitsOldPeers || p.mayMissCluster(cfg, isOther) {
		return query, nil
	}

	// The first leader adds all initial members immediately. Members that stay unlisted could form a second cluster with
	// the same ID. A peer without a leader cannot determine which entries are committed.
	unlistedBy, unlisted := p.find(inCluster, reply.hasLeader)
	stalePeer, stale := p.find(inCluster, reply.isBehind)
	switch {
	case !unlisted && !stale:
		return start, nil
	case !p.timedOut(cfg):
		return query, nil
	case unlisted:
		return plan{}, cfg.errUnlisted(id, unlistedBy.addr)
	default:
		return plan{}, cfg.errUnconfirmed(id, stalePeer.addr)
	}
}

// decideAddedMember decides for a static member without a log, with --initial-cluster-state existing. Only peers with a
// leader count. Others may not have learned that this member has run, or may list a removed member with the same URL.
func decideAddedMember(cfg *Config, p peers) (plan, error) {
	query := plan{action: actionQuery, targets: targets{addrs: cfg.otherInitialAddrs()}}
	if len(query.targets.addrs) == 0 {
		return plan{}, errNoOtherMembers
	}

	isSelf := func(m kernel.Member) bool { return hasPeerURL(&m, cfg.peerURL()) }
	identityIn := func(r reply) datadir.Identity {
		self := r.Members[slices.IndexFunc(r.Members, isSelf)]
		return datadir.Identity{Member: self.ID, Cluster: r.ClusterID, Lineage: r.Lineage}
	}
	sawSelfRun := listing(func(m kernel.Member) bool { return isSelf(m) && hasRun(m) })
	if r, found := p.find(reply.hasLeader, sawSelfRun); found {
		return plan{}, cfg.errBootstrapped(identityIn(r), r.addr)
	}
	if r, found := p.find(reply.hasLeader, listing(isSelf)); found {
		return plan{action: actionJoin, identity: identityIn(r)}, nil
	}

	anyLeaderless := p.any(func(r reply) bool { return r.err == nil && !r.hasLeader() })
	switch {
	case !p.complete:
		return query, nil
	case p.any(reply.hasLeader) && !anyLeaderless:
		return plan{}, cfg.errCannotJoin(ErrNotMember, p.replies, adviceAddMember)
	case !p.timedOut(cfg):
		return query, nil
	case anyLeaderless:
		return plan{}, cfg.errCannotJoin(ErrUnverified, p.replies, adviceStartMajority)
	default:
		return plan{}, cfg.errCannotJoin(ErrUnverified, p.replies, adviceStartOthers)
	}
}

// initialIdentity derives the identity of a new static member from --initial-cluster and --initial-cluster-token.
func initialIdentity(cfg *Config) (datadir.Identity, error) {
	var voters []members.Peer
	for _, initial := range cfg.initialMembers() {
		url := initial.peerURL()
		voters = append(voters, members.Peer{ID: formation.StaticMemberID(url, cfg.Token), Addr: string(members.PeerAddr(url))})
	}
	self := formation.StaticMemberID(cfg.peerURL(), cfg.Token)
	if !containsServer(voters, self) {
		return datadir.Identity{}, cfg.errNotInitial()
	}
	return formation.NewIdentity(self, voters), nil
}

// checkRestoredList returns an error if the flags of a restored member describe a member that its restore does not list.
// The members that the operator has in mind would otherwise form separate clusters.
//
// The flags may omit members, because that splits nothing. kubeadm lists only the members that existed when a node
// joined, and etcd's procedure starts restored members without a list.
func checkRestoredList(cfg *Config, id datadir.Identity) error {
	addrs := members.Addrs(id.Voters, 0)
	alone := len(id.Voters) == 1
	for _, v := range id.Voters {
		if v.ID != id.Member && hasAddr(cfg.PeerURLs, v.Addr) {
			return cfg.errRestoreMismatch(addrs, "this directory was restored for a member other than the one at %s", v.Addr)
		}
	}
	for _, initial := range cfg.Initial {
		restored := slices.ContainsFunc(addrs, func(addr string) bool { return hasAddr(initial.PeerURLs, addr) })
		isSoleMember := alone && initial.Name == cfg.Name // it is usually restored without a peer URL
		if !restored && !isSoleMember {
			return cfg.errRestoreMismatch(addrs, "--initial-cluster lists %s=%s", initial.Name, initial.peerURL())
		}
	}
	if cfg.BootstrapExpect > len(id.Voters) {
		return cfg.errRestoreMismatch(addrs, "--bootstrap-expect is %d", cfg.BootstrapExpect)
	}
	for _, addr := range cfg.joinList() {
		if alone && !hasAddr(cfg.PeerURLs, addr) {
			return cfg.errRestoreMismatch(addrs, "--join or --retry-join lists %s", addr)
		}
	}
	return nil
}

// isListedBy reports whether r lists a member with this node's address, and with its name or no name yet. With another
// name or datacenter, the address was merely reused.
func (c *Config) isListedBy(r reply) bool {
	return c.inDatacenter(r.Datacenter) && slices.ContainsFunc(r.Members, func(m kernel.Member) bool {
		return hasPeerURL(&m, c.peerURL()) && (m.Name == c.Name || m.Name == "")
	})
}

// timedOut reports whether the peers have had Config.BootstrapTimeout (10 s) to restart or to elect a leader.
func (p peers) timedOut(cfg *Config) bool { return p.unblockedFor >= cfg.bootstrapTimeout() }

// isEarly reports whether less than half of Config.BootstrapTimeout has passed since this node opened its port. After
// that, a peer that began to start at the same time has either started, or has found that port.
func (p peers) isEarly(cfg *Config) bool { return p.elapsed < cfg.bootstrapTimeout()/2 }

// mayMissCluster reports whether a peer could be about to respond for another cluster, as defined by isOther: it is
// starting right now, or it may have blocked this start and be restarting.
func (p peers) mayMissCluster(cfg *Config, isOther func(reply) bool) bool {
	if p.wasBlocked {
		return (p.any(isOther) || p.any(reply.isSilent)) && !p.timedOut(cfg)
	}
	return p.any(isOther) && p.isEarly(cfg)
}

// mayMissDialer reports whether a cluster that lists this node could still show up. A leader connects at least twice per
// election timeout (1 s), and a member without a leader may not have applied its member table.
func (p peers) mayMissDialer(cfg *Config) bool {
	electionTimeout := cmp.Or(cfg.Replica.ElectionTimeout, replica.DefaultElectionTimeout)
	return !p.complete || p.elapsed < electionTimeout/2 || p.any(reply.isBehind) && !p.timedOut(cfg)
}

// find returns the first reply that meets all conditions.
func (p peers) find(conditions ...func(reply) bool) (reply, bool) {
	for _, r := range p.replies {
		if !slices.ContainsFunc(conditions, func(holds func(reply) bool) bool { return !holds(r) }) {
			return r, true
		}
	}
	return reply{}, false
}

// any reports whether a reply meets all conditions.
func (p peers) any(conditions ...func(reply) bool) bool {
	_, found := p.find(conditions...)
	return found
}

func (r reply) isSilent() bool  { return r.err != nil }
func (r reply) hasLeader() bool { return r.Freshness == replica.UpToDate }
func (r reply) isBehind() bool  { return r.Freshness == replica.Behind }

// hasCluster reports whether the peer belongs to a cluster, and does not merely plan to create one.
func (r reply) hasCluster() bool { return r.err == nil && (!r.starting || r.isBehind()) }

// listing returns the condition that a reply lists a matching member.
func listing(matches func(kernel.Member) bool) func(reply) bool {
	return func(r reply) bool { return slices.ContainsFunc(r.Members, matches) }
}

// hasRun reports whether a member has ever had a log. It publishes its client URLs at its first start.
func hasRun(m kernel.Member) bool { return len(m.ClientURLs) > 0 }

// waitFor turns a query into a wait.
func (p plan) waitFor(o obstacle) plan {
	p.action = actionWait
	p.obstacle = o
	return p
}
