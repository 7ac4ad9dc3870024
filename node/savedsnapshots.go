package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/node/backup"
	"holdfast/node/internal/replica"
	"holdfast/node/replay"
	"holdfast/node/schedule"
	"holdfast/transport/latency"
)

// snapshotListTimeout bounds the wait for a member or a bucket, so that the other members' snapshots are still listed.
const snapshotListTimeout = 3 * time.Second

// ErrNoSchedule means that a member has no location for scheduled snapshots.
var ErrNoSchedule = errors.New("this member has no snapshot location")

// ErrNotSaved means that a snapshot could not be stored in the location for scheduled snapshots.
var ErrNotSaved = schedule.ErrNotSaved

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

// SnapshotLineages returns the lineages that this cluster was recovered from, oldest first, followed by the current one.
// They are abbreviated as in a [SavedSnapshot].
func (m *Member) SnapshotLineages() (lineages []string) {
	for _, recovery := range m.Applied().Recoveries {
		lineages = append(lineages, replay.LineageName(recovery.From))
	}
	return append(lineages, replay.LineageName(m.Identity().Lineage))
}

// SavedSnapshots returns the snapshots that match a filter, and an error for each member that failed to list them. The
// oldest comes first, except that unrelated lineages precede all others. It queries every member (see
// [schedule.Schedule.List]), because a directory need not be shared. It needs no leader, and checks no permissions.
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
	// Clocks may be wrong, so times decide only where neither the recoveries nor the log indices do.
	lineages := m.SnapshotLineages()
	slices.SortFunc(saved, func(a, b SavedSnapshot) int {
		byLineage := cmp.Compare(slices.Index(lineages, a.Lineage), slices.Index(lineages, b.Lineage))
		return cmp.Or(byLineage, a.Time.Compare(b.Time), cmp.Compare(a.File, b.File))
	})
	backup.SortByPosition(saved, func(s SavedSnapshot) backup.Position {
		return backup.Position{Lineage: s.Lineage, Index: uint64(s.Index)}
	})
	return saved, failures
}

// SaveSnapshot saves a snapshot to this member's location for scheduled snapshots; see [schedule.Schedule.SaveNow]. It
// checks no permissions. The error may wrap ErrNoSchedule, ErrNotSaved or ErrNoSpace.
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
