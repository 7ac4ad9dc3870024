package replica

import (
	"context"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport/peer"
)

// SavedSnapshot is a snapshot in the location for scheduled snapshots.
type SavedSnapshot struct {
	// File is an absolute path or, if InBucket is set, a URL.
	File     string
	InBucket bool
	// Lineage is the abbreviated lineage of the cluster that saved the snapshot.
	Lineage string
	// Time is when the state was copied. Index and Revision are its log index and its v3 revision.
	Time     time.Time
	Index    kernel.LogIndex
	Revision int64
	Bytes    int64
	// BeforeRestore marks a copy of the data that a restore was about to replace.
	BeforeRestore bool
}

// SnapshotFilter selects the snapshots up to a time and a v3 revision. A zero field sets no limit.
type SnapshotFilter struct {
	MaxTime     time.Time
	MaxRevision int64
	// Lineages holds the accepted values of [SavedSnapshot.Lineage].
	Lineages []string
	// WithBeforeRestore also selects the snapshots that were saved before a restore. Otherwise they are left out, so that
	// no advice offers the data that an operator chose to replace.
	WithBeforeRestore bool
}

// Matches reports whether the filter selects a snapshot.
func (f SnapshotFilter) Matches(s SavedSnapshot) bool {
	if s.BeforeRestore && !f.WithBeforeRestore {
		return false
	}
	if len(f.Lineages) > 0 && !slices.Contains(f.Lineages, s.Lineage) {
		return false
	}
	if f.MaxRevision != 0 && s.Revision > f.MaxRevision {
		return false
	}
	return f.MaxTime.IsZero() || !s.Time.After(f.MaxTime)
}

// MemberSnapshots is the result of [Config.SavedSnapshots] on one member.
type MemberSnapshots struct {
	Member    uint64
	Snapshots []SavedSnapshot
	Err       error
}

var savedSnapshotsMethod = peer.Method[SnapshotFilter, []SavedSnapshot]{Service: members.Service, Name: "saved-snapshots"}

func (r *Replica) serveSavedSnapshots(ctx context.Context, _ peer.Caller, f SnapshotFilter) ([]SavedSnapshot, error) {
	if r.cfg.SavedSnapshots == nil {
		return nil, nil
	}
	return r.cfg.SavedSnapshots(ctx, f)
}

// PeerSnapshots queries the other members for their saved snapshots, until ctx is done. It needs no leader.
func (r *Replica) PeerSnapshots(ctx context.Context, f SnapshotFilter) (results []MemberSnapshots) {
	var addrs []string
	for _, server := range r.Servers() {
		if server.ID != r.cfg.ID {
			results = append(results, MemberSnapshots{Member: server.ID})
			addrs = append(addrs, server.Addr)
		}
	}
	for reply := range savedSnapshotsMethod.CallAll(ctx, r.cfg.peers(), addrs, f) {
		results[reply.Index].Snapshots = reply.Value
		results[reply.Index].Err = reply.Err
	}
	return results
}
