package replica

// Probe names a rare situation that simulated runs should reach, such as a restart of raft. A
// simulation that never reaches a probe has not tested that situation. FoundationDB calls this a
// code probe. It has nothing to do with health checks.
type Probe string

// The probes of a member.
const (
	// ProbeDeposedWithWrites: a leader lost its leadership while entries were inflight. Their outcome is unknown.
	ProbeDeposedWithWrites Probe = "deposed leader with writes in flight"
	// ProbeReadAcrossElection: the term in which a read round began was over when the round ended.
	ProbeReadAcrossElection Probe = "read round across an election"
	// ProbeRaftRestart: after an install raft expected entries that no longer exist, and was
	// restarted.
	ProbeRaftRestart Probe = "raft restart after a snapshot install"
	// ProbeVoteAfterTornRecord: a member has voted that had found an incomplete record of term and vote at its start.
	ProbeVoteAfterTornRecord Probe = "vote after a torn stable record"
	// ProbeNoWatermark: the log was opened with entries, but it was not known which of them were
	// durable.
	ProbeNoWatermark Probe = "log opened without a sync watermark"
	// ProbeForwardBroken: the connection broke after a write was forwarded and before its answer came.
	ProbeForwardBroken Probe = "forwarded write whose connection broke"
	// ProbeUncommittedTail: a leader opened its clock session after entries that were not yet committed.
	ProbeUncommittedTail Probe = "session opened with an uncommitted tail"
	// ProbeSnapshotDuringBatch: a snapshot became due by bytes while an entry was inflight.
	ProbeSnapshotDuringBatch Probe = "snapshot due while a batch is in flight"
	// ProbeSnapshotDuringRestore: a snapshot was taken while the nodes of a restore were staged.
	ProbeSnapshotDuringRestore Probe = "snapshot in the middle of a restore"
	// ProbeFeatureLevel: the feature level of a running cluster rose because its last member was upgraded. It is
	// not among Probes, since members of one build never reach it.
	ProbeFeatureLevel Probe = "feature level raised by an upgrade"
)

// Probes lists the probes of a member.
func Probes() []Probe {
	return []Probe{
		ProbeDeposedWithWrites, ProbeReadAcrossElection, ProbeRaftRestart, ProbeVoteAfterTornRecord, ProbeNoWatermark, ProbeForwardBroken,
		ProbeUncommittedTail, ProbeSnapshotDuringBatch, ProbeSnapshotDuringRestore,
	}
}

func (c *Config) notifyReached(p Probe) {
	if c.Observer != nil {
		c.Observer.Reached(p)
	}
}
