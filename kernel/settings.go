package kernel

import (
	"cmp"
	"fmt"
	"slices"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/sorted"
	"holdfast/kernel/tree"
)

// MemberSettings is what one member has published: how much it can hold, and those of its flags that affect the whole
// cluster. Where members disagree, the value that discards or rejects the least applies. A mistake on one member is
// therefore harmless, and has no effect once it is corrected.
type MemberSettings struct {
	// ID is the member ID.
	ID uint64
	// Capacity is what the member can hold; see [Capacity.At]. Both fields are from MinQuotaBytes to MaxQuotaBytes.
	Capacity Capacity
	// QuotaBytes is the member's quota flag, in the same range.
	QuotaBytes int64
	// HistoryEvents is the length of the v2 event history, from MinHistoryEvents to MaxHistoryEvents.
	HistoryEvents int
	// Retention determines when the v3 history is compacted.
	Retention Retention

	// The state machine only stores the remaining fields, which must not be negative.

	// DeadServerAfter is how long a member may be unreachable before it is removed, or 0 for no limit.
	DeadServerAfter clustertime.Time
	// SnapshotInterval and SnapshotRetain are the time between scheduled snapshots and the number to keep. They are 0 if the
	// member has no schedule.
	SnapshotInterval clustertime.Time
	SnapshotRetain   int
	// SnapshotLogInterval is the time between uploads of the log, or 0 if the member does not upload it.
	SnapshotLogInterval clustertime.Time
	// SnapshotLocation describes where the member saves its backup, in at most MaxNameBytes, or is "" if it has no schedule.
	// SnapshotEncrypted reports whether it encrypts the files.
	SnapshotLocation  string
	SnapshotEncrypted bool
}

// Settings are the values that apply to the whole cluster. They change only at the end of an entry.
type Settings struct {
	// HistoryEvents is the length of the v2 event history.
	HistoryEvents int
	// CapacityBytes is what a majority of the voters can hold. It is 0 until a voter has published its settings.
	CapacityBytes int64
	// MemoryBytes is like CapacityBytes, but disregards the disks. It is 0 below [LendingLevel].
	MemoryBytes int64
	// QuotaOverride is the value of the last [SetQuota], or 0.
	QuotaOverride int64
	// QuotaBytes limits Usage.Size. It is QuotaOverride if that is set, and otherwise CapacityBytes, up to the largest
	// quota flag of the voters. It is 0, meaning unlimited, if neither is known.
	QuotaBytes int64
}

// The names of the settings in flags and errors.
const (
	SettingHistoryEvents = "history-events"
	SettingQuota         = "quota-backend-bytes"
)

// usage returns the limits of an empty store.
func (s Settings) usage() Usage {
	return Usage{Quota: s.QuotaBytes, Capacity: s.CapacityBytes, Memory: s.MemoryBytes}
}

// historyLimits returns the limits of the event history. Its size is unlimited if there is no quota.
func (s Settings) historyLimits() tree.HistoryLimits {
	limits := tree.HistoryLimits{Events: s.HistoryEvents}
	if budget := s.usage().baseBudget(); budget != 0 {
		limits.Bytes = max(budget/historyDivisor, MinHistoryBytes)
	}
	return limits
}

// updateSettings runs at the end of each entry, and derives the cluster's settings from those of the members.
func (s *State) updateSettings() {
	next := s.settings
	capacity, memory, flag := s.cluster.quotaOfVoters(s.level)
	next.CapacityBytes = capacity
	if s.level >= LendingLevel {
		next.MemoryBytes = memory
	}
	next.QuotaBytes = cmp.Or(next.QuotaOverride, min(capacity, flag))
	if published := s.cluster.settings; len(published) > 0 {
		next.HistoryEvents = 0
		for i := range published {
			next.HistoryEvents = max(next.HistoryEvents, published[i].HistoryEvents)
		}
	}
	if next != s.settings {
		s.settings = next
		s.history.SetLimits(next.historyLimits())
	}
}

// PublishSettings replaces the settings of a member. It fails with CodeKeyNotFound for an unknown ID.
type PublishSettings MemberSettings

func (*PublishSettings) opcode() opcode { return opPublishSettings }

func (p *PublishSettings) fields(c *codec) {
	c.fixed(&p.ID)
	number(c, &p.Capacity.Memory)
	number(c, &p.Capacity.Disk)
	number(c, &p.QuotaBytes)
	number(c, &p.HistoryEvents)
	number(c, &p.Retention.Time)
	number(c, &p.Retention.Revisions)
	number(c, &p.DeadServerAfter)
	number(c, &p.SnapshotInterval)
	number(c, &p.SnapshotRetain)
	number(c, &p.SnapshotLogInterval)
	c.text("snapshot location", &p.SnapshotLocation, MaxNameBytes)
	c.flags(&p.SnapshotEncrypted)
	c.require(isQuota(p.Capacity.Memory) && isQuota(p.Capacity.Disk) && isQuota(p.QuotaBytes), "capacity or quota out of range")
	c.require(MinHistoryEvents <= p.HistoryEvents && p.HistoryEvents <= MaxHistoryEvents, "length of the event history out of range")
	c.require(p.Retention.valid(), "retention out of range")
	c.require(p.DeadServerAfter >= 0 && p.SnapshotInterval >= 0 && p.SnapshotRetain >= 0 && p.SnapshotLogInterval >= 0, "negative setting")
}

func (p *PublishSettings) apply(s *State) Result {
	if _, isMember := s.cluster.find(p.ID); !isMember {
		return Result{Err: memberNotFound(p.ID)}
	}
	settings := MemberSettings(*p)
	s.cluster.settings = sorted.Upsert(s.cluster.settings, settings, settings, compareSettings)
	return Result{}
}

func compareSettings(a, b MemberSettings) int { return cmp.Compare(a.ID, b.ID) }

// findSettings returns the settings of a member from a list that is sorted by ID, or false if it has not published any.
func findSettings(list []MemberSettings, id uint64) (MemberSettings, bool) {
	i, ok := slices.BinarySearchFunc(list, MemberSettings{ID: id}, compareSettings)
	if !ok {
		return MemberSettings{}, false
	}
	return list[i], true
}

// SetQuota sets Settings.QuotaOverride, which nothing else changes. It fails with CodeInvalidField unless Bytes is 0, or
// between MinQuotaBytes and MaxQuotaBytes.
type SetQuota struct {
	Authorization
	Bytes int64
}

func (*SetQuota) opcode() opcode { return opSetQuota }

func (q *SetQuota) fields(c *codec) {
	number(c, &q.AccessRevision)
	number(c, &q.Bytes)
}

func (q *SetQuota) apply(s *State) Result {
	if q.Bytes != 0 && !isQuota(q.Bytes) {
		return reject(CodeInvalidField, fmt.Sprintf("%s: %d to %d", SettingQuota, MinQuotaBytes, int64(MaxQuotaBytes)))
	}
	s.settings.QuotaOverride = q.Bytes
	return Result{}
}

// SetClusterVersion sets the etcd API version that the cluster reports, at most MaxNameBytes.
type SetClusterVersion struct{ Version string }

func (*SetClusterVersion) opcode() opcode    { return opSetClusterVersion }
func (v *SetClusterVersion) fields(c *codec) { c.text("version", &v.Version, MaxNameBytes) }

func (v *SetClusterVersion) apply(s *State) Result {
	s.version = v.Version
	return s.emitInternal()
}
