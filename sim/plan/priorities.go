package plan

import "fmt"

// Values of Options.Schedule, which selects how a member's next runnable goroutine is chosen.
const (
	// ScheduleUniform picks a runnable goroutine uniformly at random.
	ScheduleUniform = "uniform"
	// SchedulePriority picks the runnable goroutine with the highest priority. See Priorities.
	SchedulePriority = "priority"
)

// Priorities configures priority-based goroutine scheduling in the members. The zero value selects uniform scheduling.
type Priorities struct {
	Steps  int64 `json:"steps"`  // length of a round, after which all priorities are reassigned
	Points int64 `json:"points"` // times per round that the running goroutine drops to the lowest priority
}

// Limits on the fields of Priorities.
const (
	maxSteps  = 1 << 20
	maxPoints = 5
)

// drawPriorities chooses the scheduling policy. One run in three uses priorities, with a log-uniform round length.
// Short rounds expose bugs that depend on a few nearby context switches, and long rounds expose bugs that require
// starving a goroutine.
func drawPriorities(s seed, requested string) Priorities {
	if requested == ScheduleUniform || requested == "" && !s.enables("priorities", 33) {
		return Priorities{}
	}
	r := s.stream("priorities")
	return Priorities{Steps: logUniform[int64](r, 1<<6, 1<<18), Points: uniform[int64](r, 1, maxPoints)}
}

// Variable returns the value for build.PrioritiesEnv.
func (p Priorities) Variable() string { return fmt.Sprintf("%d/%d", p.Points, p.Steps) }

// String describes the scheduling policy for the run's header.
func (p Priorities) String() string {
	if p == (Priorities{}) {
		return ScheduleUniform
	}
	return fmt.Sprintf("%s, %d points in rounds of %d steps", SchedulePriority, p.Points, p.Steps)
}
