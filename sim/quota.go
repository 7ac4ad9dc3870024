package sim

import (
	"slices"

	"holdfast/sim/limits"
)

const (
	// One in quotaOneIn eligible runs has a small quota.
	quotaOneIn = 4
	// minHistoryBytes names the limit that sets the minimum byte budget of the event history.
	minHistoryBytes = "kernel.MinHistoryBytes"
)

// drawQuota sometimes sets a quota small enough for the workloads to reach: 10 to 30 keys and directories, plus one or
// two large values.
func (p *Plan) drawQuota(d draws, o *Options) {
	if p.allowsQuota(o) && d.at(forOptions, drawQuota, 0)%quotaOneIn == 0 {
		p.Knobs.QuotaBytes = d.between(forOptions, drawQuota, 1, 2<<10, 6<<10+p.BulkBytes)
	}
}

// allowsQuota reports whether the run may have a small quota. It keeps the default if it has explicit workloads,
// maximum-size values, a formation (procedures must be able to write) or users (the checkers do not model their size).
func (p *Plan) allowsQuota(o *Options) bool {
	return o.Workloads == nil && o.Formation == "" && !p.hasUsers() && !p.LongestValues
}

// limit returns the plan's override for the named limit, or 0 if there is none.
func (p *Plan) limit(name string) int64 {
	if i := slices.IndexFunc(p.Limits, func(v limits.Value) bool { return v.Limit == name }); i >= 0 {
		return p.Limits[i].Value
	}
	return 0
}

// setLimit overrides the named limit, replacing any previous override.
func (p *Plan) setLimit(name string, value int64) {
	p.dropLimit(name)
	p.Limits = append(p.Limits, limits.Value{Limit: name, Value: value})
}

// reduceLimit overrides the named limit with a random value from its range.
func (p *Plan) reduceLimit(d draws, name string) {
	l := limits.All()[limits.ByName(name)]
	p.setLimit(name, d.scaled(forLimits+purpose(name), l.Low, l.High))
}

// dropLimit restores a limit to its production value.
func (p *Plan) dropLimit(name string) {
	p.Limits = slices.DeleteFunc(p.Limits, func(v limits.Value) bool { return v.Limit == name })
	if len(p.Limits) == 0 {
		p.Limits = nil // as after a decision log is read
	}
}
