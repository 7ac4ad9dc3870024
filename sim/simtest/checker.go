package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"runtime/debug"
	"slices"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"
)

// checker decides with Porcupine whether the operations on one object are linearizable.
//
// Porcupine would try every subset of the operations with unknown outcomes. Instead, such an operation ends at its call,
// and only becomes available. The state is a set of guesses about which available operations have taken effect. A guess is
// dropped if another reaches the same state with a subset of its operations, because that one can still use the rest.
// This changes no verdict.
//
// A greedy checker keeps a single guess, and uses an unknown operation only if the next output requires it. It is much
// faster, and accepts most linearizable histories, but its rejection proves nothing.
type checker struct {
	model   Model
	greedy  bool
	ops     []*operation     // ordered by their ends
	unknown map[string][]int // for each input, the indexes in ops of the operations with unknown outcomes
	inputs  []string         // the keys of unknown, in the order of their first calls
	work    int
	err     error // the reason for giving up

	// The longest order after which the last operation had the wrong output: its length, the quoted output of the model,
	// and the unknown operations that it required.
	longest  int
	expected string
	required usage
}

// Limits on a check. They count steps instead of time, so that a verdict is the same on every machine.
const (
	maxGuesses       = 2000
	maxGreedyGuesses = 100 // after that, only single unknown operations are tried
	maxWork          = 1e8 // in calls of a simple model, or the equivalent; a few seconds
)

var (
	errTooManyGuesses = errors.New("too many operations have unknown outcomes; " + reduceUnknowns)
	errTooMuchWork    = errors.New("there are too many possible orders; use fewer clients, sleep longer between operations, " + reduceUnknowns)
)

const reduceUnknowns = "print fail where possible, write unique values, or use more objects"

func newChecker(model Model, ops []*operation, greedy bool) *checker {
	c := &checker{model: model, greedy: greedy, unknown: map[string][]int{}}
	c.ops = slices.SortedFunc(slices.Values(ops), func(a, b *operation) int { return cmp.Compare(a.end.At, b.end.At) })
	for i, op := range c.ops {
		if op.outcome == "" {
			if c.unknown[op.input] == nil {
				c.inputs = append(c.inputs, op.input)
			}
			c.unknown[op.input] = append(c.unknown[op.input], i)
		}
	}
	return c
}

// check returns an error if it gives up.
func (c *checker) check() (bool, error) {
	return porcupine.CheckOperations(c.porcupineModel(), c.history()), c.err
}

func (c *checker) history() (history []porcupine.Operation) {
	for _, op := range c.ops {
		if op.outcome != "fail" {
			client, _ := strconv.Atoi(op.call.Host[1:]) // always c1, c2 and so on
			history = append(history, porcupine.Operation{ClientId: client - 1, Input: op, Call: int64(op.call.At), Return: int64(op.end.At)})
		}
	}
	return history
}

func (c *checker) porcupineModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return guesses{available: -1, used: map[string][]usage{"": {{}}}} },
		Step: func(state, op, _ any) (bool, any) {
			after := c.step(state.(guesses), op.(*operation))
			return len(after.used) > 0, after
		},
		Equal: func(a, b any) bool {
			c.work += 50
			if c.greedy {
				return slices.Equal(a.(guesses).states(), b.(guesses).states())
			}
			return reflect.DeepEqual(a, b)
		},
		DescribeOperation: func(op, _ any) string { return op.(*operation).result() },
		DescribeState:     func(state any) string { return fmt.Sprintf("%q", state.(guesses).states()) },
	}
}

// usage counts the unknown operations that have taken effect, by input. Operations with equal inputs are used in order.
type usage map[string]int

func (u usage) within(other usage) bool {
	for input, n := range u {
		if n > other[input] {
			return false
		}
	}
	return true
}

type guesses struct {
	steps     int                // successful operations so far
	available time.Duration      // the call of the latest available operation, or -1
	used      map[string][]usage // for each possible state, the minimal usages that lead to it
}

func (g guesses) states() []string { return slices.Sorted(maps.Keys(g.used)) }

type guess struct {
	state    string
	used     usage
	siblings []string // the state to which each of checker.inputs leads from the previous guess; nil for a first guess
}

// add records a guess and returns true, unless a better one is known.
func (c *checker) add(to guesses, g guess) bool {
	known := to.used[g.state]
	c.work += 10 + (1+len(known))*(2+len(g.used))
	if slices.ContainsFunc(known, func(other usage) bool { return other.within(g.used) }) {
		return false
	}
	to.used[g.state] = append(slices.DeleteFunc(known, g.used.within), g.used)
	return true
}

// step returns the guesses that remain after an operation, which can be preceded by any available operations.
func (c *checker) step(before guesses, op *operation) (after guesses) {
	defer func() {
		if cause := recover(); cause != nil { // in Porcupine's goroutine, it would end the test without a report
			c.err = fmt.Errorf("the model panicked: %v\n%s", cause, debug.Stack())
		}
	}()
	c.work += 50 + len(c.ops)/32 // Porcupine stores a bit for each operation in each step
	if op.outcome == "" && c.err == nil {
		return guesses{steps: before.steps, available: op.call.At, used: before.used}
	}
	after = guesses{steps: before.steps + 1, available: before.available, used: map[string][]usage{}}
	seen := guesses{available: before.available, used: map[string][]usage{}}
	var queue []guess
	for _, state := range before.states() {
		for _, used := range before.used[state] {
			queue = append(queue, guess{state: state, used: used})
			c.add(seen, queue[len(queue)-1])
		}
	}
	for n := 0; n < len(queue) && c.canContinue(len(queue)); n++ {
		g := queue[n]
		next, output := c.model(g.state, op.input)
		if output == op.output && c.add(after, guess{state: next, used: g.used}) && c.greedy {
			break
		}
		if output != op.output && op == c.ops[len(c.ops)-1] && after.steps > c.longest {
			c.longest = after.steps
			c.expected = strconv.Quote(output)
			c.required = g.used
		}
		if !c.greedy || len(queue) < maxGreedyGuesses {
			queue = append(queue, c.extend(g, seen)...)
		}
	}
	return after
}

// extend returns the useful guesses in which one more available operation follows g, and adds them to seen.
func (c *checker) extend(g guess, seen guesses) (useful []guess) {
	c.work += len(c.inputs)
	states := make([]string, len(c.inputs))
	for i, input := range c.inputs {
		unused := c.unknown[input][g.used[input]:]
		if len(unused) == 0 || c.ops[unused[0]].call.At > seen.available {
			continue
		}
		states[i], _ = c.model(g.state, input)
		if states[i] == g.state || g.siblings != nil && g.siblings[i] == states[i] { // it has no effect, or overwrites the previous one
			continue
		}
		next := guess{state: states[i], used: maps.Clone(g.used), siblings: states}
		next.used[input]++
		if c.add(seen, next) {
			useful = append(useful, next)
		}
	}
	return useful
}

func (c *checker) canContinue(guesses int) bool {
	switch {
	case c.err != nil:
	case guesses > maxGuesses && !c.greedy:
		c.err = errTooManyGuesses
	case c.work > maxWork:
		c.err = errTooMuchWork
	}
	return c.err == nil
}

// explain lists the last operations that took effect, in a history that its last operation has made non-linearizable.
func (c *checker) explain() string {
	const shown = 8
	last := c.ops[len(c.ops)-1]
	var ops []*operation
	for i, op := range c.ops {
		if op.outcome == "ok" || op == last || slices.Contains(c.unknown[op.input][:c.required[op.input]], i) {
			ops = append(ops, op)
		}
	}
	text := "the last operations that took effect:"
	for _, op := range ops[max(0, len(ops)-shown):] {
		text += fmt.Sprintf("\n%8.3fs to %.3fs %s %s", op.call.At.Seconds(), op.end.At.Seconds(), op.call.Host, op.result())
	}
	switch {
	case last.outcome == "fail":
		return text + ", but it took effect"
	case c.expected == "":
		return text + ", but its effect contradicts the others"
	}
	return text + ", but the model returns " + c.expected
}

// draw writes Porcupine's picture of the history to an HTML file.
func (c *checker) draw(path string, log []Line) error {
	c.work = 0
	_, info := porcupine.CheckOperationsVerbose(c.porcupineModel(), c.history(), 0)
	for _, l := range log {
		if l.Host == faultHost {
			info.AddAnnotations([]porcupine.Annotation{{Tag: "faults", Start: int64(l.At), Description: l.Text}})
		}
	}
	return porcupine.VisualizePath(c.porcupineModel(), info, path)
}
