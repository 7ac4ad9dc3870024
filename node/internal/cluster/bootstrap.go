package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
)

// This file implements --bootstrap-expect. It queries the other nodes, and package formation decides.

// NewMemberID returns a random, nonzero member ID.
func NewMemberID() uint64 { return formation.NewMemberID() }

// singleMemberIdentity returns the identity for creating a single-member cluster.
func (mgr *Manager) singleMemberIdentity() datadir.Identity {
	id := mgr.memberID()
	return formation.NewIdentity(id, []members.Peer{{ID: id, Addr: mgr.cfg.peerAddr()}})
}

// expectServers takes one step toward creating the cluster with --bootstrap-expect.
func (mgr *Manager) expectServers(responses *queryResult, gossiped []Node) {
	if mgr.cfg.BootstrapExpect == 0 {
		return
	}
	survey := newSurvey(responses, gossiped)
	survey.Cluster = cmp.Or(mgr.tracker.view.Load().cluster, mgr.querier.contacts.anyCluster())
	survey.Backup = mgr.backupErr()
	hasQuorum, chosen := mgr.bootstrapper.Step(survey, mgr.cfg.BootstrapExpect)
	if chosen {
		mgr.startAsInitialMember()
	}
	if hasQuorum {
		mgr.wake() // poll again soon
	}
}

// checksBackup reports whether --bootstrap-expect depends on Config.CheckNoBackup.
func (mgr *Manager) checksBackup() bool {
	return mgr.cfg.CheckNoBackup != nil && mgr.cfg.BootstrapExpect > 0
}

// monitorBackup calls Config.CheckNoBackup until this server has an identity. It runs in the background, because a location that
// does not respond must not delay a join.
func (mgr *Manager) monitorBackup(ctx context.Context) {
	for !mgr.claimed.Load() {
		err := mgr.cfg.CheckNoBackup(ctx)
		if ctx.Err() != nil {
			return
		}
		mgr.backupCheck.Store(&err)
		mgr.wake()
		wait.Sleep(ctx, reconnectInterval)
	}
}

// backupErr returns the value for [formation.Survey.Backup].
func (mgr *Manager) backupErr() error {
	if !mgr.checksBackup() {
		return nil
	}
	if err := mgr.backupCheck.Load(); err != nil {
		return *err
	}
	return formation.ErrListing
}

// startAsInitialMember sends this server's identity to Wait, which starts the member. It returns false if the server is
// not in the accepted configuration. That configuration must already have been chosen.
func (mgr *Manager) startAsInitialMember() bool {
	id, ok := mgr.bootstrapper.Identity()
	if ok && mgr.claim() {
		mgr.logf("bootstrap: creating the cluster with %d servers", len(id.Voters))
		mgr.admitted <- id
	}
	return ok
}

// newSurvey converts the responses to a query, and the nodes known through gossip, to the input of package formation.
func newSurvey(responses *queryResult, gossiped []Node) *formation.Survey {
	survey := &formation.Survey{Down: responses.down, Unknown: responses.unknown}
	for _, addr := range slices.Sorted(maps.Keys(responses.found)) {
		responder := responses.found[addr]
		survey.Responded = append(survey.Responded, formation.Peer{
			Name:     responder.Name,
			Addr:     responder.PeerAddr,
			Cluster:  responder.Cluster,
			Expect:   responder.Expect,
			Member:   responder.Member,
			Idle:     responder.idle(),
			HasData:  responder.HasData,
			Acceptor: responder.Acceptor,

			RootPassword: responder.RootPassword,
		})
	}

	for _, n := range gossiped {
		if n.Status != Left && responses.found[n.PeerAddr] == nil {
			silent := formation.Peer{Name: n.Name, Addr: n.PeerAddr, Cluster: n.Cluster, Expect: n.Expect}
			survey.Silent = append(survey.Silent, silent)
		}
	}
	return survey
}
