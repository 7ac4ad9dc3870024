package sim

import "holdfast/sim/engine"

// draws is the source of the random decisions that are made during a run. See [engine.Seed].
type draws engine.Seed

// A purpose identifies an independent stream of random numbers.
type purpose string

const (
	forFault     purpose = "fault"      // details of a fault; entity: machine and fault ID
	forClockRate purpose = "clock-rate" // rate error of a machine's clock; entity: machine
	forWorkload  purpose = "workload"   // seed of the client process; entity: machine
	forLate      purpose = "late"       // frequency of goroutine delays; entity: machine and incarnation
	forWork      purpose = "work"       // virtual CPU costs; entity: machine and incarnation
	forUpgrades  purpose = "upgrades"   // downtime during an upgrade; entity: machine
	forMembers   purpose = "members"    // when a new member starts; entity: machine

	forExpirations purpose = "expiration" // choice of the node that is tested after the last fault
	forCore        purpose = "core"       // choice of the core in liveness mode; entity: machine
	forCorruption  purpose = "corruption" // which bit of a segment flips, if any; entity: sender
	forMisread     purpose = "misread"    // which reads return a flipped bit; entity: machine and incarnation
	forTimeSlice   purpose = "time-slice" // how long a throttled machine runs; entity: machine

	forCapacity   purpose = "capacity"   // the capacity of a member; entity: machine and incarnation
	forFormation  purpose = "formation"  // cluster formation; entity: parameter
	forTotalLoss  purpose = "total-loss" // seed of the world in which a backup is restored
	forUsersFile  purpose = "users-file" // the versions of the users file, and when they reach each machine
	forInterrupts purpose = "interrupts" // goroutine interrupt points; entity: machine and incarnation
)

// at returns a uniformly distributed 64-bit value.
func (d draws) at(p purpose, entity, n uint64) uint64 {
	return engine.Seed(d).Uint64(string(p), entity, n)
}

// between returns a number in [lo, hi), or lo if the range is empty.
func (d draws) between(p purpose, entity, n uint64, lo, hi int64) int64 {
	return engine.Seed(d).Between(string(p), entity, n, lo, hi)
}

// life returns the entity number for one incarnation of a machine.
func life(machine, incarnation int) uint64 { return uint64(machine)<<32 | uint64(incarnation) }
