package simtest

import (
	"fmt"
	"math/rand/v2"
	"time"

	"holdfast/sim/build"
)

// scheduler determines how a server's goroutines are ordered, delayed and preempted. Its fields are values for the variables
// of package build, or empty.
type scheduler struct {
	priorities, delays, interrupts string
	// heavy lets a goroutine sleep at a preemption point as often as the runtime permits, as on an overloaded machine. It is a
	// fault, so it ends with the others.
	heavy bool
}

// heavyBoost reaches the runtime's limit for the share of time in which a goroutine sleeps at each point.
const heavyBoost = 32

// drawSchedulers returns a scheduler for each server. In half of the seeds, some servers are preempted heavily. The others
// then keep the clients busy, so that the slow servers have work.
func drawSchedulers(r *rand.Rand, servers int) []scheduler {
	schedulers := make([]scheduler, servers)
	heavy := 0
	if r.IntN(2) == 0 {
		heavy = 1 + r.IntN(servers)
	}
	for i := range schedulers {
		s := &schedulers[i]
		s.heavy = i < heavy
		if r.IntN(3) == 0 {
			s.priorities = fmt.Sprintf("%d/%d", 1+r.IntN(5), logUniform(r, 1<<6, 1<<18))
		}
		if r.IntN(2) == 0 {
			s.delays = fmt.Sprint(logUniform(r, 1<<4, 1<<12))
		}
		if r.IntN(3) != 0 || s.heavy {
			s.interrupts = fmt.Sprintf("%d/%d/%d", 1+r.IntN(1<<30), logUniform(r, 1, 8), logUniform(r, 1, 256))
		}
	}
	return shuffled(r, schedulers)
}

// env returns the environment for a process that starts while faults occur for the given time.
func (s scheduler) env(faulty time.Duration) []string {
	if s.heavy && faulty > 0 {
		s.interrupts += fmt.Sprintf("/%d/%d", heavyBoost, faulty.Milliseconds())
	}
	return []string{build.PrioritiesEnv + "=" + s.priorities, build.DelayEnv + "=" + s.delays, build.InterruptsEnv + "=" + s.interrupts}
}
