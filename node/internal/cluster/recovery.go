package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"
	"holdfast/node/backup/replay"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// Errors returned by OpenRecovery, wrapped with advice for the operator.
var (
	// ErrNoData means that the directory contains no cluster data.
	ErrNoData = errors.New("no cluster data found")
	// ErrAlone means that the member needs no recovery, because it is the only voter.
	ErrAlone = errors.New("already a single-member cluster")
	// ErrMajority means that the cluster may still have a quorum.
	ErrMajority = errors.New("the cluster may still have a quorum")
)

// placeholderAddr is used for a recovered member whose peer address is unknown. It is replaced at the next start.
const placeholderAddr = "127.0.0.1:2380"

// Recovery creates a single-member cluster from the data directory of a stopped member, after the cluster has
// permanently lost its quorum.
type Recovery struct {
	// Member is the owner of the data directory. Others lists the members that the recovery removes.
	Member kernel.Member
	Others []kernel.Member
	// Left reports whether the server had left the cluster or was removed. If so, it is missing later writes, and
	// Member has a new ID.
	Left bool
	// Lineage is the lineage that the recovery ends, abbreviated as in a backup.
	Lineage string
	// Last and Term identify the last log entry. Committed is the last index known to be committed.
	Last, Committed kernel.LogIndex
	Term            uint64
	// Index and Keys are the store index and the number of keys after applying the whole log.
	Index tree.Index
	Keys  int
	// QuotaOverride is as in [kernel.Settings]. The recovery keeps it.
	QuotaOverride int64
	// Damage is set if the recovery is a salvage. The fields above then describe the data before the damage.
	Damage *Damage

	options recoveryOptions
	dir     string
	former  uint64 // previous member ID, if Left is set
	id      datadir.Identity
	self    members.Peer
	member  *replica.StoppedMember
	// alone reports whether the member needs no recovery; see recoveryOptions.acceptAlone.
	alone bool
	// separate reports whether recoveryOptions.peerURLs are all new to the member and its cluster. The recovered cluster then
	// cannot stop the original; see isRecoveredFrom.
	separate bool
	// target is the directory that the operator specified. It differs from dir if an unfinished join set the data
	// aside.
	target *datadir.Dir
}

// recoveryOptions selects the members that a recovery accepts.
type recoveryOptions struct {
	acceptAlone bool // the only voter, which needs no recovery
	force       bool // the only voter, if it has other members to remove
	salvage     bool // a damaged member
	// peerURLs holds the URLs with which a forced member will start, if the operator has set them explicitly.
	peerURLs []string
}

// OpenRecovery reads the data directory of a stopped member. It fails if a quorum is still reachable, because a
// recovery would then create a second cluster. Errors wrap the sentinel errors of this package and package wal, and add
// advice for the operator. Log repairs are reported to log.
func OpenRecovery(ctx context.Context, dir string, network transport.Network, log io.Writer) (*Recovery, error) {
	return openRecovery(ctx, dir, network, log, recoveryOptions{})
}

// openRecovery implements OpenRecovery.
func openRecovery(
	ctx context.Context, dir string, network transport.Network, log io.Writer, options recoveryOptions,
) (*Recovery, error) {
	if _, err := os.Stat(datadir.RaftPath(datadir.CompleteCopy(dir))); err != nil { // an interrupted move leaves no member/ in dir
		if errors.Is(err, fs.ErrNotExist) {
			err = ErrNoData
		}
		return nil, fmt.Errorf("%s: %w; set --data-dir to the data directory of an existing member", dir, err)
	}

	if datadir.HasEtcdData(dir) {
		return nil, fmt.Errorf("%s: %w: it contains etcd data; start a node on it to convert a restored snapshot, or see docs/guides/migration.md",
			dir, ErrNoData)
	}

	target := datadir.New(dir)
	if err := target.Lock(); err != nil {
		return nil, err
	}
	r := &Recovery{dir: datadir.CompleteCopy(dir), target: target, options: options}
	if err := r.open(ctx, network, log); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// open reads the member's identity and log, checks that a recovery is needed, and fills in the exported fields of r.
func (r *Recovery) open(ctx context.Context, network transport.Network, log io.Writer) error {
	if err := r.readIfDamaged(); err != nil {
		return err
	}
	if r.Damage == nil {
		if err := r.readIntact(log); err != nil {
			return err
		}
	}
	if err := r.findSelf(); err != nil {
		return err
	}
	previousURLs := r.id.PeerURLs
	r.summarizeState()
	knownURLs := slices.Concat(previousURLs, r.Member.PeerURLs, []string{peerURLOf(r.self.Addr)})
	r.separate = len(r.options.peerURLs) > 0 && !r.usesAny(knownURLs)
	if r.id.Recovering {
		return nil // an interrupted recovery must always be repeated
	}
	return r.checkNeeded(ctx, network)
}

// usesAny reports whether recoveryOptions.peerURLs has the address of any of the URLs.
func (r *Recovery) usesAny(urls []string) bool {
	return slices.ContainsFunc(urls, func(u string) bool { return hasAddr(r.options.peerURLs, string(members.PeerAddr(u))) })
}

// readIntact sets r.id and r.member, with the same repairs as a start.
func (r *Recovery) readIntact(log io.Writer) error {
	var hasLog bool
	var err error
	if r.id, hasLog, err = datadir.LoadIdentity(r.dir); err != nil {
		return err
	}
	if !hasLog {
		return r.errNoData()
	}
	if r.member, err = replica.OpenStopped(datadir.RaftPath(r.dir), log); err != nil {
		return withDamageAdvice(err, r.dir, r.id, adviceRecoverOther)
	}
	if !hasData(r.id, r.member.State) {
		return r.errNoData()
	}
	return nil
}

// hasData reports whether the state of the member id is that of a cluster that has been set up, or a restored snapshot.
func hasData(id datadir.Identity, state *kernel.State) bool {
	return state.ClusterVersion() != "" || id.Restored && len(state.Members()) > 0
}

// summarizeState fills in the exported fields that tell the operator what a recovery would keep and remove.
func (r *Recovery) summarizeState() {
	state := r.member.State
	r.Lineage = replay.LineageName(state.Lineage())
	r.Last = state.AppliedIndex()
	r.Committed = r.member.Committed
	r.Term = r.member.LastTerm
	r.Index = state.Index()
	r.Keys = state.View().Keys()
	r.QuotaOverride = state.Settings().QuotaOverride
	var known bool
	r.Member, known = state.Member(r.id.Member)
	if !known {
		r.Member = kernel.Member{ID: r.id.Member, PeerURLs: []string{peerURLOf(r.self.Addr)}}
		r.id.PeerURLs = nil // register the actual URLs at the next start
	} else if r.Damage != nil && !hasAddr(r.Member.PeerURLs, r.self.Addr) { // the member moved after the damage
		r.self.Addr = string(members.PeerAddr(members.MainURL(r.Member.PeerURLs))) // it moves again at the next start
		r.id.PeerURLs = r.Member.PeerURLs
	}

	for _, m := range state.Members() {
		if m.ID != r.id.Member {
			r.Others = append(r.Others, m)
		}
	}
	for _, s := range r.member.Servers { // the member table of a salvage may be older than its configuration
		if _, listed := state.Member(s.ID); !listed && s.ID != r.id.Member && s.ID != r.former {
			r.Others = append(r.Others, kernel.Member{ID: s.ID, PeerURLs: []string{peerURLOf(s.Addr)}})
		}
	}
	for _, id := range r.id.HadLog { // the entries that added these members may be lost, along with their addresses
		listed := slices.ContainsFunc(r.Others, func(m kernel.Member) bool { return m.ID == id })
		if r.Damage != nil && !listed && id != r.id.Member && id != r.former {
			r.Others = append(r.Others, kernel.Member{ID: id})
		}
	}
}

// findSelf determines the sole server of the recovered cluster. A server that has left gets a new ID.
func (r *Recovery) findSelf() error {
	isSelf := func(s members.Peer) bool { return s.ID == r.id.Member }
	// The log may end with the member's own removal, which it has not applied or recorded in member/id yet.
	left := r.id.Removed || r.member.State.MemberRemoved(r.id.Member)
	i := slices.IndexFunc(r.member.Servers, isSelf)
	if i >= 0 && !left {
		r.self = r.member.Servers[i]
		return nil
	}

	// In a salvage, the entry that added this member may be lost.
	if !left && !r.id.Recovering && r.Damage == nil {
		return fmt.Errorf("%s: member %016x is %w; recover a different member", r.dir, r.id.Member, ErrNotMember)
	}
	// Use the last address that the log has for this server, if there is one.
	r.self = members.Peer{Addr: placeholderAddr}
	for _, former := range append(r.member.Former, r.member.Servers...) {
		if isSelf(former) {
			r.self.Addr = former.Addr
		}
	}

	if left {
		r.Left = true
		r.former = r.id.Member
		r.id.Member = NewMemberID()
	}
	r.self.ID = r.id.Member
	return nil
}

func (r *Recovery) errNoData() error {
	if former, _ := datadir.FormerDirs(r.dir); len(former) > 0 { // after an error, the general advice applies
		return fmt.Errorf("%s: %w, but older data was set aside in %s; recover a different member, or specify such a directory with --data-dir",
			r.dir, ErrNoData, strings.Join(former, ", "))
	}
	return fmt.Errorf("%s: %w: this member never received data from its peers; recover a different member, or start a new cluster with empty data directories",
		r.dir, ErrNoData)
}

// checkNeeded returns an error if the cluster can elect a leader without a recovery, or if a running member makes a
// salvage unnecessary. A separate cluster may be created next to a quorum.
func (r *Recovery) checkNeeded(ctx context.Context, network transport.Network) error {
	voters := r.member.Voters
	isSelf := func(s members.Peer) bool { return s.ID == r.id.Member || s.ID == r.former }
	isOnlyVoter := len(voters) == 1 && isSelf(voters[0]) && !r.Left
	// A forced recovery also removes learners, as in etcd.
	forced := r.options.force && (len(r.Others) > 0 || r.dir != r.target.Path())
	// A copy of the only member needs its own lineage.
	copyOf, err := datadir.CopyOf(r.dir)
	if err != nil {
		return withDiskAdvice(err)
	}
	hasWork := forced || r.separate || copyOf != "" || r.Damage != nil || r.id.SupersededBy != nil
	if isOnlyVoter && !hasWork {
		if !r.options.acceptAlone {
			return fmt.Errorf("%s: %w; %s; %s, start it with: holdfast agent --data-dir %s", r.dir, ErrAlone, adviceForCopy, unlessCopy, render.ShellWord(r.dir))
		}
		r.alone = true
		return nil
	}

	others := slices.DeleteFunc(slices.Clone(r.member.Servers), isSelf)
	running, foreign, err := r.queryServers(ctx, network, others)
	if err != nil {
		return fmt.Errorf("%s: another member is running but cannot be queried: %w", r.dir, err)
	}
	if err := ctx.Err(); err != nil { // canceled queries do not show that the members are down
		return fmt.Errorf("%s: query the other members: %w", r.dir, err)
	}

	if len(foreign) > 0 {
		return fmt.Errorf("%s: %s %w, which was recovered, restored or re-created without this member; %s; %s, add this member to that cluster with an empty data directory, or stop that cluster first to recover from this directory",
			r.dir, strings.Join(foreign, ", "), ErrOtherCluster, adviceDrill, unlessCopy)
	}
	if r.Damage != nil && len(running) > 0 {
		return fmt.Errorf("%s: %w: other members are running (%s), and may have the writes that a salvage would lose; %s, replace this member or, if they have no quorum, recover one of them; see docs/guides/disaster.md",
			r.dir, ErrMajority, strings.Join(running, ", "), unlessCopy)
	}

	voterAddrs := members.Addrs(voters, 0)
	running = slices.DeleteFunc(running, func(addr string) bool { return !slices.Contains(voterAddrs, addr) })
	if len(running) == 0 {
		return nil
	}
	if r.Left { // voters may have been added since this server left
		return fmt.Errorf("%s: %w: this server has left the cluster, but other members are running (%s); %s; %s, start this server and rejoin the cluster, or stop those members before recovering",
			r.dir, ErrMajority, strings.Join(running, ", "), adviceDrill, unlessCopy)
	}
	votes := len(running)
	if slices.ContainsFunc(voters, isSelf) {
		votes++
	}
	if votes > len(voters)/2 && !r.separate {
		advice := "start this member normally"
		if r.options.force {
			advice = "remove the flag"
		}
		return fmt.Errorf("%s: %w: the running members (%s) and this member account for %d of %d voters; %s; %s, %s, or stop the other members before recovering",
			r.dir, ErrMajority, strings.Join(running, ", "), votes, len(voters), adviceForCopy, unlessCopy, advice)
	}
	return nil
}

// queryServers queries servers and returns two lists of addresses: running members of this cluster, and foreign
// members, which belong to a successor of this cluster. It clears r.separate if the cluster has registered this member at its
// new address, as a member update does while the member is down.
func (r *Recovery) queryServers(
	ctx context.Context, network transport.Network, servers []members.Peer,
) (running, foreign []string, err error) {
	infos := make([]replica.ClusterInfo, len(servers))
	failures := make([]error, len(servers))
	query := func(ctx context.Context, addr string) (reply, error) {
		return queryPeer(ctx, network, addr, "" /* from */), nil
	}
	for result := range peer.Gather(ctx, members.Addrs(servers, 0), query) {
		server := result.Value
		infos[result.Index] = server.ClusterInfo
		// Any other error means that the server is down, which is expected during a recovery.
		if transport.IsSettingsError(server.err) {
			failures[result.Index] = server.err
		}
		if r.options.force && server.starting && server.ClusterID == r.id.Cluster && server.Lineage == r.id.Lineage {
			failures[result.Index] = fmt.Errorf("%s is starting, and may have the flag too; set it on only one member, and try again; %s, stop the others first",
				server.addr, unlessCopy)
		}
	}

	for i, server := range servers {
		info := infos[i]
		listsSelf := slices.ContainsFunc(info.Members, func(m kernel.Member) bool { return hasAddr(m.PeerURLs, r.self.Addr) })
		switch {
		case info.ClusterID != r.id.Cluster:
			if listsSelf && info.Freshness == replica.UpToDate { // otherwise, the address was merely reused
				foreign = append(foreign, server.Addr)
			}
		case info.Lineage == r.id.Lineage:
			running = append(running, server.Addr)
			if slices.ContainsFunc(info.Members, func(m kernel.Member) bool { return m.ID == r.id.Member && r.usesAny(m.PeerURLs) }) {
				r.separate = false
			}
		case info.Lineage != kernel.Lineage{}:
			foreign = append(foreign, server.Addr)
		}
	}
	return running, foreign, errors.Join(failures...)
}

// Run creates the single-member cluster, treating all log entries as committed. If Run is interrupted, the member
// cannot start until the recovery is repeated.
func (r *Recovery) Run() error {
	r.id.Standalone = false // the operator has chosen this data, so it no longer yields to another cluster
	if r.alone {
		return datadir.SaveIdentity(r.dir, r.id)
	}

	// Set Recovering so that the member cannot start while member/id and the log have different lineages.
	r.id.Lineage = formation.NewLineage()
	r.id.HadLog = nil
	r.id.Voters = nil
	r.id.LogCreated = true
	r.id.Recovering = true
	r.id.Removed = false
	r.id.Learner = false
	r.id.SupersededBy = nil
	if err := datadir.SaveIdentity(r.dir, r.id); err != nil {
		return err
	}

	if err := r.keepOnlySelf(); err != nil {
		return fmt.Errorf("write snapshot: %w; check that the disk is writable and has free space", err)
	}
	if err := datadir.RemoveCopyMarker(r.dir); err != nil {
		return withDiskAdvice(err)
	}

	// Data that was set aside returns before the recovery counts as complete, so that a repetition finishes the move.
	if r.dir != r.target.Path() {
		if err := datadir.MoveBack(r.dir, r.target.Path()); err != nil {
			return err
		}
	}
	if err := r.target.RecordMember(); err != nil { // the next start would otherwise discard the member if raft/ was removed
		return err
	}
	r.id.Recovering = false
	r.id.Salvage = ""
	r.id.JoinAddr = ""
	return datadir.SaveIdentity(r.target.Path(), r.id)
}

// keepOnlySelf writes the snapshot with which the new cluster starts.
func (r *Recovery) keepOnlySelf() error {
	r.member.FormerID = r.former
	if r.Damage != nil {
		return r.Damage.member.Salvage(datadir.SalvagePath(r.dir, r.id.Salvage), r.self, r.Member, r.id.Lineage)
	}
	return r.member.KeepOnly(r.self, r.Member, r.id.Lineage)
}

// Close unlocks the data directory.
func (r *Recovery) Close() error { return errors.Join(r.closeMember(), r.target.Close()) }

// closeMember closes the member's log, if it is open.
func (r *Recovery) closeMember() error {
	if r.member == nil || r.Damage != nil {
		return nil
	}
	return r.member.Close()
}

// Access returns the users and roles in the recovered state.
func (r *Recovery) Access() *access.Access { return r.member.State.Access() }
