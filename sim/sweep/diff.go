package sweep

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/sim"
	"holdfast/sim/fault"
)

// Replay is one of the two decision logs that [Diff] compares.
type Replay struct {
	File    string        // file name, used in messages
	Options sim.Options   // Decisions is required; if Module is set, the log is also replayed
	Timeout time.Duration // real-time limit of a replay
	name    string
}

// Diff prints the differences between two decision logs. If modules are given, it also replays both logs and prints the
// first step that differs. A difference is not an error.
func Diff(ctx context.Context, a, b *Replay, stdout io.Writer) error {
	a.name = "A"
	b.name = "B"
	for _, s := range []*Replay{a, b} {
		d := s.Options.Decisions
		fmt.Fprintf(stdout, "%s  %s: seed=0x%x module=%s commit=%s nodes=%d faults=%d%s\n",
			s.name, s.File, d.Seed, recordedModules(d), cmp.Or(d.Commit, "unknown"),
			d.Plan.Nodes, len(d.Faults), recordedEnd(d))
	}
	changes := decisionChanges(a.Options.Decisions, b.Options.Decisions)
	for _, line := range changes {
		fmt.Fprintln(stdout, line)
	}
	if len(changes) == 0 {
		fmt.Fprintln(stdout, "the decisions are identical")
	}
	if a.Options.Module == nil {
		return nil
	}
	return compareRuns(ctx, a, b, stdout)
}

func recordedModules(d *sim.Decisions) string {
	if d.Before != "" {
		return d.Module + " before=" + d.Before
	}
	return d.Module
}

func recordedEnd(d *sim.Decisions) string {
	if !d.Unmodified {
		return " (edited)"
	}
	return fmt.Sprintf(" hash=0x%016x verdict=%s", d.Hash, d.Verdict)
}

// decisionChanges lists the differences in seed, plan and faults between two logs.
func decisionChanges(a, b *sim.Decisions) []string {
	var out []string
	if a.Seed != b.Seed {
		out = append(out, fmt.Sprintf("seed: 0x%x in A, 0x%x in B", a.Seed, b.Seed))
	}
	out = append(out, fieldChanges("plan", a.Plan, b.Plan)...)
	of := func(d *sim.Decisions, id int) *fault.Fault {
		if i := slices.IndexFunc(d.Faults, func(f fault.Fault) bool { return f.ID == id }); i >= 0 {
			return &d.Faults[i]
		}
		return nil
	}
	for i := range a.Faults {
		f := &a.Faults[i]
		switch g := of(b, f.ID); {
		case g == nil:
			out = append(out, "only in A: "+faultLine(f))
		default:
			out = append(out, fieldChanges(fmt.Sprintf("fault #%d (%s)", f.ID, f.Action), f, g)...)
		}
	}
	for i := range b.Faults {
		if of(a, b.Faults[i].ID) == nil {
			out = append(out, "only in B: "+faultLine(&b.Faults[i]))
		}
	}
	return out
}

func faultLine(f *fault.Fault) string {
	return fmt.Sprintf("%s #%d at %v", f.Name(), f.ID, f.Trigger.At)
}

// fieldChanges lists the fields that differ between two values of the same type, by JSON name.
func fieldChanges(what string, a, b any) []string {
	left := map[string]string{}
	right := map[string]string{}
	flatten("", a, left)
	flatten("", b, right)
	all := maps.Clone(left)
	maps.Copy(all, right)
	var out []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if left[name] != right[name] {
			out = append(out, fmt.Sprintf("%s: %s: %s in A, %s in B",
				what, name, cmp.Or(left[name], "nothing"), cmp.Or(right[name], "nothing")))
		}
	}
	return out
}

// flatten stores the JSON fields of v in to, using dotted paths for nested fields. Numbers keep their JSON
// representation.
func flatten(path string, v any, to map[string]string) {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // plans and faults contain only numbers and strings
	}
	dec := json.NewDecoder(strings.NewReader(string(text)))
	dec.UseNumber()
	var tree any
	if err := dec.Decode(&tree); err != nil {
		panic(err) // text was just produced by json.Marshal
	}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch x := v.(type) {
		case map[string]any:
			for k, one := range x {
				walk(strings.TrimPrefix(path+"."+k, "."), one)
			}
		case []any:
			for i, one := range x {
				walk(fmt.Sprintf("%s.%d", path, i), one)
			}
		default:
			to[path] = fmt.Sprint(x)
		}
	}
	walk(path, tree)
}
