package sim

import (
	"slices"

	"holdfast/sim/limits"
)

const (
	// quotaOneIn is how rarely an eligible run has a small quota.
	quotaOneIn = 4
	// minHistoryBytes is the limit that bounds the size of the event history if the quota is small.
	minHistoryBytes = "kernel.MinHistoryBytes"
)

// drawQuota draws a quota that the workloads reach: room for 10 to 30 keys and directories, and for a long value or two.
// Runs with users keep the default, because the checkers do not model their size. So do formations, whose procedures
// need their own writes to succeed, and runs whose workloads are given.
func (p *Plan) drawQuota(d draws, o *Options) {
	if o.Workloads == nil && o.Formation == "" && !p.hasUsers() && !p.LongestValues && d.at(forOptions, drawQuota, 0)%quotaOneIn == 0 {
		p.Knobs.QuotaBytes = d.between(forOptions, drawQuota, 1, 2<<10, 6<<10+p.BulkBytes)
	}
}

// limit returns the drawn value of a limit, or 0 if it keeps its own.
func (p *Plan) limit(name string) int64 {
	if i := slices.IndexFunc(p.Limits, func(v limits.Value) bool { return v.Limit == name }); i >= 0 {
		return p.Limits[i].Value
	}
	return 0
}

// setLimit replaces the drawn value of a limit.
func (p *Plan) setLimit(name string, value int64) {
	p.Limits = slices.DeleteFunc(p.Limits, func(v limits.Value) bool { return v.Limit == name })
	p.Limits = append(p.Limits, limits.Value{Limit: name, Value: value})
}
