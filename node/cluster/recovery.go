package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/node/replica"
	"holdfast/transport"
	"holdfast/transport/peer"
	"holdfast/wal"
)

// Errors of OpenRecovery. They are wrapped in errors that say what to do.
var (
	// ErrNoData says that the directory contains nothing of a cluster.
	ErrNoData = errors.New("no cluster data found")
	// ErrAlone says that the member needs no recovery, because it is the only voter.
	ErrAlone = errors.New("already a single-member cluster")
	// ErrMajority says that a majority still exists, or may exist.
	ErrMajority = errors.New("the cluster may still have a quorum")
)

// placeholderAddr is the peer address of a recovered member whose address is unknown. Its next start corrects it.
const placeholderAddr = members.PlaceholderAddr

// Recovery makes a cluster of one from the data directory of a stopped member. It is for a cluster whose
// majority is lost for good.
type Recovery struct {
	// Member is the member whose directory it is. Others are the members that will be left behind.
	Member kernel.Member
	Others []kernel.Member
	// Left says that the server had left the cluster, or was removed. Then it lacks what was written later, and Member has a
	// new id.
	Left bool
	// Last is the last entry of the log, and Term its term. Committed is the last one that this member
	// knew to be committed.
	Last, Committed kernel.LogIndex
	Term            uint64
	// Index and Keys are the store index and the number of keys, with all entries of the log.
	Index kernel.StoreIndex
	Keys  int

	dir    string
	former uint64 // the id under which a server that has left was a member
	lock   io.Closer
	id     memberIdentity
	self   replica.Server
	member *replica.StoppedMember
	// alone says that it is a cluster of one already. Before it is open, it allows that.
	alone bool
	// target is the directory that the operator specified. It differs from dir if the data was set aside for a join that did not finish.
	target string
}

// OpenRecovery reads the data directory of a stopped member. It asks the other members whether they are
// lost: with a majority, a recovery would make a second cluster beside the first. Errors wrap those of this
// package and of package wal and say what to do. Lines about repairs of the log go to log.
func OpenRecovery(ctx context.Context, dir string, network transport.Network, log io.Writer) (*Recovery, error) {
	return openRecovery(ctx, dir, network, log, false)
}

// openRecovery is OpenRecovery. With alone it also opens the data of a cluster of one, which needs no recovery.
func openRecovery(ctx context.Context, dir string, network transport.Network, log io.Writer, alone bool) (*Recovery, error) {
	if _, err := os.Stat(filepath.Join(dir, raftDir)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = ErrNoData
		}
		return nil, fmt.Errorf("%s: %w; set --data-dir to the data directory of an existing member", dir, err)
	}
	locked, err := lockData(dir)
	if err != nil {
		return nil, err
	}
	r := &Recovery{dir: completeCopy(dir), target: dir, lock: locked, alone: alone}
	if err := r.open(ctx, network, log); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *Recovery) open(ctx context.Context, network transport.Network, log io.Writer) error {
	var restart bool
	var err error
	if r.id, restart, err = loadIdentity(r.dir); err != nil {
		return err
	}
	if !restart {
		return r.errNoData()
	}
	if r.member, err = replica.OpenStopped(filepath.Join(r.dir, raftDir), log); err != nil {
		return r.adviseDamage(err)
	}
	state := r.member.State
	if state.ClusterVersion() == "" {
		return r.errNoData()
	}
	if err := r.findSelf(); err != nil {
		return err
	}
	if r.id.Recovering {
		r.alone = false
	} else if err := r.checkNeeded(ctx, network); err != nil {
		return err
	}
	r.Last, r.Committed, r.Term = state.AppliedIndex(), r.member.Committed, r.member.LastTerm
	r.Index, r.Keys = state.Index(), state.View().Keys()
	known := false
	if r.Member, known = state.Member(r.id.Member); !known {
		r.Member = kernel.Member{ID: r.id.Member, PeerURLs: []string{peerURLOf(r.self.Addr)}}
	}
	for _, m := range state.Members() {
		if m.ID != r.id.Member {
			r.Others = append(r.Others, m)
		}
	}
	return nil
}

// findSelf sets the server that the cluster will consist of. A server that has left cannot come back under its old id.
func (r *Recovery) findSelf() error {
	isSelf := func(s replica.Server) bool { return s.ID == r.id.Member }
	// The log may end with the member's own removal, which it has not applied or recorded in raft/id yet.
	left := r.id.Removed || r.member.State.MemberRemoved(r.id.Member)
	if i := slices.IndexFunc(r.member.Servers, isSelf); i >= 0 && !left {
		r.self = r.member.Servers[i]
		return nil
	}
	if !left && !r.id.Recovering {
		return fmt.Errorf("%s: member %016x is %w; recover a different member", r.dir, r.id.Member, ErrNotMember)
	}
	r.self = replica.Server{Addr: placeholderAddr}
	for _, former := range append(r.member.Former, r.member.Servers...) {
		if isSelf(former) {
			r.self.Addr = former.Addr
		}
	}
	if left {
		r.Left, r.former, r.id.Member = true, r.id.Member, NewMemberID()
	}
	r.self.ID = r.id.Member
	return nil
}

func (r *Recovery) errNoData() error {
	return fmt.Errorf("%s: %w: this member never received data from its peers; recover a different member, or start a new cluster with empty data directories", r.dir, ErrNoData)
}

// adviseDamage replaces the advice in errors about damaged files: there is no cluster that could give this
// member its data again.
func (r *Recovery) adviseDamage(err error) error {
	var fault *wal.CorruptionError
	if errors.As(err, &fault) {
		err = fmt.Errorf("%w: %s: offset %d: %s", wal.ErrCorrupt, fault.File, fault.Offset, fault.Cause)
	} else if !errors.Is(err, wal.ErrEntriesLost) {
		return adviseDisk(err)
	}
	return fmt.Errorf("%w; recover a different member if possible, or restore this directory from a copy; see docs/disaster.md", err)
}

// checkNeeded returns an error if the member can have a leader without a recovery.
func (r *Recovery) checkNeeded(ctx context.Context, network transport.Network) error {
	voters := r.member.Voters
	isSelf := func(s replica.Server) bool { return s.ID == r.id.Member || s.ID == r.former }
	if single := len(voters) == 1 && isSelf(voters[0]) && !r.Left; single && r.alone {
		return nil
	} else if r.alone = false; single {
		return fmt.Errorf("%s: %w; start it with: holdfast agent --data-dir %s", r.dir, ErrAlone, r.dir)
	}
	running, foreign, err := r.queryServers(ctx, network, slices.DeleteFunc(slices.Clone(voters), isSelf))
	if err != nil {
		return fmt.Errorf("%s: another member is running but cannot be queried: %w", r.dir, err)
	}
	if len(foreign) > 0 {
		return fmt.Errorf("%s: %s %w with the same ID, which was recovered or re-created without this member; add this member to that cluster with an empty data directory, or stop that cluster first to recover from this directory",
			r.dir, strings.Join(foreign, ", "), ErrOtherCluster)
	}
	votes := len(running)
	if slices.ContainsFunc(voters, isSelf) && !r.Left {
		votes++
	}
	if r.Left && len(running) > 0 { // there may be voters by now that this server has never known
		return fmt.Errorf("%s: %w: this server has left the cluster, but other members are running (%s); start this server and rejoin the cluster, or stop those members before recovering",
			r.dir, ErrMajority, strings.Join(running, ", "))
	}
	if votes > len(voters)/2 {
		return fmt.Errorf("%s: %w: the running members (%s) and this member account for %d of %d voters; start this member normally, or stop the other members before recovering",
			r.dir, ErrMajority, strings.Join(running, ", "), votes, len(voters))
	}
	return nil
}

// queryServers returns the addresses of those servers that answer as members of this cluster, and of those that
// belong to another one with the same id.
func (r *Recovery) queryServers(ctx context.Context, network transport.Network, servers []replica.Server) (running, foreign []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	infos, failures := make([]replica.ClusterInfo, len(servers)), make([]error, len(servers))
	query := func(ctx context.Context, addr string) (replica.ClusterInfo, error) {
		return replica.QueryClusterInfo(ctx, network, addr)
	}
	for reply := range peer.Gather(ctx, members.Addrs(servers, 0), query) {
		// After any other error the server counts as lost, which is the reason for a recovery.
		if infos[reply.Index] = reply.Value; transport.IsSettingsError(reply.Err) {
			failures[reply.Index] = reply.Err
		}
	}
	for i, s := range servers {
		switch a := infos[i]; {
		case a.ClusterID != r.id.Cluster:
		case a.Lineage == r.id.Lineage:
			running = append(running, s.Addr)
		case a.Lineage != kernel.Lineage{}:
			foreign = append(foreign, s.Addr)
		}
	}
	return running, foreign, errors.Join(failures...)
}

// Run makes the cluster of one. All entries of the log count as committed from then on. If Run is interrupted,
// the member does not start, and another Recovery completes the work.
func (r *Recovery) Run() error {
	// A member with the new lineage in raft/id and the old one in its log must not start.
	r.id.Lineage, r.id.HadLog, r.id.Recovering, r.id.Removed = newLineage(), nil, true, false
	if err := saveIdentity(r.dir, r.id); err != nil {
		return err
	}
	if err := r.member.KeepOnly(r.self, r.Member, r.id.Lineage); err != nil {
		return fmt.Errorf("write snapshot: %w; check that the disk is writable and has free space", err)
	}
	r.id.Recovering, r.id.JoinAddr = false, ""
	if err := saveIdentity(r.dir, r.id); err != nil || r.dir == r.target {
		return err
	}
	return moveBack(r.dir, r.target)
}

// Close frees the data directory.
func (r *Recovery) Close() error {
	var err error
	if r.member != nil {
		err = r.member.Close()
	}
	return errors.Join(err, r.lock.Close())
}

// Access returns who may do what in the cluster of the member.
func (r *Recovery) Access() *kernel.Access { return r.member.State.Access() }
