package sim

import "holdfast/sim/engine"

// draws is the source of the random decisions of a scenario. See [engine.Seed].
type draws engine.Seed

// purpose names what a draw decides.
type purpose string

const (
	forOptions   purpose = "options"    // derived options of the run; entity: which
	forFaults    purpose = "faults"     // the schedule; entity: which fault
	forFault     purpose = "fault"      // details of a fault; entity: its ID
	forClockRate purpose = "clock-rate" // rate error of a machine's clock; entity: machine
	forWorkload  purpose = "workload"   // seed of the client process; entity: machine
	forSchedule  purpose = "schedule"   // schedule of the members' goroutines; entity: which of its numbers
	forLate      purpose = "late"       // how often the goroutines of a member are delayed; entity: machine and incarnation
	forWork      purpose = "work"       // prices of a member's work; entity: machine and incarnation
	forLimits    purpose = "limit"      // which limits of the store are small, and how small; with the name of the limit
	forUpgrades  purpose = "upgrades"   // when a member is upgraded; entity: machine
	forMembers   purpose = "members"    // when a new member starts; entity: machine

	forFormation  purpose = "formation"  // how the cluster forms; entity: which part of that
	forInterrupts purpose = "interrupts" // where the goroutines of a member are interrupted; entity: machine and incarnation
)

// at returns 64 evenly distributed bits.
func (d draws) at(p purpose, entity, n uint64) uint64 {
	return engine.Seed(d).Uint64(string(p), entity, n)
}

// between returns a number in [lo, hi); lo if that is empty.
func (d draws) between(p purpose, entity, n uint64, lo, hi int64) int64 {
	return engine.Seed(d).Between(string(p), entity, n, lo, hi)
}

// life is the entity for one process of a machine.
func life(machine, incarnation int) uint64 { return uint64(machine)<<32 | uint64(incarnation) }
