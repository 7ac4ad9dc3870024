package fault

import (
	"slices"
	"time"
)

// Spec describes how an action can be used.
type Spec struct {
	Action   Action
	Class    Class
	Variants []Variant
	// Permanent lists the variants from which a cluster never fully recovers.
	Permanent []Variant
	// Shortest and Longest bound the durations that seeds draw.
	Shortest, Longest time.Duration
	Needs             Requirement
	// Instant is set if the action is a single step whose effect depends on the exact moment. Seeds aim such actions at
	// events.
	Instant bool
	// Critical lists the events at which an instant action does the most harm.
	Critical []Event
	// AcceptsGroup is set if the action can apply to several machines.
	AcceptsGroup bool
	// Exclusive is set if the action overrides a setting, and thus ends an earlier fault that overrides the same one.
	Exclusive bool
	// Causes lists the events that tend to follow the action.
	Causes []Event
}

// ByOperator reports whether the action models the work of an operator, or the loss or mix-up of machines.
func (s Spec) ByOperator() bool {
	return s.Class == Maintenance || s.Needs == FixedMembers
}

// Names returns the names that faults with this action can have, in the format of [Fault.Name].
func (s Spec) Names() []string {
	if len(s.Variants) == 0 {
		return []string{string(s.Action)}
	}
	var names []string
	for _, variant := range s.Variants {
		f := Fault{Action: s.Action, Variant: variant}
		names = append(names, f.Name())
	}
	return names
}

// Class groups actions by their effect on the cluster. Degradations occur in the background, and the other classes
// as episodes.
type Class string

// Classes of actions.
const (
	Disruption  Class = "disruption"  // makes a member unavailable
	Degradation Class = "degradation" // leaves the members available
	Maintenance Class = "maintenance" // is performed by an operator
)

// Requirement is something that a run must provide for an action or event to occur. The zero value is no requirement.
type Requirement string

// Requirements of actions and events.
const (
	Spares       Requirement = "spare machines"
	Static       Requirement = "a static cluster"
	FixedMembers Requirement = "a static cluster without spare machines"
	Formation    Requirement = "a formation"
	HostNames    Requirement = "host names for the peers"
	Restores     Requirement = "restores"
	Backups      Requirement = "backups"
	Users        Requirement = "users"

	SnapshotLocation Requirement = "a snapshot location"
)

var (
	afterOutage  = []Event{Vote, Elected, Install}
	afterRestart = []Event{Vote, Elected, Install, Start, Replay}
	afterChange  = []Event{Append, MemberTable, ConfigurationStored, ConfigurationCommitted, Join, Install, StateFile}
)

var diskDamage = []Variant{Rot, RotTail, Wipe, WipeLog, WipeID, WipeAndJoin, WipeAndMislist}

var specs = []Spec{
	{
		Action:   Partition,
		Class:    Disruption,
		Variants: []Variant{Isolate, Inbound, Outbound, Split, Ring, Bridge, Clients},
		Shortest: 400 * time.Millisecond,
		Longest:  3 * time.Second,
		Instant:  true,
		Critical: []Event{Append, Commit},
		Causes:   afterOutage,
	},
	{
		Action:       Kill,
		Class:        Disruption,
		Shortest:     50 * time.Millisecond,
		Longest:      2500 * time.Millisecond,
		Instant:      true,
		AcceptsGroup: true,
		Critical:     []Event{Vote},
		Causes:       afterRestart,
	},
	{
		Action:       PowerCut,
		Class:        Disruption,
		Shortest:     50 * time.Millisecond,
		Longest:      2500 * time.Millisecond,
		Instant:      true,
		AcceptsGroup: true,
		Critical:     []Event{TearableWrite, Commit, EarlyApply},
		Causes:       afterRestart,
	},
	{
		Action:   Stop,
		Class:    Disruption,
		Shortest: 50 * time.Millisecond,
		Longest:  2500 * time.Millisecond,
		Instant:  true,
		Critical: []Event{Request},
		Causes:   afterRestart,
	},
	{
		Action:       Pause,
		Class:        Disruption,
		Shortest:     200 * time.Millisecond,
		Longest:      2500 * time.Millisecond,
		Instant:      true,
		AcceptsGroup: true,
		Causes:       afterOutage,
	},
	{
		Action:       HungDisk,
		Class:        Disruption,
		Shortest:     500 * time.Millisecond,
		Longest:      5 * time.Second,
		Instant:      true,
		AcceptsGroup: true,
		Causes:       afterOutage,
	},
	{
		Action:    DiskError,
		Class:     Disruption,
		Variants:  []Variant{AnyOperation, Write, Sync},
		Shortest:  500 * time.Millisecond,
		Longest:   time.Second,
		Instant:   true,
		Exclusive: true,
		Critical:  []Event{LogWrite},
		Causes:    afterRestart,
	},
	{
		Action:    FullDisk,
		Class:     Disruption,
		Shortest:  300 * time.Millisecond,
		Longest:   2 * time.Second,
		Instant:   true,
		Exclusive: true,
		Causes:    afterRestart,
	},
	{
		Action:   StaleLeader,
		Class:    Disruption,
		Variants: []Variant{Separated, OnlyReachable, Reconnected, SuccessorFirst, LateResponses, LateClients},
		Shortest: 1600 * time.Millisecond,
		Longest:  3 * time.Second,
	},
	{
		Action:   ShortLeaderships,
		Class:    Disruption,
		Shortest: 3 * time.Second,
		Longest:  6 * time.Second,
		Causes:   []Event{Vote},
	},
	{
		Action:   Silence,
		Class:    Disruption,
		Variants: []Variant{OneConn, AcceptedConns, DialedConns, AllConns},
		Shortest: 2 * time.Second, // the time that the members get to replace the connections
		Longest:  3 * time.Second,
		Causes:   afterOutage,
	},
	{
		Action:    Firewall,
		Class:     Disruption,
		Variants:  []Variant{Drop, Refuse, OneWay, ClosedPort},
		Shortest:  2 * time.Second,
		Longest:   4 * time.Second,
		Exclusive: true,
		Causes:    afterOutage,
	},
	{
		Action:    BlackHole,
		Class:     Disruption,
		Shortest:  time.Second,
		Longest:   4 * time.Second,
		Exclusive: true,
		Causes:    afterOutage,
	},
	{
		Action:    GradualSlowdown,
		Class:     Disruption,
		Variants:  []Variant{Disk, CPU, Links},
		Shortest:  3 * time.Second,
		Longest:   7 * time.Second,
		Exclusive: true,
		Causes:    afterOutage,
	},
	{
		Action:   DamageFile,
		Class:    Disruption,
		Shortest: 50 * time.Millisecond,
		Longest:  time.Second,
		Needs:    Static,
		Causes:   afterOutage,
	},
	{
		Action:    DamageDisk,
		Class:     Disruption,
		Variants:  diskDamage,
		Permanent: diskDamage,
		Shortest:  100 * time.Millisecond,
		Longest:   time.Second,
		Needs:     FixedMembers,
	},
	{
		Action:   Impostor,
		Class:    Disruption,
		Variants: []Variant{Foreign, ForeignForming, Clone},
		Shortest: 2 * time.Second,
		Longest:  3 * time.Second,
		Needs:    FixedMembers,
	},

	{Action: Clog, Class: Degradation, Shortest: 100 * time.Millisecond, Longest: 2 * time.Second, Instant: true},
	{Action: SlowLink, Class: Degradation, Shortest: time.Second, Longest: 5 * time.Second, Exclusive: true},
	{Action: LossyLink, Class: Degradation, Shortest: time.Second, Longest: 5 * time.Second, Exclusive: true},
	{Action: FlakyLink, Class: Degradation, Shortest: time.Second, Longest: 5 * time.Second, Exclusive: true},
	{
		Action:       Reset,
		Class:        Degradation,
		Variants:     []Variant{BothEnds, HalfOpen},
		Instant:      true,
		AcceptsGroup: true,
		Critical:     []Event{Commit},
	},
	{
		Action:   DNSOutage,
		Class:    Degradation,
		Variants: []Variant{NotFound, NoResponse},
		Shortest: 500 * time.Millisecond,
		Longest:  4 * time.Second,
		Needs:    HostNames,
	},
	{Action: Corruption, Class: Degradation, Shortest: time.Second, Longest: 4 * time.Second, Exclusive: true},
	{
		Action:    SlowProcess,
		Class:     Degradation,
		Shortest:  500 * time.Millisecond,
		Longest:   3 * time.Second,
		Instant:   true,
		Exclusive: true,
	},
	{
		Action:       SlowDisk,
		Class:        Degradation,
		Shortest:     time.Second,
		Longest:      4 * time.Second,
		AcceptsGroup: true,
		Exclusive:    true,
	},
	{Action: ClockRate, Class: Degradation, Shortest: time.Second, Longest: 10 * time.Second, Exclusive: true},
	{Action: ClockStall, Class: Degradation, Shortest: 50 * time.Millisecond, Longest: 2 * time.Second, Instant: true},
	{Action: ClockStep, Class: Degradation},
	{
		Action:   Location,
		Class:    Degradation,
		Variants: []Variant{Hang, Unreachable, Errors, LostResponses, LateWrites, LostFile, Emptied},
		Shortest: time.Second,
		Longest:  8 * time.Second,
		Needs:    SnapshotLocation,
	},

	{Action: TransferLeader, Class: Maintenance, Causes: []Event{Vote, Elected}},
	{
		Action:   Mistake,
		Class:    Maintenance,
		Variants: []Variant{WrongRequests, WrongFlags, Outsider},
		Shortest: 500 * time.Millisecond,
		Longest:  1500 * time.Millisecond,
		Causes:   []Event{Append, Vote, Elected},
	},
	{
		Action: ChangeMembers,
		Class:  Maintenance,
		Variants: []Variant{
			Add, AddLearner, AddAndPromote, AddStray, Remove, Replace, ReplaceDisk, UnsafeRemoval,
			AddAndRemove, AddTwice, AddTwo, RemoveTwice, RemoveTwo,
		},
		Shortest: 500 * time.Millisecond,
		Longest:  1500 * time.Millisecond,
		Needs:    Spares,
		Causes:   afterChange,
	},
	{
		Action: Procedure,
		Class:  Maintenance,
		Variants: []Variant{
			Leave, LeaveTwo, LeaveInTurn, LeaveTogether, LeaveWithoutQuorum,
			ForceLeave, ForceLeaveWiped, ForceLeaveWrongAddress, ForceLeaveMoved,
			RollingReplace, NewAddress, NewAddresses, UpdateMember, Usurp, Neighbor, Strand,
		},
		Permanent: []Variant{UpdateMember, Usurp, Neighbor, Strand},
		Shortest:  200 * time.Millisecond,
		Longest:   2 * time.Second,
		Needs:     Formation,
		Causes:    slices.Concat(afterRestart, []Event{MemberTable, ConfigurationStored, ConfigurationCommitted, StateFile}),
	},
	{Action: Recover, Class: Maintenance, Variants: []Variant{Uninterrupted, WithPowerCut, WithDiskError}},
	{Action: Restore, Class: Maintenance, Variants: []Variant{Uninterrupted, WithPowerCut, WithDiskError}},
	{Action: SplitBrain, Class: Maintenance, Variants: []Variant{Uninterrupted, WithPowerCut, WithDiskError}},
	{Action: FirstStart, Class: Maintenance, Variants: []Variant{Uninterrupted, WithPowerCut, WithDiskError}},
}

// Specs returns the descriptions of all actions. The caller must not modify the result.
func Specs() []Spec { return specs }

// Lookup returns the description of an action, and whether the action exists.
func Lookup(action Action) (Spec, bool) {
	i := slices.IndexFunc(specs, func(spec Spec) bool { return spec.Action == action })
	if i < 0 {
		return Spec{}, false
	}
	return specs[i], true
}

// Actions returns the names of all actions.
func Actions() []string {
	var names []string
	for _, spec := range specs {
		names = append(names, string(spec.Action))
	}
	return names
}

// Names returns the names of all actions, each followed by the names of its variants in the format of [Fault.Name].
func Names() []string {
	var names []string
	for _, spec := range specs {
		names = append(names, string(spec.Action))
		names = append(names, spec.Names()...)
	}
	return slices.Compact(names)
}
