package replica

// Probe identifies a rare condition that simulations should exercise, such as a raft restart. It corresponds to a code
// probe in FoundationDB, and is unrelated to health checks.
type Probe string

// Probes reported by a replica.
const (
	// ProbeDeposedWithWrites fires when a leader is deposed with entries in flight, whose outcome is then unknown.
	ProbeDeposedWithWrites Probe = "deposed leader with writes in flight"
	// ProbeReadAcrossElection fires when leadership is lost during a read round.
	ProbeReadAcrossElection Probe = "read round across an election"
	// ProbeRaftRestart fires when raft is restarted because a snapshot install removed entries that it still
	// references.
	ProbeRaftRestart Probe = "raft restart after a snapshot install"
	// ProbeVoteAfterTornRecord fires when a member votes after finding a torn stable store record at startup.
	ProbeVoteAfterTornRecord Probe = "vote after a torn stable record"
	// ProbeNoWatermark fires when a non-empty log is opened without a record of which entries are durable.
	ProbeNoWatermark Probe = "log opened without a sync watermark"
	// ProbeForwardBroken fires when the connection breaks while a forwarded write awaits its response.
	ProbeForwardBroken Probe = "forwarded write whose connection broke"
	// ProbeUncommittedTail fires when a leader opens its clock session after uncommitted entries.
	ProbeUncommittedTail Probe = "session opened with an uncommitted tail"
	// ProbeSnapshotDuringBatch fires when the size threshold triggers a snapshot while an entry is in flight.
	ProbeSnapshotDuringBatch Probe = "snapshot due while a batch is in flight"
	// ProbeSnapshotDuringRestore fires when a snapshot is taken while a restore has staged data.
	ProbeSnapshotDuringRestore Probe = "snapshot in the middle of a restore"
	// ProbeFeatureLevel fires when upgrading the last member raises the cluster's feature level. Probes omits it,
	// because it cannot fire if all members run the same build.
	ProbeFeatureLevel Probe = "feature level raised by an upgrade"
)

// Probes returns the probes that simulations are expected to reach.
func Probes() []Probe {
	return []Probe{
		ProbeDeposedWithWrites, ProbeReadAcrossElection, ProbeRaftRestart, ProbeVoteAfterTornRecord, ProbeNoWatermark,
		ProbeForwardBroken,
		ProbeUncommittedTail, ProbeSnapshotDuringBatch, ProbeSnapshotDuringRestore,
	}
}

func (c *Config) notifyReached(p Probe) {
	if c.Observer != nil {
		c.Observer.Reached(p)
	}
}
