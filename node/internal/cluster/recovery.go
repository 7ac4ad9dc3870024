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

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
	"holdfast/wal"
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
const placeholderAddr = members.PlaceholderAddr

// Recovery creates a single-member cluster from the data directory of a stopped member, after the cluster has
// permanently lost its quorum.
type Recovery struct {
	// Member is the owner of the data directory. Others lists the members that the recovery removes.
	Member kernel.Member
	Others []kernel.Member
	// Left reports whether the server had left the cluster or was removed. If so, it is missing later writes, and
	// Member has a new ID.
	Left bool
	// Last and Term identify the last log entry. Committed is the last index known to be committed.
	Last, Committed kernel.LogIndex
	Term            uint64
	// Index and Keys are the store index and the number of keys after applying the whole log.
	Index tree.Index
	Keys  int

	dir    string
	former uint64 // previous member ID, if Left is set
	id     datadir.Identity
	self   members.Peer
	member *replica.StoppedMember
	// alone is set before open to accept a single-member cluster. Afterward it reports whether the cluster has a single
	// member.
	alone bool
	// target is the directory that the operator specified. It differs from dir if an unfinished join set the data
	// aside.
	target *datadir.Dir
}

// OpenRecovery reads the data directory of a stopped member. It fails if a quorum is still reachable, because a
// recovery would then create a second cluster. Errors wrap the sentinel errors of this package and package wal, and add
// advice for the operator. Log repairs are reported to log.
func OpenRecovery(ctx context.Context, dir string, network transport.Network, log io.Writer) (*Recovery, error) {
	const acceptAlone = false
	return openRecovery(ctx, dir, network, log, acceptAlone)
}

// openRecovery implements OpenRecovery. If acceptAlone is set, it also accepts a single-member cluster, which needs no
// recovery.
func openRecovery(
	ctx context.Context, dir string, network transport.Network, log io.Writer, acceptAlone bool,
) (*Recovery, error) {
	if _, err := os.Stat(datadir.RaftPath(dir)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = ErrNoData
		}
		return nil, fmt.Errorf("%s: %w; set --data-dir to the data directory of an existing member", dir, err)
	}

	target := datadir.New(dir)
	if err := target.Lock(); err != nil {
		return nil, err
	}
	r := &Recovery{dir: datadir.CompleteCopy(dir), target: target, alone: acceptAlone}
	if err := r.open(ctx, network, log); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// open reads the member's identity and log, checks that a recovery is needed, and fills in the exported fields of r.
func (r *Recovery) open(ctx context.Context, network transport.Network, log io.Writer) error {
	var hasLog bool
	var err error
	if r.id, hasLog, err = datadir.LoadIdentity(r.dir); err != nil {
		return err
	}
	if !hasLog {
		return r.errNoData()
	}
	if r.member, err = replica.OpenStopped(datadir.RaftPath(r.dir), log); err != nil {
		return r.withCorruptionAdvice(err)
	}

	state := r.member.State
	if state.ClusterVersion() == "" && !r.id.Restored {
		return r.errNoData()
	}
	if err := r.findSelf(); err != nil {
		return err
	}

	if r.id.Recovering {
		r.alone = false // an interrupted recovery must always be repeated
	} else if err := r.checkNeeded(ctx, network); err != nil {
		return err
	}
	r.summarizeState()
	return nil
}

// summarizeState fills in the exported fields that tell the operator what a recovery would keep and remove.
func (r *Recovery) summarizeState() {
	state := r.member.State
	r.Last = state.AppliedIndex()
	r.Committed = r.member.Committed
	r.Term = r.member.LastTerm
	r.Index = state.Index()
	r.Keys = state.View().Keys()
	var known bool
	r.Member, known = state.Member(r.id.Member)
	if !known {
		r.Member = kernel.Member{ID: r.id.Member, PeerURLs: []string{peerURLOf(r.self.Addr)}}
		r.id.PeerURLs = nil // register the actual URLs at the next start
	}

	for _, m := range state.Members() {
		if m.ID != r.id.Member {
			r.Others = append(r.Others, m)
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

	if !left && !r.id.Recovering {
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
	return fmt.Errorf("%s: %w: this member never received data from its peers; recover a different member, or start a new cluster with empty data directories",
		r.dir, ErrNoData)
}

// withCorruptionAdvice replaces the advice in corruption errors, because there is no cluster left from which to
// resynchronize.
func (r *Recovery) withCorruptionAdvice(err error) error {
	var corrupt *wal.CorruptionError
	if errors.As(err, &corrupt) {
		err = fmt.Errorf("%w: %s: offset %d: %s", wal.ErrCorrupt, corrupt.File, corrupt.Offset, corrupt.Cause)
	} else if !errors.Is(err, wal.ErrEntriesLost) {
		return withDiskAdvice(err)
	}
	return fmt.Errorf(
		"%w; recover a different member if possible, or restore this directory from a copy; see docs/disaster.md",
		err)
}

// checkNeeded returns an error if the cluster can elect a leader without a recovery.
func (r *Recovery) checkNeeded(ctx context.Context, network transport.Network) error {
	voters := r.member.Voters
	isSelf := func(s members.Peer) bool { return s.ID == r.id.Member || s.ID == r.former }
	isOnlyVoter := len(voters) == 1 && isSelf(voters[0]) && !r.Left
	acceptAlone := r.alone
	r.alone = isOnlyVoter && acceptAlone
	if r.alone {
		return nil
	}

	if isOnlyVoter {
		return fmt.Errorf("%s: %w; start it with: holdfast agent --data-dir %s", r.dir, ErrAlone, r.dir)
	}
	otherVoters := slices.DeleteFunc(slices.Clone(voters), isSelf)
	running, foreign, err := r.queryServers(ctx, network, otherVoters)
	if err != nil {
		return fmt.Errorf("%s: another member is running but cannot be queried: %w", r.dir, err)
	}
	if err := ctx.Err(); err != nil { // canceled queries do not show that the members are down
		return fmt.Errorf("%s: query the other members: %w", r.dir, err)
	}

	if len(foreign) > 0 {
		return fmt.Errorf("%s: %s %w with the same ID, which was recovered or re-created without this member; add this member to that cluster with an empty data directory, or stop that cluster first to recover from this directory",
			r.dir, strings.Join(foreign, ", "), ErrOtherCluster)
	}
	votes := len(running)
	if slices.ContainsFunc(voters, isSelf) && !r.Left {
		votes++
	}

	if r.Left && len(running) > 0 { // voters may have been added since this server left
		return fmt.Errorf("%s: %w: this server has left the cluster, but other members are running (%s); start this server and rejoin the cluster, or stop those members before recovering",
			r.dir, ErrMajority, strings.Join(running, ", "))
	}
	if votes > len(voters)/2 {
		return fmt.Errorf("%s: %w: the running members (%s) and this member account for %d of %d voters; start this member normally, or stop the other members before recovering",
			r.dir, ErrMajority, strings.Join(running, ", "), votes, len(voters))
	}
	return nil
}

// queryServers queries servers and returns two lists of addresses: running members of this cluster, and foreign
// members, which have the same cluster ID but a different lineage.
func (r *Recovery) queryServers(
	ctx context.Context, network transport.Network, servers []members.Peer,
) (running, foreign []string, err error) {
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
	defer cancel()
	infos := make([]replica.ClusterInfo, len(servers))
	failures := make([]error, len(servers))
	query := func(ctx context.Context, addr string) (replica.ClusterInfo, error) {
		return replica.QueryClusterInfo(ctx, network, addr)
	}

	for reply := range peer.Gather(ctx, members.Addrs(servers, 0), query) {
		// Any other error means that the server is down, which is expected during a recovery.
		infos[reply.Index] = reply.Value
		if transport.IsSettingsError(reply.Err) {
			failures[reply.Index] = reply.Err
		}
	}

	for i, server := range servers {
		info := infos[i]
		if info.ClusterID != r.id.Cluster {
			continue
		}
		switch {
		case info.Lineage == r.id.Lineage:
			running = append(running, server.Addr)
		case info.Lineage != kernel.Lineage{}:
			foreign = append(foreign, server.Addr)
		}
	}
	return running, foreign, errors.Join(failures...)
}

// Run creates the single-member cluster, treating all log entries as committed. If Run is interrupted, the member
// cannot start until the recovery is repeated.
func (r *Recovery) Run() error {
	// Set Recovering so that the member cannot start while member/id and the log have different lineages.
	r.id.Lineage = formation.NewLineage()
	r.id.HadLog = nil
	r.id.Voters = nil
	r.id.LogCreated = true
	r.id.Recovering = true
	r.id.Removed = false
	r.id.Learner = false
	if err := datadir.SaveIdentity(r.dir, r.id); err != nil {
		return err
	}

	if err := r.member.KeepOnly(r.self, r.Member, r.id.Lineage); err != nil {
		return fmt.Errorf("write snapshot: %w; check that the disk is writable and has free space", err)
	}
	r.id.Recovering = false
	r.id.JoinAddr = ""
	if err := datadir.SaveIdentity(r.dir, r.id); err != nil {
		return err
	}

	if r.dir == r.target.Path() {
		return nil
	}
	// The data was recovered from a copy that an unfinished join had set aside.
	return datadir.MoveBack(r.dir, r.target.Path())
}

// Close unlocks the data directory.
func (r *Recovery) Close() error {
	var err error
	if r.member != nil {
		err = r.member.Close()
	}
	return errors.Join(err, r.target.Close())
}

// Access returns the users and roles in the recovered state.
func (r *Recovery) Access() *access.Access { return r.member.State.Access() }
