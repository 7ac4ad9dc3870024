package plan

import (
	"cmp"
	"time"

	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
)

const (
	// longestBackupRun bounds the memory of the host, which keeps every file that was uploaded.
	longestBackupRun        = 10 * time.Minute
	longestSnapshotInterval = time.Hour
)

// drawBackup decides whether the members have a snapshot location. If the options specify the traffic or the faults, they
// must include a fault of the location.
func (p *Plan) drawBackup(o *Options) {
	s := seed(o.Seed)
	affordable := o.Duration <= longestBackupRun && !p.LongestValues
	drawn := !o.specifiesTrafficOrFaults() && affordable && s.enables("continuous backup", 33)
	if o.MixedVersions || !drawn && !o.requires(fault.SnapshotLocation) {
		return
	}
	r := s.stream("continuous backup")
	k := &p.Knobs
	k.Schedule = note.Schedule{
		Interval:    logUniform(r, 3*time.Second, 12*time.Second),
		LogInterval: uniform(r, time.Second, 2*time.Second),
		Retain:      oneOf(r, 0, 1, 1, 2, 2, 3),
		Encrypted:   s.enables("encrypted backup", 50),
	}
	if p.hasRareSnapshots() {
		k.TrailingBytes = replicaDefaults.TrailingBytes
	}
}

// drawHourlySnapshots decides whether the interval of the snapshots is longer than the run. Frequent snapshots close every gap
// in the backup, and so hide bugs in the code that must close it in production. Only the pauses of that code are shortened.
// It is called after resolveConflicts, which could drop those limits.
func (p *Plan) drawHourlySnapshots(s seed) {
	if p.Knobs.Schedule.Enabled() && s.enables("hourly snapshots", 60) {
		p.Knobs.Schedule.Interval = longestSnapshotInterval
		p.reduceLimit(s, basePause)
		p.reduceLimit(s, maxRetryPause)
	}
}

// HasHourlySnapshots reports whether the run ends before a second scheduled snapshot is due.
func (p *Plan) HasHourlySnapshots() bool { return p.Knobs.Schedule.Interval == longestSnapshotInterval }

// BasePause returns how long a leader that has noticed a gap in the backup may wait before it saves a snapshot.
func (p *Plan) BasePause() time.Duration {
	interval := int64(p.Knobs.Schedule.Interval)
	pause := max(cmp.Or(p.Limit(basePause), interval), cmp.Or(p.Limit(maxRetryPause), interval))
	return time.Duration(min(pause, interval))
}

func (p *Plan) hasRareSnapshots() bool {
	return p.Knobs.SnapshotEntries >= replicaDefaults.SnapshotEntries && p.Knobs.SnapshotBytes >= replicaDefaults.SnapshotBytes
}

// KeepsLog reports whether the members keep enough entries to continue the backup after any fault.
func (p *Plan) KeepsLog() bool {
	return p.hasRareSnapshots() && p.Knobs.TrailingBytes >= replicaDefaults.TrailingBytes && !p.LongestValues
}

// addLocationFaults adds the faults of the snapshot location, unless names specifies the faults. They are independent of
// the other faults, and are harmless to clients. In liveness mode, the location hangs while the core must recover.
func (sc *scheduler) addLocationFaults(names []string) {
	if names != nil || !sc.plan.provides(fault.SnapshotLocation) {
		return
	}
	r := sc.seed.stream("location faults")
	spec := specOf(string(fault.Location))
	pace := logUniform(r, 4*time.Second, 16*time.Second)
	for at := uniform(r, 0, pace); at < time.Duration(sc.plan.QuietAtNanos); at += around(r, pace) {
		sc.add(r, spec, fault.Trigger{At: at}).Target.Role = fault.Leader
	}
	if sc.plan.LivenessMode {
		spec.Variants = []fault.Variant{fault.Hang}
		sc.add(r, spec, fault.Trigger{At: sc.beforeQuiet(spec.Shortest)})
	}
}
