package sim

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// draws is the source of all random numbers of a run. Each draw is a function of the seed, its
// purpose, the machine or link that it concerns, and a counter. It does not depend on how many
// draws were made for other purposes. So removing one fault from a run changes no other decision.
type draws uint64

// purpose names what a draw decides.
type purpose string

const (
	forRandom    purpose = "random"     // bytes for a process; entity: machine and incarnation
	forWallClock purpose = "wall-clock" // the wall clock offset of a machine
	forBootTime  purpose = "boot-time"  // the monotonic clock of a machine at the start
	forLatency   purpose = "latency"    // latency of a segment; entity: link
	forTail      purpose = "tail"       // whether that segment is one of the slow ones
	forResend    purpose = "resend"     // delay until a segment that met a cut is sent again; entity: link
	forKeepAlive purpose = "keep-alive" // when keep-alive finds a half-open connection; entity: link
	forSync      purpose = "sync"       // duration of an fsync; entity: machine
	forOptions   purpose = "options"    // derived options of the run; entity: which
	forFaults    purpose = "faults"     // the schedule; entity: which fault
	forFault     purpose = "fault"      // details of a fault; entity: its ID
	forClockRate purpose = "clock-rate" // rate error of a machine's clock; entity: machine
	forWorkload  purpose = "workload"   // seed of the client process; entity: machine
	forLink      purpose = "link"       // base latency between two machines; entity: link from the lower to the higher
	forHeavyTail purpose = "heavy-tail" // extra latency on a slow link; entity: link
	forLoss      purpose = "loss"       // whether a lossy link loses a segment; entity: link
	forFlaky     purpose = "flaky"      // whether a flaky link breaks a connection; entity: link
	forSchedule  purpose = "schedule"   // schedule of the members' goroutines; entity: which of its numbers
	forLate      purpose = "late"       // how often the goroutines of a member are delayed; entity: machine and incarnation
	forWork      purpose = "work"       // prices of a member's work; entity: machine and incarnation
	forLimits    purpose = "limit"      // which limits of the store are small, and how small; with the name of the limit
	forGiveUp    purpose = "give-up"    // how long a kernel sends again to a machine without power; entity: link
	forUpgrades  purpose = "upgrades"   // when a member is upgraded; entity: machine
	forMembers   purpose = "members"    // when a new member starts; entity: machine

	forFormation  purpose = "formation"  // how the cluster forms; entity: which part of that
	forInterrupts purpose = "interrupts" // where the goroutines of a member are interrupted; entity: machine and incarnation
)

// at returns 64 evenly distributed bits.
func (d draws) at(p purpose, entity, n uint64) uint64 {
	var b [64]byte
	binary.LittleEndian.PutUint64(b[0:], uint64(d))
	binary.LittleEndian.PutUint64(b[8:], entity)
	binary.LittleEndian.PutUint64(b[16:], n)
	k := 24 + copy(b[24:], p)
	return xxhash.Sum64(b[:k])
}

// between returns a number in [lo, hi); lo if that is empty.
func (d draws) between(p purpose, entity, n uint64, lo, hi int64) int64 {
	if hi <= lo {
		return lo
	}
	return lo + int64(d.at(p, entity, n)%uint64(hi-lo))
}

// link is the entity for one direction between two machines.
func link(from, to int) uint64 { return uint64(from)<<32 | uint64(uint32(to)) }

// life is the entity for one process of a machine.
func life(machine, incarnation int) uint64 { return link(machine, incarnation) }

// randomSource provides the random bytes of a process.
type randomSource struct {
	p *process
	n uint64
}

// Read implements io.Reader; it always fills b.
func (r *randomSource) Read(b []byte) (int, error) {
	r.p.enter()
	var word [8]byte
	for at := 0; at < len(b); at += len(word) {
		binary.LittleEndian.PutUint64(word[:], r.p.m.w.draws.at(forRandom, life(r.p.m.index, r.p.m.incarnation), r.n))
		r.n++
		copy(b[at:], word[:])
	}
	r.p.step(opRandom, uint64(len(b)), 0, 0, b)
	return len(b), nil
}
