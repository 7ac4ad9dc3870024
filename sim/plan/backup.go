package plan

import (
	"time"

	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
)

// longestBackupRun bounds the memory of the host, which keeps every file that was uploaded.
const longestBackupRun = 10 * time.Minute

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
