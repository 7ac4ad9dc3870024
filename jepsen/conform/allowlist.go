package conform

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Difference allows one scenario to differ from its recording.
type Difference struct {
	// Scenario is the scenario's ID.
	Scenario string `json:"scenario"`
	// Where lists substrings of the failures that must occur, such as "body.state". Maybe lists substrings of failures
	// that may occur.
	Where  []string `json:"where"`
	Maybe  []string `json:"maybe"`
	Reason string   `json:"reason"`
}

// LoadDifferences reads a JSON list of differences.
func LoadDifferences(file string) (all []Difference, err error) {
	if err := readJSON(file, &all); err != nil {
		return nil, err
	}
	for _, d := range all {
		if d.Scenario == "" || d.Reason == "" || len(d.Where)+len(d.Maybe) == 0 {
			return nil, fmt.Errorf("%w: %s: scenario, where or reason is missing for %q", ErrScenario, file, d.Scenario)
		}
	}
	return all, nil
}

// Unexpected returns the failures that allowed does not cover; failures is keyed by scenario ID. It also returns
// allowed differences that did not occur, so that the list cannot become stale.
func Unexpected(failures map[string][]string, allowed []Difference) (problems []string) {
	failures = maps.Clone(failures)
	for _, d := range allowed {
		for _, part := range slices.Concat(d.Where, d.Maybe) {
			before := failures[d.Scenario]
			failures[d.Scenario] = slices.DeleteFunc(slices.Clone(before), func(f string) bool {
				return strings.Contains(f, part)
			})
			if len(failures[d.Scenario]) == len(before) && slices.Contains(d.Where, part) {
				problems = append(problems,
					fmt.Sprintf("%s: allowed to differ at %q, but does not; remove it from the list", d.Scenario, part))
			}
		}
	}
	for _, id := range sortedKeys(failures) {
		for _, failure := range failures[id] {
			problems = append(problems, id+": "+failure)
		}
	}
	return problems
}
