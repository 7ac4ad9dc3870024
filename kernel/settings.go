package kernel

import (
	"fmt"

	"holdfast/kernel/tree"
)

// Settings are the replicated settings. A flag can set an initial value when the cluster is
// created. After that, only the log changes them.
type Settings struct {
	// HistoryEvents is the capacity of the event history, in events.
	HistoryEvents int
	// QuotaBytes limits Usage.Size. It is 0, meaning unlimited, until the cluster is initialized.
	QuotaBytes int64
	// Retention determines when the v3 history is compacted.
	Retention Retention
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

// SetHistoryEvents sets Settings.HistoryEvents. It fails with CodeInvalidField unless Events is between
// MinHistoryEvents and MaxHistoryEvents.
type SetHistoryEvents struct {
	Authorization
	Events int
}

func (*SetHistoryEvents) opcode() opcode { return opSetHistoryEvents }

func (h *SetHistoryEvents) fields(c *codec) {
	number(c, &h.AccessRevision)
	number(c, &h.Events)
}

func (h *SetHistoryEvents) apply(s *State) Result {
	if h.Events < MinHistoryEvents || h.Events > MaxHistoryEvents {
		return reject(CodeInvalidField,
			fmt.Sprintf("%s: %d to %d", SettingHistoryEvents, MinHistoryEvents, MaxHistoryEvents))
	}
	s.settings.HistoryEvents = h.Events
	s.history.SetLimits(s.settings.historyLimits())
	return Result{}
}

// SetQuota sets Settings.QuotaBytes. It fails with CodeInvalidField unless Bytes is between MinQuotaBytes and
// MaxQuotaBytes.
type SetQuota struct {
	Authorization
	Bytes int64
	// IfUnset makes the command a no-op if the cluster already has a quota.
	IfUnset bool
}

func (*SetQuota) opcode() opcode { return opSetQuota }

func (q *SetQuota) fields(c *codec) {
	number(c, &q.AccessRevision)
	c.flags(&q.IfUnset)
	number(c, &q.Bytes)
}

func (q *SetQuota) apply(s *State) Result {
	if q.Bytes < MinQuotaBytes || q.Bytes > MaxQuotaBytes {
		return reject(CodeInvalidField, fmt.Sprintf("%s: %d to %d", SettingQuota, MinQuotaBytes, int64(MaxQuotaBytes)))
	}
	if !q.IfUnset || s.settings.QuotaBytes == 0 {
		s.settings.QuotaBytes = q.Bytes
		s.history.SetLimits(s.settings.historyLimits())
	}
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
