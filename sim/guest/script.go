//go:build wasip1

package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"holdfast/sim/internal/note"
	"holdfast/transport/transporttest"
)

// script runs the steps of a drill that resumes after a power cut or a disk error.
//
// The steps are a function of the seed. The next process draws them again, skips those that were completed, and repeats the
// interrupted one. The function of a step must therefore neither use r nor change the description of a machine.
type script struct {
	drill    *drill
	progress note.Script
	r        *rand.Rand
	// position is the number of the current step, and interrupted that of the step at which this process resumes, or 0.
	position, interrupted int
	// resume starts the nodes that were running before the interrupted step.
	resume func()
}

// load initializes the script from the arguments of the process.
func (s *script) load(args []string, resume func()) error {
	s.progress.Acknowledged = map[string][]string{}
	if len(args) != 2 || json.Unmarshal([]byte(args[0]), &s.progress) != nil {
		return fmt.Errorf("guest: invalid arguments %q; expected SCRIPT KNOBS", args)
	}
	s.drill = &drill{knobs: args[1], memory: transporttest.NewMemory()}
	s.resume = resume
	s.interrupted = s.progress.Step
	s.r = rand.New(rand.NewPCG(s.progress.Seed, 0))
	s.drill.memory.SetRoundTrip(oneOf(s.r, 0, time.Millisecond, 10*time.Millisecond))
	return nil
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func shuffled[T any](r *rand.Rand, list []T) []T {
	list = slices.Clone(list)
	r.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// step runs the next step, unless an earlier process has completed it.
func (s *script) step(description string, run func()) {
	s.position++
	if s.position < s.interrupted {
		return
	}
	if s.position == s.interrupted {
		s.resume()
	}
	s.progress.Step = s.position
	note.Send(note.Progress, s.progress.Arg())
	fmt.Fprintf(os.Stderr, "drill: step %d: %s\n", s.position, description)
	run()
}

// interruptibleStep is like step, but lets the simulator aim a power cut or a disk error at this step and the next ones.
func (s *script) interruptibleStep(description string, run func()) {
	s.step(description, func() {
		note.Send(note.Interruptible, "")
		run()
	})
}
