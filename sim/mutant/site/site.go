package site

import (
	"cmp"
	"strconv"
	"sync/atomic"
)

// Env is the environment variable that selects a mutant, by ID, outside the simulator.
const Env = "SIM_MUTANT"

// Import is the declaration that instrumented files add after their package clause.
const Import = `; import mutants "holdfast/sim/mutant/site"`

// Declaration returns the source code that declares a variable as a site of a mutant.
func Declaration(variable, id string) string {
	return "\nvar " + variable + " = mutants.Site{Name: " + strconv.Quote(Name(id)) + "}\n"
}

// Name returns the [Site.Name] of a mutant. It is distinctive enough to search for in a module.
func Name(id string) string { return "<mutant " + id + ">" }

// Site is a place at which a mutant differs from the original code. It is safe for concurrent use.
type Site struct {
	Name string

	// These fields avoid repeated calls to the host.
	executed atomic.Bool
	queried  atomic.Bool
	selected atomic.Bool
}

// Active reports whether to execute the mutant instead of the original code.
func (s *Site) Active() bool { return s.activeIf(true) }

// Negate returns the condition, or its negation in the mutant.
func (s *Site) Negate(condition bool) bool { return condition != s.Active() }

// Ignore returns the condition, or false in the mutant.
func (s *Site) Ignore(condition bool) bool { return !s.activeIf(condition) && condition }

// Assume returns the condition, or true in the mutant.
func (s *Site) Assume(condition bool) bool { return s.activeIf(!condition) || condition }

// Compare is like [cmp.Compare], but in the mutant it returns tie for equal operands.
func Compare[T cmp.Ordered](s *Site, a, b T, tie int) int {
	if s.activeIf(a == b) {
		return tie
	}
	return cmp.Compare(a, b)
}

// activeIf records an execution of the site, and reports whether the mutant both differs this time and is selected.
func (s *Site) activeIf(differs bool) bool {
	switch {
	case s.queried.Load():
	case differs:
		s.selected.Store(report(s.Name, true))
		s.queried.Store(true)
	case !s.executed.Load():
		s.executed.Store(true)
		report(s.Name, false)
	}
	return differs && s.selected.Load()
}
