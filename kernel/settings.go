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
	// CapacityBytes is the largest quota for which the member has enough memory and disk space, from MinQuotaBytes to
	// MaxQuotaBytes. See Settings.CapacityBytes.
	CapacityBytes int64
	// QuotaBytes is an upper bound for the quota, in the same range.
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
}

// Settings are the values that apply to the whole cluster. They change only at the end of an entry.
type Settings struct {
	// HistoryEvents is the length of the v2 event history.
	HistoryEvents int
	// CapacityBytes is the capacity of the smallest member, not counting members that are too small for what was already
	// stored. It is 0 until a member has published its settings.
	CapacityBytes int64
	// QuotaOverride is the value of the last [SetQuota], or 0. It replaces the members' QuotaBytes.
	QuotaOverride int64
	// QuotaBytes limits Usage.Size: the configured quota, or CapacityBytes if that is less. It is 0, meaning unlimited,
	// if neither is known.
	QuotaBytes int64
}

// The names of the settings in flags and errors.
const (
	SettingHistoryEvents = "history-events"
	SettingQuota         = "quota-backend-bytes"
)

// historyLimits returns the limits of the event history. Its size is unlimited if there is no quota.
func (s Settings) historyLimits() tree.HistoryLimits {
	limits := tree.HistoryLimits{Events: s.HistoryEvents}
	if s.QuotaBytes != 0 {
		limits.Bytes = max(s.QuotaBytes/historyDivisor, MinHistoryBytes)
	}
	return limits
}

// updateSettings runs at the end of each entry, and derives the cluster's settings from those of the members.
func (s *State) updateSettings() {
	next := s.settings
	quota := next.QuotaOverride
	if published := s.cluster.settings; len(published) > 0 {
		next.CapacityBytes = s.nextCapacity()
		next.HistoryEvents = 0
		var largestQuota int64
		for i := range published {
			next.HistoryEvents = max(next.HistoryEvents, published[i].HistoryEvents)
			largestQuota = max(largestQuota, published[i].QuotaBytes)
		}
		quota = min(cmp.Or(quota, largestQuota), next.CapacityBytes)
	}
	next.QuotaBytes = quota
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
	number(c, &p.CapacityBytes)
	number(c, &p.QuotaBytes)
	number(c, &p.HistoryEvents)
	number(c, &p.Retention.Time)
	number(c, &p.Retention.Revisions)
	number(c, &p.DeadServerAfter)
	number(c, &p.SnapshotInterval)
	number(c, &p.SnapshotRetain)
	c.require(isQuota(p.CapacityBytes) && isQuota(p.QuotaBytes), "capacity or quota out of range")
	c.require(MinHistoryEvents <= p.HistoryEvents && p.HistoryEvents <= MaxHistoryEvents, "length of the event history out of range")
	c.require(p.Retention.valid(), "retention out of range")
	c.require(p.DeadServerAfter >= 0 && p.SnapshotInterval >= 0 && p.SnapshotRetain >= 0, "negative setting")
}

func (p *PublishSettings) apply(s *State) Result {
	if _, isMember := s.cluster.find(p.ID); !isMember {
		return Result{Err: memberNotFound(p.ID)}
	}
	previous, restarted := findSettings(s.cluster.settings, p.ID)
	settings := MemberSettings(*p)
	s.cluster.settings = sorted.Upsert(s.cluster.settings, settings, settings, compareSettings)

	// Users of etcd get more space by raising the flag, so that must work after a SetQuota too.
	withinOverride := func(m MemberSettings) bool { return m.QuotaBytes <= s.settings.QuotaOverride }
	if restarted && p.QuotaBytes > previous.QuotaBytes && !slices.ContainsFunc(s.cluster.settings, withinOverride) {
		s.settings.QuotaOverride = 0
	}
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

// SetQuota sets Settings.QuotaOverride, until a member raises its QuotaBytes and those of all members exceed it.
// The command fails with
// CodeInvalidField unless Bytes is 0, or between MinQuotaBytes and MaxQuotaBytes.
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
