//go:build unix

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// Injector executes a plan. Its methods may be called concurrently.
type Injector struct {
	plan     Plan
	appendMu sync.Mutex // held while tidwall/wal appends

	mu     sync.Mutex // locked after appendMu
	counts []int      // number of matching operations for each rule
	record *recorder
}

// FromEnvironment returns the injector of this process, or nil if the environment contains no plan.
// If the plan is invalid, the process exits with code 2.
var FromEnvironment = sync.OnceValue(func() *Injector {
	text, ok := os.LookupEnv(Environment)
	if !ok {
		return nil
	}
	plan, err := parsePlan(text)
	var i *Injector
	if err == nil {
		i, err = New(plan)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "holdfast: %v\n", err)
		os.Exit(2)
	}
	return i
})

// New creates an injector. If plan.Record is set, it starts a record in which all existing files under plan.Root count
// as durable.
func New(plan Plan) (*Injector, error) {
	i := &Injector{plan: plan, counts: make([]int, len(plan.Rules))}
	if plan.Record == "" {
		return i, nil
	}
	var err error
	i.record, err = newRecorder(plan.Root, plan.Record)
	return i, err
}

// Plan returns the plan that the injector executes.
func (i *Injector) Plan() Plan { return i.plan }

// Do runs do, which performs the operation op on path, and injects the fault of the first rule that applies. After a
// successful sync or syncdir, it records the contents that the file or directory had before the call.
func (i *Injector) Do(op, path string, do func() error) error {
	return i.do(op, path, do, i.killOutsideAppend)
}

// Append is like Do, but for a tidwall/wal append to the last segment, whose file is path. If the append fills the
// segment, tidwall/wal also syncs it and creates the next one. filled reports whether that happened, and undo removes
// the new segment. Kills triggered by other goroutines wait for Append to return, because that sync is recorded only at
// the end.
func (i *Injector) Append(path string, do func() error, filled func() (bool, error), undo func() error) error {
	i.appendMu.Lock()
	defer i.appendMu.Unlock()
	kill := func() {
		full, err := filled()
		if err == nil && full {
			err = undo()
		}
		i.kill(err)
	}
	if err := i.do("append", path, do, kill); err != nil {
		return err
	}

	full, err := filled()
	if err != nil || !full {
		return err
	}
	// tidwall/wal has already synced the full segment, so this only applies the rules and records the sync.
	return i.do("fill", path, func() error { return nil }, kill)
}

// do runs an operation, unless a rule replaces it with a fault, and records what it has made durable. kill ends the
// process and does not return.
func (i *Injector) do(op, path string, operation func() error, kill func()) error {
	switch action := i.nextAction(op, path); action {
	case Kill:
		kill()
	case KillAfter:
		if err := operation(); err != nil {
			return err
		}
		kill()
	case NoSpace:
		return &os.PathError{Op: op, Path: path, Err: syscall.ENOSPC}
	case IOError:
		return &os.PathError{Op: op, Path: path, Err: syscall.EIO}
	case Hang:
		select {}
	case Omit:
		return nil
	}

	// No rule applies. Capture the data first, because a sync covers only what was written before it.
	save, err := i.capture(op, path)
	if err != nil {
		return err
	}
	if err := operation(); err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	return save()
}

// relative returns path relative to the plan's root, and reports whether path is under the root.
func (i *Injector) relative(path string) (name string, inside bool) {
	name, err := filepath.Rel(i.plan.Root, path)
	if err != nil {
		return path, false
	}
	return filepath.ToSlash(name), filepath.IsLocal(name)
}

// nextAction counts an operation, and returns the action of the rule that applies to it, or "".
func (i *Injector) nextAction(op, path string) Action {
	name, _ := i.relative(path)
	i.mu.Lock()
	defer i.mu.Unlock()
	for ruleIndex, rule := range i.plan.Rules {
		if !rule.applies(op, name, &i.counts[ruleIndex]) {
			continue
		}
		if i.record != nil {
			i.record.logAction(fmt.Sprintf("%s: %s %s", rule.Do, op, name))
		}
		return rule.Do
	}
	return ""
}

// killOutsideAppend kills the process as soon as no append is in progress.
func (i *Injector) killOutsideAppend() {
	i.appendMu.Lock()
	i.kill(nil)
}

// kill sends SIGKILL to the process, holding i.mu so that the record is not left partly written. If err, the result of
// preparing for the kill, is not nil, kill panics instead.
func (i *Injector) kill(err error) {
	i.mu.Lock()
	if err == nil {
		err = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	if err != nil {
		panic(err)
	}
	select {} // wait for the signal to arrive
}

// capture reads the data that a sync is about to make durable, and returns a function that records it.
func (i *Injector) capture(op, path string) (save func() error, err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	_, underRoot := i.relative(path)
	if i.record != nil && underRoot {
		switch op {
		case "sync", "fill":
			return i.record.captureFile(path)
		case "syncdir":
			return i.record.captureDirectory(path)
		}
	}

	// Any other operation makes nothing durable, or is not recorded.
	return func() error { return nil }, nil
}
