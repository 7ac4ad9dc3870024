package faults

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"slices"
)

// Environment is the name of the environment variable that contains the plan, in JSON.
const Environment = "HOLDFAST_FAULTS"

// MaxRules is the maximum number of rules in a plan.
const MaxRules = 64

// Plan specifies the faults to inject. Its size and snapshot fields override those in node.ReplicaConfig unless they are 0.
// Small values produce several segments and snapshots quickly.
type Plan struct {
	// Root is the absolute path of the data directory, as passed to the daemon.
	Root string `json:"root"`
	// Record is the absolute path of the directory in which synced data is recorded, or "" to disable recording. It
	// must be outside Root. Its previous contents are deleted.
	Record string `json:"record,omitempty"`
	// Rules are checked in order. The first rule that applies to an operation determines its
	// action.
	Rules []Rule `json:"rules,omitempty"`

	SegmentBytes        int    `json:"segment_bytes,omitempty"`
	SnapshotEntries     uint64 `json:"snapshot_entries,omitempty"`
	SnapshotCheckMillis int    `json:"snapshot_check_ms,omitempty"`
	TrailingBytes       uint64 `json:"trailing_bytes,omitempty"`
}

// Rule selects operations and specifies the fault to inject into them.
type Rule struct {
	// Op is the operation: create, mkdir, write, append (records of the log), sync, fill (the sync
	// of a full segment by tidwall/wal), syncdir, truncate, rename or remove. If it is empty, all
	// operations match.
	Op string `json:"op,omitempty"`
	// Path is a path.Match pattern for the path relative to Root. A rename is matched by its destination. An empty
	// pattern matches all paths.
	Path string `json:"path,omitempty"`
	// Nth selects one of the matching operations, counted from 1. 0 selects all.
	Nth int `json:"nth,omitempty"`
	// Onward also selects all matching operations after the Nth.
	Onward bool   `json:"onward,omitempty"`
	Do     Action `json:"do"`
}

// Action is a fault to inject into an operation.
type Action string

// The possible actions.
const (
	Kill      Action = "kill"       // SIGKILL before the operation
	KillAfter Action = "kill-after" // SIGKILL after the operation
	NoSpace   Action = "ENOSPC"     // fail with ENOSPC
	IOError   Action = "EIO"        // fail with EIO
	Hang      Action = "hang"       // never return
	Omit      Action = "omit"       // do nothing and report success
)

var (
	actions    = []Action{Kill, KillAfter, NoSpace, IOError, Hang, Omit}
	operations = []string{
		"", "create", "mkdir", "write", "append", "sync", "fill", "syncdir", "truncate", "rename", "remove",
	}
)

// parsePlan decodes and checks a plan.
func parsePlan(text string) (plan Plan, err error) {
	decoder := json.NewDecoder(bytes.NewReader([]byte(text)))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&plan); err != nil {
		return plan, fmt.Errorf("%s: %w; expected a JSON plan, see wal/faults", Environment, err)
	}

	validRecord := plan.Record == "" || path.IsAbs(plan.Record)
	if !path.IsAbs(plan.Root) || !validRecord {
		return plan, fmt.Errorf("%s: root %q and record %q must be absolute paths", Environment, plan.Root, plan.Record)
	}
	if len(plan.Rules) > MaxRules {
		return plan, fmt.Errorf("%s: %d rules exceed the limit of %d", Environment, len(plan.Rules), MaxRules)
	}
	for i, rule := range plan.Rules {
		// Match is called only to check the syntax of the pattern.
		_, patternErr := path.Match(rule.Path, "")
		known := slices.Contains(actions, rule.Do) && slices.Contains(operations, rule.Op)
		if !known || rule.Nth < 0 || patternErr != nil {
			return plan, fmt.Errorf("%s: rule %d: %+v: invalid operation, action, count or pattern; see wal/faults",
				Environment, i, rule)
		}
	}
	return plan, nil
}

// applies reports whether the rule applies to an operation. It increments *count if op and name match.
func (r Rule) applies(op, name string, count *int) bool {
	if r.Op != "" && r.Op != op {
		return false
	}
	if r.Path != "" {
		matched, err := path.Match(r.Path, name)
		if err != nil || !matched {
			return false
		}
	}
	*count++
	if r.Onward {
		return *count >= r.Nth
	}
	return r.Nth == 0 || *count == r.Nth
}
