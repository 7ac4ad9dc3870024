package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel"

	"github.com/dustin/go-humanize/english"
)

// warnPercent is the share of the quota, or of a member's capacity, at which the cluster is reported as degraded.
const warnPercent = 80

// NearlyFull reports whether size has reached 80% of limit. A limit of 0 means unlimited.
func NearlyFull(size, limit int64) bool { return limit != 0 && 100*size >= warnPercent*limit }

// Resource is something that limits a member's capacity.
type Resource string

// Resources, as they appear in messages and metrics.
const (
	Memory Resource = "memory"
	Disk   Resource = "disk space"
)

// Resources returns all resources.
func Resources() []Resource { return []Resource{Memory, Disk} }

func (r Resource) capacity(view *kernel.View, m *kernel.MemberSettings) int64 {
	capacity := m.Capacity.At(view.FeatureLevel)
	if r == Memory {
		return capacity.Memory
	}
	return capacity.Disk
}

// amount names what the operator must increase. Freeing disk space does not raise a capacity.
func (r Resource) amount() string {
	if r == Disk {
		return "disk size"
	}
	return string(r)
}

// Shortage describes a member that the quota does not protect, because it has too little of a resource.
type Shortage struct {
	// ID and Name identify the member.
	ID       uint64
	Name     string
	Resource Resource
	// Capacity is the size of the store, in bytes, for which the member has enough of the resource.
	Capacity int64
	// Urgent is set once the data has reached 80% of Capacity.
	Urgent bool

	// safeQuota is a quota that both this member and a majority of the voters can hold.
	safeQuota int64
}

// Shortages lists the members that cannot hold 80% of the quota, or of the store if that is larger. A capacity leaves
// enough headroom for smaller differences, such as those between machines of the same type. The list includes learners,
// and members that are down.
func Shortages(view *kernel.View) (list []Shortage) {
	usage := view.Usage
	v3History := view.V3.Keys.History()
	for i := range view.MemberSettings {
		m := &view.MemberSettings[i]
		for _, resource := range Resources() {
			capacity := resource.capacity(view, m)
			if holdsMostOf(capacity, max(usage.Quota, usage.Size)) {
				continue
			}
			used := usage.Size
			if !holdsMostOf(capacity, usage.Budget()) { // otherwise the histories are compacted in time
				used += v3History.Size() + view.History.Size()
			}
			list = append(list, Shortage{
				ID:        m.ID,
				Name:      nameOf(view, m.ID),
				Resource:  resource,
				Capacity:  capacity,
				Urgent:    NearlyFull(used, capacity),
				safeQuota: min(m.Capacity.At(view.FeatureLevel).Bytes(), cmp.Or(usage.Capacity, capacity)),
			})
		}
	}
	return list
}

func holdsMostOf(capacity, size int64) bool { return 100*capacity >= warnPercent*size }

// describe returns the problem and its remedies.
func (s Shortage) describe(view *kernel.View) string {
	limit := formatQuota(s.Capacity)
	alternative := "run holdfast quota set " + formatQuota(s.safeQuota)
	switch {
	case !isVoter(view, s.ID):
		alternative = "remove it"
	case view.Usage.Quota <= s.safeQuota:
		alternative = "delete keys"
	case NearlyFull(view.Usage.Size, s.safeQuota):
		alternative = "delete keys and then " + alternative
	}
	problem := fmt.Sprintf("member %s has enough %s for only %s, which is less than the quota", s.Name, s.Resource, limit)
	if s.Urgent {
		problem = fmt.Sprintf("member %s is too small and may crash: it has enough %s for %s, and the data exceeds %d%% of that",
			s.Name, s.Resource, limit, warnPercent)
	}
	return fmt.Sprintf("%s; increase its %s and restart it, or %s", problem, s.Resource.amount(), alternative)
}

func isVoter(view *kernel.View, id uint64) bool {
	return slices.ContainsFunc(view.Members, func(m kernel.Member) bool { return m.ID == id && !m.Learner })
}

// formatQuota formats a number of bytes as an argument of "holdfast quota set". It rounds down, so that a capacity is
// never exceeded.
func formatQuota(bytes int64) string {
	if bytes < 10<<20 {
		return fmt.Sprintf("%dKiB", bytes>>10)
	}
	return fmt.Sprintf("%dMiB", bytes>>20)
}

// resourcesBelow names the resources of the voters that cannot hold the given number of bytes, such as "the memory of
// members n1 and n2".
func resourcesBelow(view *kernel.View, bytes int64) string {
	var parts []string
	for _, resource := range Resources() {
		var names []string
		for i := range view.MemberSettings {
			m := &view.MemberSettings[i]
			if isVoter(view, m.ID) && resource.capacity(view, m) < bytes {
				names = append(names, nameOf(view, m.ID))
			}
		}
		if len(names) > 0 {
			slices.Sort(names)
			parts = append(parts,
				fmt.Sprintf("the %s of %s %s", resource.amount(), english.PluralWord(len(names), "member", ""), english.WordSeries(names, "and")))
		}
	}
	return strings.Join(parts, " and ")
}

// limitingResources names the resources that must grow for the cluster's capacity to rise noticeably, and above the store.
func limitingResources(view *kernel.View) string {
	return resourcesBelow(view, max(view.Usage.Capacity, view.Usage.Size)*100/warnPercent)
}

// QuotaSource describes what determines the quota, in words that follow "the quota is".
func QuotaSource(view *kernel.View) string {
	switch {
	case view.Usage.Quota == 0:
		return "not known yet"
	case view.Settings.QuotaOverride != 0:
		return "set by holdfast quota set, which overrides --" + kernel.SettingQuota
	case view.Usage.Quota < view.Usage.Capacity:
		return "set by --" + kernel.SettingQuota
	}
	source := "limited by " + limitingResources(view)
	limitsMemory := func(m kernel.MemberSettings) bool { return m.Capacity.Memory == view.Usage.Capacity }
	if view.FeatureLevel < kernel.LendingLevel && slices.ContainsFunc(view.MemberSettings, limitsMemory) {
		source += "; the same memory holds twice as much once all members are up and run 0.2.0 or later"
	}
	return source
}

// QuotaAdvice describes how to raise the quota, as an imperative clause.
func QuotaAdvice(view *kernel.View) string {
	if usage := view.Usage; usage.Capacity == 0 || max(usage.Quota, usage.Size) < usage.Capacity {
		return raiseWithinCapacity(view)
	}
	advice := enlargeVoters(view)
	if followsCapacity := view.Settings.QuotaOverride == 0 && view.Usage.Quota == view.Usage.Capacity; !followsCapacity {
		advice += " before you raise the quota"
	}
	return advice + "; holdfast quota set SIZE raises the quota immediately, at the risk of crashes"
}

func raiseWithinCapacity(view *kernel.View) string {
	const advice = "raise the quota with holdfast quota set SIZE"
	if capacity := view.Usage.Capacity; capacity == 0 || capacity == kernel.MaxQuotaBytes { // an embedded member has no limit
		return advice
	}
	return fmt.Sprintf("%s (a majority of the voters can hold %s)", advice, formatQuota(view.Usage.Capacity))
}

func enlargeVoters(view *kernel.View) string {
	return "increase " + limitingResources(view) + " (which takes effect at a restart)"
}

// EarlyCompactionWarning describes the problem that the v3 history has reached its limit, and the remedy.
func EarlyCompactionWarning(view *kernel.View) string {
	advice := raiseWithinCapacity(view)
	switch usage := view.Usage; { // a larger quota may not help
	case usage.Capacity != 0 && usage.Capacity <= usage.Quota:
		advice = enlargeVoters(view)
	case usage.Memory != 0 && usage.Memory/2 <= usage.Quota:
		advice = "increase the memory of the voters (which takes effect at a restart)"
	}
	return "the v3 history is compacted before the end of its retention: it has reached its size limit, " +
		"so lists and resumed watches may fail; write less, or " + advice
}

// QuotaRisk returns a warning if a majority of the voters cannot hold a quota of the given number of bytes, and
// otherwise "".
func QuotaRisk(view *kernel.View, bytes int64) string {
	capacity := view.Usage.Capacity
	if capacity == 0 || bytes <= capacity {
		return ""
	}
	return fmt.Sprintf("a majority of the voters can hold only %s; if the store grows beyond that, members may crash until you increase %s",
		formatQuota(capacity), resourcesBelow(view, bytes))
}
