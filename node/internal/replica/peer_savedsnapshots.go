package replica

import (
	"context"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup/replay"
	"holdfast/node/health"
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
}

// ListingQuery specifies the contents of a [Listing].
type ListingQuery struct {
	// WithLog requests the lineages instead of the snapshots. That requires listing the log files, which can take many seconds.
	WithLog bool
	// Target is the argument for [ListedLineage.Nearest].
	Target replay.Target
}

// Listing describes a member's location for scheduled snapshots. It is zero if the member has none.
type Listing struct {
	// Location is an absolute path or, if InBucket is set, a URL.
	Location  string
	InBucket  bool
	Snapshots []SavedSnapshot
	Lineages  []ListedLineage
	// Keys is the result of [replay.Keys.IDs] for the member's key file. It is empty if that cannot be read.
	Keys []string `json:",omitempty"`
	// WrongKeys is set if the member has found that its keys, or the lack of them, do not match the backup.
	WrongKeys bool `json:",omitempty"`
}

// ListedLineage describes the files of one lineage in a [Listing].
type ListedLineage struct {
	health.Backup
	Nearest replay.Nearest
}

// MemberListing is the result of [Config.ListLocation] on one member.
type MemberListing struct {
	Listing
	Member uint64
	Err    error
}

var savedSnapshotsMethod = peer.Method[ListingQuery, Listing]{Service: members.Service, Name: "saved-snapshots"}

func (r *Replica) serveSavedSnapshots(ctx context.Context, _ peer.Caller, q ListingQuery) (Listing, error) {
	if r.cfg.ListLocation == nil {
		return Listing{}, nil
	}
	return r.cfg.ListLocation(ctx, q)
}

// ListLocations queries the selected members concurrently. This member's result comes first. It needs no leader.
func (r *Replica) ListLocations(ctx context.Context, q ListingQuery, selected func(id uint64) bool) (results []*MemberListing) {
	var wg sync.WaitGroup
	if selected(r.cfg.ID) {
		result := &MemberListing{Member: r.cfg.ID}
		results = append(results, result)
		wg.Go(func() { result.Listing, result.Err = r.serveSavedSnapshots(ctx, peer.Caller{}, q) })
	}
	callCtx, cancel := context.WithTimeout(ctx, r.rpcTimeout())
	defer cancel()
	for _, server := range r.Servers() {
		if server.ID != r.cfg.ID && selected(server.ID) {
			result := &MemberListing{Member: server.ID}
			results = append(results, result)
			wg.Go(func() { result.Listing, result.Err = savedSnapshotsMethod.Call(callCtx, r.cfg.peers(), server.Addr, q) })
		}
	}
	wg.Wait()
	return results
}
