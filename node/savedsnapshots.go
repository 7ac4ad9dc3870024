package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/node/internal/replica"
	"holdfast/node/schedule"
	"holdfast/transport/latency"
)

// snapshotListTimeout bounds the wait for a member or a bucket, so that the other members' snapshots are still listed.
const snapshotListTimeout = 3 * time.Second

// ErrNoSchedule means that a member has no location for scheduled snapshots.
var ErrNoSchedule = errors.New("this member has no snapshot location")

// SnapshotFilter selects saved snapshots. The zero value selects all but those that were saved before a restore.
type SnapshotFilter = replica.SnapshotFilter

// SavedSnapshot is a snapshot in the location for scheduled snapshots.
type SavedSnapshot struct {
	replica.SavedSnapshot
	// Members holds the sorted names of the members that can read the file. It is never empty.
	Members []string
}

// SnapshotSchedule returns this node's schedule, whose Location is empty if scheduled snapshots are disabled.
func (n *Node) SnapshotSchedule() schedule.Config { return n.cfg.Schedule }

// localSnapshots returns the saved snapshots that this node can read.
func (n *Node) localSnapshots(ctx context.Context, f SnapshotFilter) ([]replica.SavedSnapshot, error) {
	m := n.Member()
	if m == nil {
		return nil, ErrNotReady
	}
	if m.schedule == nil {
		return nil, nil
	}
	return m.schedule.List(ctx, f)
}

// SavedSnapshots returns this cluster's snapshots, oldest first, and an error for each member that failed to list them.
// It queries every member for its newest [schedule.MaxListed] snapshots, because a directory need not be shared. It
// needs no leader, and checks no permissions.
func (m *Member) SavedSnapshots(ctx context.Context, f SnapshotFilter) (saved []SavedSnapshot, failures []error) {
	ctx, cancel := latency.WithTimeout(ctx, snapshotListTimeout)
	defer cancel()
	peers := make(chan []replica.MemberSnapshots, 1)
	go func() { peers <- m.replica.PeerSnapshots(ctx, f) }()
	local := replica.MemberSnapshots{Member: m.ID()}
	local.Snapshots, local.Err = m.node.localSnapshots(ctx, f)

	readers := map[string][]string{} // member names by file
	for _, result := range append(<-peers, local) {
		name := m.nameOf(result.Member)
		if result.Err != nil {
			failures = append(failures, fmt.Errorf("cannot list the snapshots of member %s: %w", name, result.Err))
		}
		for _, s := range result.Snapshots {
			if readers[s.File] == nil {
				saved = append(saved, SavedSnapshot{SavedSnapshot: s})
			}
			readers[s.File] = append(readers[s.File], name)
		}
	}
	for i := range saved {
		saved[i].Members = slices.Sorted(slices.Values(readers[saved[i].File]))
	}
	slices.SortFunc(saved, func(a, b SavedSnapshot) int { return a.Compare(b.SavedSnapshot) })
	return saved, failures
}

// SaveSnapshot saves a snapshot to this member's location for scheduled snapshots; see [schedule.Schedule.SaveNow]. It
// checks no permissions. The error may be ErrNoSchedule.
func (m *Member) SaveSnapshot(ctx context.Context, beforeRestore bool) (SavedSnapshot, error) {
	if m.schedule == nil {
		return SavedSnapshot{}, ErrNoSchedule
	}
	saved, err := m.schedule.SaveNow(ctx, beforeRestore)
	return SavedSnapshot{SavedSnapshot: saved, Members: []string{m.nameOf(m.ID())}}, err
}

// nameOf returns the name of a member, or else its ID in hexadecimal.
func (m *Member) nameOf(id uint64) string {
	for _, member := range m.Applied().Members {
		if member.ID == id && member.Name != "" {
			return member.Name
		}
	}
	return fmt.Sprintf("%016x", id)
}
