package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/wait"
)

const (
	// retryPause is the delay before retrying an initialization step or a peer query.
	retryPause = 20 * time.Millisecond
	// featureLevelInterval is how often the leader checks whether all members have been upgraded.
	featureLevelInterval = 2 * time.Second
)

// initializer publishes a member's attributes and, on the first leader, sets up the cluster.
type initializer struct {
	cfg      *Config
	id       uint64
	identity *datadir.IdentityFile
	replica  *replica.Replica
	// settingsCommand is [Member.settingsCommand].
	settingsCommand func() kernel.Command
	// peerURLsRejected is set if the cluster did not accept this member's peer URLs. They are tried again at the next
	// start.
	peerURLsRejected bool
	// loadPause is the last pause after a failure to load the initial data.
	loadPause time.Duration
}

// setUp runs in the background after a member starts. It proposes the commands that the log must
// contain before the cluster serves clients, in this order:
//
//  1. The leader raises the feature level to 1, which assigns the lineage, and adds the members
//     of the initial configuration. A restored cluster has its members already.
//  2. Every member publishes its own labels, settings, peer URLs, name and client URLs.
//  3. The leader raises the feature level further, if all members respond and support that.
//  4. The leader loads any initial data, creates the configured users, and enables authentication; see first_leader.go.
//  5. The leader sets the cluster version.
//
// In a new single-member cluster, three of these commands increment the store index, so the
// first client write gets index 4, as in etcd.
//
// After an upgrade, setUp keeps running until the cluster reaches this build's feature level.
func (in *initializer) setUp(ctx context.Context) {
	loggedRename := false
	checkAuth := sync.OnceFunc(in.warnIfOpen)
	for ctx.Err() == nil {
		next := in.nextCommand(ctx)
		if next == nil {
			if !in.isSetUp() || !in.recordPublished() || !in.removeCopyMarker() {
				wait.Sleep(ctx, retryPause)
				continue
			}
			checkAuth()
			if in.replica.FeatureLevel() >= kernel.BuildFeatureLevel {
				return
			}
			wait.Sleep(ctx, featureLevelInterval)
			continue
		}

		_, publishesName := next.(*kernel.PublishMember)
		if publishesName && !loggedRename {
			loggedRename = true
			in.logRename()
		}
		err := in.propose(ctx, next)
		if err != nil && ctx.Err() == nil {
			wait.Sleep(ctx, retryPause)
		}
	}
}

// propose proposes one of the commands of setUp, and records its effect. A rejection because a member already exists is
// not an error: either an earlier attempt has added the member, or another member has this member's peer URL, which a
// retry would not change.
func (in *initializer) propose(ctx context.Context, command kernel.Command) error {
	result, err := in.replica.Propose(ctx, replica.Internal(), command)
	if failedCheck, ok := errors.AsType[*kernel.Error](err); ok {
		result.Err = failedCheck
	} else if err != nil {
		return err
	}
	if result.Err == nil {
		return nil
	}

	if result.Err.Code != kernel.CodeMemberExists {
		in.cfg.Log.Warnf("initialize cluster: %v", result.Err)
		return result.Err
	}
	if _, isUpdate := command.(*kernel.UpdateMember); isUpdate {
		in.cfg.Log.Warnf("peer URL: cannot register this member's URLs, because another member has the URL %s; correct --initial-advertise-peer-urls",
			result.Err.Cause)
		in.peerURLsRejected = true
	}
	return nil
}

// nextCommand returns the next command that this member should propose, or nil if there is none
// now.
func (in *initializer) nextCommand(ctx context.Context) kernel.Command {
	if !in.replica.Replayed() {
		return nil // the state may be from before the cluster was set up
	}
	level := in.replica.FeatureLevel() // read first, so that the table is at least as new
	table, version, _ := in.replica.Cluster()
	isLeader := in.replica.Status().LeaderID == in.id
	creating := version == "" // setting the version is the last step in creating a cluster
	if isLeader {
		if command := in.membersCommand(level, table, creating); command != nil {
			return command
		}
	}

	// A restored member is in the table from the start. If it published before it had the lineage, the leader would
	// conclude that it had lost its log.
	if level == 0 {
		return nil
	}
	ownIndex := slices.IndexFunc(table, func(k kernel.Member) bool { return k.ID == in.id })
	// A member is added to the table before it is added to the configuration, which hasNewPeerURLs needs.
	configured := slices.ContainsFunc(in.replica.Servers(), func(s members.Peer) bool { return s.ID == in.id })
	if ownIndex < 0 || !configured || !in.finishJoin() {
		return nil
	}

	if command := in.labelCommand(); command != nil { // publish labels before the client URLs, which allow promotion
		return command
	}
	if command := in.settingsCommand(); command != nil {
		return command
	}

	if in.hasNewPeerURLs(&table[ownIndex]) {
		unpin := in.cfg.unpins(in.identity.Get().PeerURLs)
		return &kernel.UpdateMember{ID: in.id, PeerURLs: in.cfg.PeerURLs, Self: true, Unpin: unpin}
	}
	if !in.attributesPublished(&table[ownIndex]) {
		return &kernel.PublishMember{ID: in.id, Name: in.cfg.Name, ClientURLs: in.cfg.ClientURLs}
	}

	if !isLeader {
		return nil
	}
	// This comes late, because it waits for any member that does not respond.
	if level < kernel.BuildFeatureLevel {
		if supported := in.replica.SupportedFeatureLevel(ctx); supported > level {
			return in.raiseCommand(supported)
		}
	}
	if !creating {
		return nil
	}
	return in.creationCommand(ctx)
}

// warnIfOpen logs a warning if the cluster does not require authentication, despite this member's settings.
func (in *initializer) warnIfOpen() {
	if in.cfg.ExpectsAuth() && !in.replica.Access().Enabled {
		in.cfg.Log.Warnf("%s", in.cfg.OpenWarning())
	}
}

// membersCommand returns the leader's next command to assign the lineage or add an initial member, or nil if there is none.
func (in *initializer) membersCommand(level int, table []kernel.Member, creating bool) kernel.Command {
	if level == 0 { // every build supports level 1, so a new cluster gets its lineage without waiting for any member
		return in.raiseCommand(1)
	}
	if !creating {
		return nil // from now on, raft's configuration follows the member table
	}
	for _, server := range in.replica.Servers() {
		if !slices.ContainsFunc(table, func(k kernel.Member) bool { return k.ID == server.ID }) {
			member := kernel.Member{ID: server.ID, UID: in.identity.Get().UID, PeerURLs: in.peerURLs(server)}
			return &kernel.AddMember{Member: member}
		}
	}
	return nil
}

// attributesPublished reports whether the member table has this member's current name and client URLs.
func (in *initializer) attributesPublished(own *kernel.Member) bool {
	return own.Name == in.cfg.Name && slices.Equal(own.ClientURLs, in.cfg.ClientURLs)
}

// hasNewPeerURLs reports whether this member's flags have changed its peer URLs without changing its address, for
// example to https. A new address needs more checks; see [Member.announceMove].
func (in *initializer) hasNewPeerURLs(own *kernel.Member) bool {
	urls := in.cfg.PeerURLs
	previous := in.identity.Get().PeerURLs
	yieldsToUpdate := own.Pinned && !in.cfg.unpins(previous)
	if in.peerURLsRejected || yieldsToUpdate {
		return false
	}
	unchanged := slices.Equal(urls, own.PeerURLs) || slices.Equal(urls, previous)
	if unchanged {
		return false
	}
	servers := in.replica.Servers()
	ownIndex := slices.IndexFunc(servers, func(s members.Peer) bool { return s.ID == in.id })
	if ownIndex < 0 {
		return false
	}
	addr := servers[ownIndex].Addr
	return hasAddr(urls, addr) && hasAddr(own.PeerURLs, addr)
}

func (in *initializer) raiseCommand(level int) kernel.Command {
	return &kernel.RaiseFeatureLevel{Level: level, Lineage: formation.NewLineage(), SavedAt: in.identity.Get().SavedAt}
}

// isSetUp reports whether the cluster is set up and has this member's name, URLs and settings.
func (in *initializer) isSetUp() bool {
	// While the member replays its log or catches up, an earlier state may happen to match its flags.
	if !in.replica.Synced() {
		return false
	}
	table, version, _ := in.replica.Cluster()
	ownIndex := slices.IndexFunc(table, func(k kernel.Member) bool { return k.ID == in.id })
	if version == "" || ownIndex < 0 {
		return false
	}
	own := &table[ownIndex]
	if !in.attributesPublished(own) || in.hasNewPeerURLs(own) {
		return false
	}
	return in.labelCommand() == nil && in.settingsCommand() == nil
}

// peerURLs returns the peer URLs of an initial voter.
func (in *initializer) peerURLs(voter members.Peer) []string {
	for _, initial := range in.cfg.Initial {
		if formation.StaticMemberID(initial.peerURL(), in.cfg.Token) == voter.ID {
			return initial.PeerURLs
		}
	}
	return []string{in.cfg.defaultPeerURL(voter.Addr)}
}

// labelCommand returns a command that sets the next unpublished label, or nil.
func (in *initializer) labelCommand() kernel.Command {
	labels := in.identity.Get().Labels
	if len(labels) == 0 {
		return nil
	}
	state := in.replica.Applied()
	for _, label := range labels {
		// Member 0 stands for the cluster. All other labels apply to this member.
		if label.Member != 0 {
			label.Member = in.id
		}
		if state.Label(label.Member, label.Name) != label.Value {
			return &kernel.SetLabel{Member: label.Member, Name: label.Name, Value: label.Value}
		}
	}
	return nil
}

// recordPublished records the published peer URLs in member/id, and removes the published labels and UID from it. It
// reports whether it succeeded.
func (in *initializer) recordPublished() bool {
	id := in.identity.Get()
	savesURLs := !id.Moving && in.shouldSavePeerURLs() && !slices.Equal(id.PeerURLs, in.cfg.PeerURLs)
	nothingToRemove := len(id.Labels) == 0 && id.UID == 0
	if nothingToRemove && !savesURLs {
		return true
	}
	err := in.identity.Update(func(id *datadir.Identity) {
		id.Labels = nil
		id.UID = 0
		if savesURLs {
			id.PeerURLs = in.cfg.PeerURLs
		}
	})
	if err != nil {
		in.cfg.Log.Warnf("%v; retrying", err)
		return false
	}
	return true
}

// removeCopyMarker lets a former copy move again, once the cluster has accepted it at its original's address. It reports
// whether it succeeded.
func (in *initializer) removeCopyMarker() bool {
	if in.cfg.hasNewAddress(in.identity.Get()) {
		return true
	}
	err := datadir.RemoveCopyMarker(in.cfg.DataDir)
	if err != nil {
		in.cfg.Log.Warnf("%v; retrying", err)
	}
	return err == nil
}

// shouldSavePeerURLs reports whether later starts should be compared with this start's peer URLs. They should not if
// the URLs stand for a missing flag and were ignored, because restoring the flag would then look like a change.
func (in *initializer) shouldSavePeerURLs() bool {
	table, _, _ := in.replica.Cluster()
	ignored := slices.ContainsFunc(table, func(k kernel.Member) bool {
		becomesLoopback := members.BecomesLoopback(in.cfg.peerURL(), members.MainURL(k.PeerURLs))
		return k.ID == in.id && (becomesLoopback || k.Pinned && in.cfg.DefaultPeerURLs)
	})
	return !ignored && !in.peerURLsRejected
}

// finishJoin deletes old copies of this cluster's data once this member has received a new copy, and reports whether
// the join is complete. The applied state and the configuration must already include this member, so that the new copy
// is usable for recovery.
func (in *initializer) finishJoin() bool {
	id := in.identity.Get()
	if id.JoinAddr == "" {
		return true
	}
	if err := datadir.RemoveFormerDirs(in.cfg.DataDir, id.Lineage); err != nil {
		in.cfg.Log.Warnf("data directory: cannot delete the old copy of the data: %v; delete it manually", err)
	}
	if err := in.identity.Update(func(id *datadir.Identity) { id.JoinAddr = "" }); err != nil {
		in.cfg.Log.Warnf("%v; retrying", err)
		return false
	}
	return true
}

// logRename logs a pending name change, and warns if another member has the same name.
func (in *initializer) logRename() {
	table, _, _ := in.replica.Cluster()
	for _, member := range table {
		switch {
		case member.ID == in.id && member.Name != "" && member.Name != in.cfg.Name:
			in.cfg.Log.Infof("name: renaming this member from %q to %q, as set by --name", member.Name, in.cfg.Name)
		case member.ID != in.id && member.Name == in.cfg.Name:
			in.cfg.Log.Warnf("name: member %016x is also named %q; set a unique --name on each member", member.ID, member.Name)
		}
	}
}
