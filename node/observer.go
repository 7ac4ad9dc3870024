package node

import "holdfast/node/internal/replica"

// Types for observing a member through Config.Replica.Observer, as the simulator does.
type (
	// Observer is notified of a member's elections, log entries and configurations. Its methods are called
	// synchronously. They must return quickly and must not call back into the node.
	Observer = replica.Observer
	// AppliedState describes the store after an entry was applied or a snapshot was restored.
	AppliedState = replica.AppliedState
	// ConfigurationState is a Raft configuration that was stored, applied or put to use.
	ConfigurationState = replica.ConfigurationState
	// Probe names a rare situation that the simulator counts as a coverage point.
	Probe = replica.Probe
)

// ProbeFeatureLevel is the probe for a raised feature level. It is not among [Probes], because it needs two versions.
const ProbeFeatureLevel = replica.ProbeFeatureLevel

// Probes returns the probes that simulations are expected to reach.
func Probes() []Probe { return replica.Probes() }
