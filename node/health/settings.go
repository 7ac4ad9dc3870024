package health

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/kernel"
)

// RetainAll is the kernel.MemberSettings.SnapshotRetain of a member that keeps all scheduled snapshots.
const RetainAll = math.MaxInt32

// sharedFlags lists the flags that affect the whole cluster.
var sharedFlags = []struct {
	name string
	// outcome describes which value applies if the members disagree.
	outcome string
	// format returns a member's value, or "" if the flag does not apply to the member.
	format func(*kernel.MemberSettings) string
}{
	{name: kernel.SettingQuota, outcome: "the largest among the voters limits the default quota", format: func(m *kernel.MemberSettings) string {
		if m.QuotaBytes == kernel.MaxQuotaBytes {
			return "no limit"
		}
		return strconv.FormatInt(m.QuotaBytes, 10)
	}},
	{name: kernel.SettingHistoryEvents, outcome: "the largest applies", format: func(m *kernel.MemberSettings) string {
		return strconv.Itoa(m.HistoryEvents)
	}},
	{name: "auto-compaction-retention", outcome: "the longest applies", format: func(m *kernel.MemberSettings) string {
		if m.Retention == (kernel.Retention{}) {
			return "the default"
		}
		return m.Retention.String()
	}},
	{name: "dead-server-after", outcome: "the longest applies", format: func(m *kernel.MemberSettings) string {
		if m.DeadServerAfter == 0 {
			return "never"
		}
		return time.Duration(m.DeadServerAfter).String()
	}},
	{name: "snapshot-location", outcome: "the leader's value applies", format: func(m *kernel.MemberSettings) string {
		return cmp.Or(m.SnapshotLocation, "none")
	}},
	{name: "snapshot-key-file", outcome: "some leaders will not encrypt or continue the backup", format: func(m *kernel.MemberSettings) string {
		switch {
		case m.SnapshotLocation == "":
			return ""
		case m.SnapshotEncrypted:
			return "set"
		}
		return "none"
	}},
	{name: "snapshot-interval", outcome: "the longest applies", format: func(m *kernel.MemberSettings) string {
		if m.SnapshotInterval == 0 {
			return ""
		}
		return time.Duration(m.SnapshotInterval).String()
	}},
	{name: "snapshot-log-interval", outcome: "the leader's value applies", format: func(m *kernel.MemberSettings) string {
		if m.SnapshotInterval == 0 {
			return ""
		}
		return time.Duration(m.SnapshotLogInterval).String()
	}},
	{name: "snapshot-retain", outcome: "the largest applies", format: func(m *kernel.MemberSettings) string {
		switch m.SnapshotRetain {
		case 0:
			return ""
		case RetainAll:
			return "all"
		}
		return strconv.Itoa(m.SnapshotRetain)
	}},
}

// SettingsProblems describes the members that are too small for the store, and the flags on which the members disagree.
// The text of a problem changes only if its remedy does.
func SettingsProblems(view *kernel.View) (problems []string) {
	for _, shortage := range Shortages(view) {
		if shortage.Urgent {
			problems = append(problems, shortage.describe(view))
		}
	}
	for _, flag := range sharedFlags {
		var values, descriptions []string
		for i := range view.MemberSettings {
			m := &view.MemberSettings[i]
			if value := flag.format(m); value != "" {
				values = append(values, value)
				descriptions = append(descriptions, nameOf(view, m.ID)+": "+value)
			}
		}
		if len(slices.Compact(values)) > 1 {
			slices.Sort(descriptions)
			problems = append(problems, fmt.Sprintf("the members disagree on --%s (%s), so %s; use the same value on all members",
				flag.name, strings.Join(descriptions, ", "), flag.outcome))
		}
	}
	return problems
}

// nameOf returns the name of a member, or its ID if it has not published a name yet.
func nameOf(view *kernel.View, id uint64) string {
	name := ""
	if i := slices.IndexFunc(view.Members, func(m kernel.Member) bool { return m.ID == id }); i >= 0 {
		name = view.Members[i].Name
	}
	return cmp.Or(name, fmt.Sprintf("%016x", id))
}
