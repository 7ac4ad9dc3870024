package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"
	"holdfast/transport"
)

// An idle server belongs to no cluster. It generates a member ID, and requests admission to a cluster reported by one
// of its contacts. It starts its replica only after a member confirms that it has been added.

// errNoMember means that an idle server has found no member of any cluster.
var errNoMember = errors.New("no cluster member is reachable")

// requestAdmission makes one attempt to obtain an identity for this idle server, from a member or by creating the
// cluster with --bootstrap-expect, and sends the identity to Wait. It queries addr, or the join list if addr is empty.
// Credentials are sent only to the addresses that were specified with them, never to an address from gossip.
func (mgr *Manager) requestAdmission(ctx context.Context, addr string, credential Credential) error {
	if err := mgr.tracker.lock(ctx); err != nil {
		return err
	}
	defer mgr.tracker.unlock()
	if mgr.claimed.Load() {
		return nil // an identity is already being assigned
	}

	entries := []string{addr}
	useJoinList := addr == ""
	if useJoinList {
		entries = mgr.cfg.joinList()
	}

	// While this server awaits consent, addr may come from an unauthenticated caller, so it is not trusted.
	trustEntries := useJoinList || !mgr.AwaitsConsent()
	responses, err := mgr.findMembers(ctx, entries, trustEntries)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	acceptedCluster := mgr.bootstrapper.Acceptor().ClusterID()
	if responses.anyReportsCluster(acceptedCluster) && mgr.startAsInitialMember() {
		// The cluster exists, so its configuration was chosen.
		return nil
	}

	hasCredential := credential.Authorization != ""
	member := responses.chooseMember(hasCredential)
	if member == nil {
		if useJoinList {
			mgr.expectServers(responses, mgr.gossip.Nodes())
		}
		return errNoMember
	}

	view := mgr.tracker.view.Load().updatedWith(member)
	mgr.tracker.view.Store(&view)
	if !slices.Contains(responses.named, member.dialed) {
		credential = Credential{}
	}
	return mgr.requestAdmissionFrom(ctx, member, credential)
}

// requestAdmissionFrom requests that a member add this idle server to its cluster, and sends the resulting identity to Wait.
func (mgr *Manager) requestAdmissionFrom(ctx context.Context, member *status, credential Credential) error {
	request := joinRequest{Member: mgr.memberID(), PeerAddr: mgr.cfg.peerAddr()}
	memberID, err := callWithCredential(ctx, admitMethod, mgr, member.dialed, request, credential, callTimeout)
	switch {
	case errors.Is(err, ErrNoConsent):
		return withConsentAdvice(err, mgr.cfg.peerAddr())
	case err != nil:
		return err
	case memberID == 0:
		return fmt.Errorf("%s returned no member ID", member.dialed)
	}

	id := datadir.Identity{
		Member:   memberID,
		Cluster:  member.Cluster,
		Lineage:  member.Lineage,
		JoinAddr: mgr.cfg.peerAddr(),
	}
	if mgr.claim() {
		mgr.admitted <- id // Wait receives id in another goroutine and calls becomeMember
	}
	return nil
}

// findMembers queries the join addresses in entries, the contacts, and the servers that they or gossip suggest. The
// result omits clusters that this idle server is not allowed to join. Being listed in entries makes a node trusted only
// if trustEntries is set.
func (mgr *Manager) findMembers(ctx context.Context, entries []string, trustEntries bool) (*queryResult, error) {
	acceptor := mgr.bootstrapper.Acceptor()
	for _, v := range acceptor.Voters {
		mgr.querier.contacts.add(v.Addr, 0)
	}
	contacts := mgr.querier.contacts.addrs()
	var formerPeers []string
	if mgr.JoinsAtStart() { // without a join list, a server that has left waits for an operator
		formerPeers = mgr.formerPeers
	}
	gossiped := mgr.querier.sampleServers(mgr.gossip.Nodes())
	result := mgr.querier.query(ctx, entries, slices.Concat(contacts, formerPeers, gossiped)...)
	target, err := result.namedCluster()
	if err != nil {
		return nil, err
	}
	filter := clusterFilter{accepted: acceptor.ClusterID()}
	if formerPeers != nil {
		filter.formerLineage = mgr.formerLineage
	}
	if trustEntries {
		filter.trustedAddrs = result.named
		if target != nil {
			filter.target = target.Found
		}
	}

	mgr.followHints(ctx, result, &filter, contacts)
	maps.DeleteFunc(result.found, func(_ string, s *status) bool { return !mgr.acceptsResponder(s, &filter) })
	return result, nil
}

// followHints records as contacts the acceptable nodes in result that know of a cluster. Those that are not members
// themselves know where the members are, so followHints also queries these members and adds their responses to result.
// contacts holds the addresses that were contacts before the query.
func (mgr *Manager) followHints(ctx context.Context, result *queryResult, filter *clusterFilter, contacts []string) {
	var hints []string
	for addr, responder := range result.found {
		if responder.Found == 0 || filter.excludes(responder) {
			continue
		}
		joinableContact := slices.Contains(contacts, addr) && mgr.mayJoin(responder.Found, responder.FoundLineage)
		if !filter.trusts(responder) && !joinableContact {
			continue
		}
		mgr.querier.contacts.add(addr, responder.Found)
		if responder.Cluster == 0 {
			hints = append(hints, mgr.querier.sampleServers(responder.Members)...)
		}
	}
	hints = slices.DeleteFunc(hints, result.wasQueried)
	hinted := mgr.querier.survey(ctx, hints)
	maps.Copy(result.found, hinted)
}

// acceptsResponder reports whether this idle server may act on the status that another node has reported.
func (mgr *Manager) acceptsResponder(s *status, filter *clusterFilter) bool {
	if filter.excludes(s) {
		return false
	}
	if s.Cluster == 0 || filter.trusts(s) {
		return true
	}
	return mgr.querier.contacts.anyReported(s.Cluster) && mgr.mayJoin(s.Cluster, s.Lineage)
}

// clusterFilter holds what an idle server knows about the cluster that it should join.
type clusterFilter struct {
	accepted      uint64         // ID of the cluster whose initial configuration this server has accepted, or 0
	formerLineage kernel.Lineage // lineage of the cluster that this server should rejoin, or zero
	trustedAddrs  []string       // join addresses that an operator specified
	target        uint64         // ID of the cluster at those addresses, or 0
}

// trusts reports whether the cluster that a node reports may be joined without further checks.
func (f *clusterFilter) trusts(s *status) bool {
	inFormerCluster := f.formerLineage != (kernel.Lineage{}) && s.Lineage == f.formerLineage
	return s.Found == f.accepted || inFormerCluster || slices.Contains(f.trustedAddrs, s.dialed)
}

// excludes reports whether a node reports a cluster other than the one at the join addresses.
func (f *clusterFilter) excludes(s *status) bool {
	return f.target != 0 && s.Found != 0 && s.Found != f.target
}

// withConsentAdvice extends ErrNoConsent with instructions for admitting the server at addr.
func withConsentAdvice(err error, addr string) error {
	return fmt.Errorf("%w; run %s on a member, or 'holdfast --username root join MEMBER' on the new server, "+
		"or start that server with --join MEMBER --join-credential-file FILE",
		err, render.InlineCommand("holdfast --username root join %s", addr))
}

func (mgr *Manager) memberID() uint64 {
	if m := mgr.Member(); m != nil {
		return m.id
	}
	return mgr.bootstrapper.Acceptor().ID
}

// becomeMember starts the member of a formerly idle server with the identity that Wait received from Manager.admitted.
// Any earlier member's data is set aside.
func (mgr *Manager) becomeMember(id datadir.Identity) (*Member, error) {
	// A server that has adopted the data of a stopped member finds its identity in the data directory.
	hasNewIdentity := id.Member != 0
	if hasNewIdentity {
		formerDir, err := datadir.SetAside(mgr.cfg.DataDir)
		if err != nil {
			return nil, fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
		}
		if formerDir != "" && !datadir.IsFormerDirOf(formerDir, id.Lineage) {
			mgr.warnf("data directory: the data from this server's former cluster was moved to %s; delete it when it is no longer needed, or see docs/guides/troubleshooting.md",
				formerDir)
		}
		mgr.logf("this server is member %016x of cluster %x", id.Member, id.Cluster)
		mgr.mu.Lock()
		id.UID = mgr.entry.Replaces
		mgr.mu.Unlock()
	} else {
		var err error
		if id, _, err = datadir.LoadIdentity(mgr.cfg.DataDir); err != nil {
			return nil, err
		}
	}

	mgr.mu.Lock()
	id.Labels = mgr.entry.Labels
	mgr.mu.Unlock()
	member, err := startMember(mgr.background, mgr.cfg, mgr.dir, mgr.mux, id, !hasNewIdentity)
	if err != nil {
		return nil, err
	}

	mgr.mu.Lock()
	mgr.member = member
	mgr.entry.Credential = Credential{}
	mgr.mu.Unlock()
	mgr.wake()
	return member, nil
}

// Config returns the node's configuration, which the caller must not modify.
func (mgr *Manager) Config() *Config { return &mgr.cfg }

// NoCluster is the error message that an idle server returns for requests that need a cluster.
const NoCluster = "not part of a cluster; see docs/reference/consul.md"

// blockedByBackup replaces NoCluster while --bootstrap-expect waits because of the backup. Anyone can read it, so it omits the
// location.
const blockedByBackup = "not part of a cluster, and not creating one, because the backup location holds a backup or cannot be listed; " +
	"see this server's log"

// IdleAccess returns the users and roles that protect an idle server. A new server has none, so
// authentication is off. A server that has left a cluster still holds its data and is protected by its users.
//
// It returns nil if the permissions are unknown: the old data is unreadable, or the server is becoming a member.
func (mgr *Manager) IdleAccess() *access.Access {
	if mgr.claimed.Load() {
		return nil
	}
	return mgr.formerAccess
}

// JoinsAtStart reports whether this node was configured with addresses to join.
func (mgr *Manager) JoinsAtStart() bool { return len(mgr.cfg.Join)+len(mgr.cfg.RetryJoin) > 0 }

// isNewJoiner reports whether this is an idle server with join addresses and authentication disabled. Such a server
// cannot verify the credentials of the target cluster's users.
func (mgr *Manager) isNewJoiner() bool {
	access := mgr.IdleAccess()
	return access != nil && !access.Enabled && mgr.JoinsAtStart()
}

// SeeksCluster reports whether this is a new server with join addresses that has not yet found its cluster.
func (mgr *Manager) SeeksCluster() bool {
	return mgr.isNewJoiner() && mgr.tracker.view.Load().cluster == 0
}

// AwaitsConsent reports whether this is a new server with join addresses that is waiting to be admitted to a cluster
// that requires authentication.
func (mgr *Manager) AwaitsConsent() bool { return mgr.isNewJoiner() && mgr.ClusterRequiresAuth() }

// mayJoin reports whether this idle server may join a cluster that its own operator did not specify. This prevents
// anyone who bootstraps an unprotected server from capturing nodes intended for another cluster.
func (mgr *Manager) mayJoin(cluster uint64, lineage kernel.Lineage) bool {
	foundCluster := mgr.tracker.view.Load().cluster
	// If the former users are unknown, assume that authentication was enabled.
	protectedByFormerUsers := mgr.formerAccess == nil || mgr.formerAccess.Enabled
	if mgr.cfg.Mode == Server && protectedByFormerUsers {
		return lineage == mgr.formerLineage
	}
	if !mgr.JoinsAtStart() {
		return true // this server is not intended for any particular cluster
	}
	if foundCluster != 0 {
		return cluster == foundCluster
	}
	return mgr.contacted.Load()
}

// loadFormerAccess loads the users that protect an idle server, from the first of dirs that has authentication enabled.
// It also records the lineage and the peers of the last former cluster that it has read. After an error the users
// remain unknown.
func (mgr *Manager) loadFormerAccess(dirs []string) error {
	for _, dir := range dirs {
		id, hasLog, err := datadir.LoadIdentity(dir)
		if err != nil {
			return err
		}
		if !hasLog {
			continue
		}
		mgr.formerLineage = id.Lineage
		stopped, err := replica.OpenStopped(datadir.RaftPath(dir), io.Discard)
		if err != nil {
			return err
		}
		if err := stopped.Close(); err != nil { // its state remains readable
			return err
		}
		mgr.formerPeers = nil
		for _, server := range stopped.Servers {
			mgr.formerPeers = append(mgr.formerPeers, server.Addr)
		}
		if stopped.State.Access().Enabled {
			mgr.formerAccess = stopped.State.Access()
			return nil
		}
	}
	mgr.formerAccess = new(access.Access) // no former cluster had authentication enabled
	return nil
}

// becomeIdle executes actionIdle.
func (mgr *Manager) becomeIdle(d disk, next plan) error {
	if next.ignoreBootstrap {
		mgr.cfg.Bootstrap = false
		mgr.cfg.BootstrapExpect = 0
	}
	oldDataDirs := d.Former
	if d.HasLog {
		oldDataDirs = append([]string{mgr.cfg.DataDir}, oldDataDirs...)
		mgr.bootstrapper.Reset()
	} else if err := mgr.bootstrapper.Load(); err != nil {
		return err
	}
	mgr.hasData = len(oldDataDirs) > 0
	mgr.wasLearner = d.Identity.Learner

	if movedWhileJoining(&mgr.cfg, d.Identity) {
		mgr.logf("the peer address changed from %s before this server finished joining; join it to the cluster again",
			d.Identity.JoinAddr)
		mgr.formerID = d.Identity.Member
	}
	if d.Identity.Removed {
		mgr.logf("this server has left its cluster and is waiting to join a cluster; its old data is kept in %s until it joins",
			mgr.cfg.DataDir)
	}
	if err := mgr.loadFormerAccess(oldDataDirs); err != nil {
		mgr.warnf("cannot read the users of this server's former cluster, so all management requests are denied: %v; start it with --join, or move its old data elsewhere",
			err)
	}
	mgr.mux.Listener(transport.ProtoLink) // queue connections from a new leader until the replica has started
	return nil
}
