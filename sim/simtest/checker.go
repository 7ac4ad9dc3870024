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
	"strings"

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
	ops     []*operation // ordered by their ends
	unknown []string     // inputs of the operations with unknown outcomes, in the order of their calls
	twin    []int        // for each of them, the previous equal one, or -1; equal inputs are used in order
	outputs []string     // some quoted outputs of the model for the last operation
	work    int
	err     error // the reason for giving up
}

// Limits on a check. They count steps instead of time, so that a verdict is the same on every machine.
const (
	maxGuesses = 2000
	maxWork    = 200_000_000 // in calls of the model, or the equivalent; a few seconds
)

var (
	errTooManyGuesses = errors.New("too many operations have unknown outcomes; print fail where possible, or use more objects")
	errTooMuchWork    = errors.New("there are too many operations; use more objects or fewer clients, " +
		"sleep between operations, or print fail where possible")
)

func newChecker(model Model, ops []*operation, greedy bool) *checker {
	c := &checker{model: model, greedy: greedy}
	c.ops = slices.SortedFunc(slices.Values(ops), func(a, b *operation) int { return cmp.Compare(a.end.At, b.end.At) })
	count := map[string]int{} // the length of c.unknown after the latest operation with an input
	for _, op := range c.ops {
		if op.outcome == "" {
			c.unknown = append(c.unknown, op.input)
			c.twin = append(c.twin, count[op.input]-1)
			count[op.input] = len(c.unknown)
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
		Init: func() any { return guesses{used: map[string][][]int{"": {nil}}} },
		Step: func(state, op, _ any) (bool, any) {
			after := c.step(state.(guesses), op.(*operation))
			return len(after.used) > 0, after
		},
		Equal: func(a, b any) bool {
			c.work += 100
			if c.greedy {
				return slices.Equal(a.(guesses).states(), b.(guesses).states())
			}
			return reflect.DeepEqual(a, b)
		},
		DescribeOperation: func(op, _ any) string { return op.(*operation).result() },
		DescribeState:     func(state any) string { return fmt.Sprintf("%q", state.(guesses).states()) },
	}
}

type guesses struct {
	available int                // length of a prefix of checker.unknown
	used      map[string][][]int // for each possible state, the minimal sets of indexes in checker.unknown that lead to it
}

func (g guesses) states() []string { return slices.Sorted(maps.Keys(g.used)) }

type guess struct {
	state    string
	used     []int
	siblings []string // the state to which each unknown operation leads from the previous guess; nil for a first guess
}

// add records a guess and returns true, unless a better one is known.
func (c *checker) add(to guesses, g guess) bool {
	sets := to.used[g.state]
	c.work += 10 + len(sets)*len(g.used)
	if slices.ContainsFunc(sets, func(other []int) bool { return isSubset(other, g.used) }) {
		return false
	}
	to.used[g.state] = append(slices.DeleteFunc(sets, func(other []int) bool { return isSubset(g.used, other) }), g.used)
	return true
}

func isSubset(a, b []int) bool {
	return !slices.ContainsFunc(a, func(i int) bool { return !slices.Contains(b, i) })
}

// step returns the guesses that remain after an operation, which can be preceded by any available operations.
func (c *checker) step(before guesses, op *operation) (after guesses) {
	defer func() {
		if cause := recover(); cause != nil { // in Porcupine's goroutine, it would end the test without a report
			c.err = fmt.Errorf("the model panicked: %v\n%s", cause, debug.Stack())
		}
	}()
	c.work += 100 + len(c.ops)/16 // Porcupine stores a bit for each operation in each step
	if op.outcome == "" && c.err == nil {
		return guesses{available: before.available + 1, used: before.used}
	}
	after = guesses{available: before.available, used: map[string][][]int{}}
	seen := guesses{used: map[string][][]int{}}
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
		if op == c.ops[len(c.ops)-1] && g.siblings == nil && len(c.outputs) < 3 && !slices.Contains(c.outputs, strconv.Quote(output)) {
			c.outputs = append(c.outputs, strconv.Quote(output))
		}
		if !c.greedy || n == 0 {
			queue = c.extend(queue, g, before.available, seen)
		}
	}
	return after
}

// extend appends the useful guesses in which one more of the available operations follows g.
func (c *checker) extend(queue []guess, g guess, available int, seen guesses) []guess {
	c.work += available
	states := make([]string, available)
	for i, input := range c.unknown[:available] {
		states[i], _ = c.model(g.state, input)
		overwrites := g.siblings != nil && g.siblings[i] == states[i] && c.twin[i] < 0
		if states[i] == g.state || overwrites || slices.Contains(g.used, i) || c.twin[i] >= 0 && !slices.Contains(g.used, c.twin[i]) {
			continue
		}
		if next := (guess{state: states[i], used: append(slices.Clip(g.used), i), siblings: states}); c.add(seen, next) {
			queue = append(queue, next)
		}
	}
	return queue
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

// explain lists the last successful operations of a history that its last operation has made non-linearizable.
func (c *checker) explain() string {
	const shown = 8
	last := c.ops[len(c.ops)-1]
	ops := slices.DeleteFunc(slices.Clone(c.ops), func(op *operation) bool { return op.outcome != "ok" && op != last })
	text := "its last successful operations:"
	for _, op := range ops[max(0, len(ops)-shown):] {
		text += fmt.Sprintf("\n%8.3fs to %.3fs %s %s", op.call.At.Seconds(), op.end.At.Seconds(), op.call.Host, op.result())
	}
	if last.outcome == "fail" {
		return text + ", but it took effect"
	}
	return text + ", but the model returns " + strings.Join(c.outputs, " or ")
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
