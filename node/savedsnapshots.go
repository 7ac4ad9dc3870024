package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/schedule"
	"holdfast/node/health"
	"holdfast/node/internal/replica"
	"holdfast/transport/latency"
)

const (
	// snapshotListTimeout bounds the wait for a member or a bucket, so that the other members' snapshots are still listed. It
	// does not apply to the log files.
	snapshotListTimeout = 3 * time.Second
	// maxStatusRanges is the maximum number of recoverable ranges in a health report.
	maxStatusRanges = 5
)

// ErrNoSchedule means that a member has no location for scheduled snapshots.
var ErrNoSchedule = errors.New("this member has no snapshot location")

// ErrNotSaved means that a snapshot could not be stored in the location for scheduled snapshots.
var ErrNotSaved = schedule.ErrNotSaved

// ErrLocationAhead means that the cluster no longer uses its location for scheduled snapshots, which has writes
// that the cluster never had. Its text includes the remedy.
var ErrLocationAhead = schedule.ErrLocationAhead

// ErrSnapshotKeys means that a member's keys do not match the location for scheduled snapshots. Its text is the remedy.
var ErrSnapshotKeys = schedule.ErrKeys

// SavedSnapshot is a snapshot in the location for scheduled snapshots.
type SavedSnapshot struct {
	replica.SavedSnapshot
	// Members holds the sorted names of the members that can read the file. It is never empty.
	Members []string
}

// SavedLineage describes the files of one lineage in one location.
type SavedLineage struct {
	health.Backup
	// Location is a URL, or an absolute path on the machines of Members. HasOthers is set if it also holds other lineages.
	Location  string
	HasOthers bool
	// Nearest refers to the target of [Member.ListSaved].
	Nearest replay.Nearest
}

// Saved describes the members' locations for scheduled snapshots.
type Saved struct {
	// Snapshots and Lineages are sorted oldest first, except that unrelated lineages precede all others.
	Snapshots []SavedSnapshot
	Lineages  []SavedLineage
	// Members describes the members that have listed their location, sorted by name.
	Members []BackupMember
	// Failures has an error for each member whose files are missing. Failed is set if the result therefore shows nothing about
	// the backup, not even that it is empty.
	Failures []error
	Failed   bool
}

// BackupMember describes how a member writes the backup as the leader.
type BackupMember struct {
	Name      string
	Encrypted bool
	// Keys holds the results of [replay.Keys.IDs]. The first key encrypts. It is empty if the member has not reported its keys.
	Keys []string
	// WrongKeys is set if the member could not continue the backup, because its keys are missing or do not match.
	WrongKeys bool
}

// SnapshotSchedule returns this node's schedule, whose Location is empty if scheduled snapshots are disabled.
func (n *Node) SnapshotSchedule() schedule.Config { return n.cfg.Schedule }

// listLocation lists this node's location for scheduled snapshots.
func (n *Node) listLocation(ctx context.Context, q replica.ListingQuery) (replica.Listing, error) {
	m := n.Member()
	if m == nil {
		return replica.Listing{}, ErrNotReady
	}
	if m.schedule == nil {
		return replica.Listing{}, nil
	}
	return m.schedule.List(ctx, q)
}

// backupStatus returns [health.Report.Backup], or nil unless this node uploads the log.
func (n *Node) backupStatus() *health.Backup {
	m := n.Member()
	if m == nil || m.schedule == nil {
		return nil
	}
	status, ok := m.schedule.LogStatus()
	if !ok {
		return nil
	}
	summary := replay.Summarize(replay.LineageName(m.Identity().Lineage), status.Ranges, status.End, maxStatusRanges)
	if n.cfg.Schedule.Dir != "" {
		summary.Members = []string{m.nameOf(m.ID())}
	}
	return &summary
}

// SnapshotLineages returns the lineages that this cluster was recovered from, oldest first, followed by the current one.
// They are abbreviated as in a [SavedSnapshot].
func (m *Member) SnapshotLineages() (lineages []string) {
	for _, recovery := range m.Applied().Recoveries {
		lineages = append(lineages, replay.LineageName(recovery.From))
	}
	return append(lineages, replay.LineageName(m.Identity().Lineage))
}

// ListSaved lists the locations of all members (see [schedule.Schedule.List]), because a directory need not be shared. The
// target may be zero. It needs no leader, and checks no permissions. Do not poll it: listing the log in a bucket takes many
// requests, which are slow and billed.
func (m *Member) ListSaved(ctx context.Context, target replay.Target) Saved {
	// The snapshots are few, so listing them first shows which members and locations respond.
	probeCtx, cancel := latency.WithTimeout(ctx, snapshotListTimeout)
	defer cancel()
	snapshots := m.replica.ListLocations(probeCtx, replica.ListingQuery{}, func(uint64) bool { return true })
	listers := map[uint64]bool{}
	buckets := map[string]bool{}
	for _, result := range snapshots {
		if result.Err == nil && result.Location != "" && !buckets[result.Location] {
			listers[result.Member] = true
			buckets[result.Location] = result.InBucket
		}
	}
	logs := m.replica.ListLocations(ctx, replica.ListingQuery{WithLog: true, Target: target}, func(id uint64) bool { return listers[id] })

	saved := Saved{Snapshots: m.mergeSnapshots(snapshots), Lineages: m.mergeLineages(logs), Members: m.backupMembers(snapshots)}
	for _, result := range slices.Concat(snapshots, logs) {
		if result.Err != nil {
			saved.Failures = append(saved.Failures, fmt.Errorf("cannot list the snapshots of member %s: %w", m.nameOf(result.Member), result.Err))
		}
	}
	// One member can list a whole bucket, but a directory may be empty only because its member has never been the leader.
	listedBucket := slices.ContainsFunc(logs, func(result *replica.MemberListing) bool { return result.Err == nil && result.InBucket })
	saved.Failed = len(saved.Failures) > 0 && len(saved.Lineages) == 0 && !listedBucket
	return saved
}

// backupMembers returns [Saved.Members].
func (m *Member) backupMembers(results []*replica.MemberListing) (members []BackupMember) {
	published := m.Applied().MemberSettings
	for _, result := range results {
		if result.Err != nil || result.Location == "" {
			continue
		}
		encrypts := func(s kernel.MemberSettings) bool { return s.ID == result.Member && s.SnapshotEncrypted }
		members = append(members, BackupMember{
			Name:      m.nameOf(result.Member),
			Encrypted: len(result.Keys) > 0 || slices.ContainsFunc(published, encrypts),
			Keys:      result.Keys,
			WrongKeys: result.WrongKeys,
		})
	}
	slices.SortFunc(members, func(a, b BackupMember) int { return cmp.Compare(a.Name, b.Name) })
	return members
}

// mergeLineages returns [Saved.Lineages]. Members share an entry if they can recover the same ranges from the same path.
func (m *Member) mergeLineages(results []*replica.MemberListing) (saved []SavedLineage) {
	for _, result := range results {
		for _, l := range result.Lineages {
			i := slices.IndexFunc(saved, func(s SavedLineage) bool {
				return s.Location == result.Location && s.Lineage == l.Lineage && s.End == l.End && slices.Equal(s.Ranges, l.Ranges)
			})
			if i < 0 {
				i = len(saved)
				saved = append(saved, SavedLineage{Backup: l.Backup, Location: result.Location, Nearest: l.Nearest})
			}
			saved[i].HasOthers = saved[i].HasOthers || len(result.Lineages) > 1
			if !result.InBucket {
				saved[i].Members = append(saved[i].Members, m.nameOf(result.Member))
				slices.Sort(saved[i].Members)
			}
		}
	}
	lineages := m.SnapshotLineages()
	slices.SortStableFunc(saved, func(a, b SavedLineage) int {
		byRecovery := cmp.Compare(slices.Index(lineages, a.Lineage), slices.Index(lineages, b.Lineage))
		return cmp.Or(byRecovery, a.End.Time.Compare(b.End.Time))
	})
	return saved
}

// mergeSnapshots returns [Saved.Snapshots].
func (m *Member) mergeSnapshots(results []*replica.MemberListing) (saved []SavedSnapshot) {
	readers := map[string][]string{} // member names by file
	for _, result := range results {
		name := m.nameOf(result.Member)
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
	return saved
}

// SaveSnapshot saves a snapshot to this member's location for scheduled snapshots; see [schedule.Schedule.SaveNow]. It
// checks no permissions. The error may wrap ErrNoSchedule, ErrNotSaved, ErrNoSpace, ErrSnapshotKeys or ErrLocationAhead.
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
