package replica

import (
	"context"
	"fmt"
	"time"

	"holdfast/kernel"
)

// Task is recurring work whose last success is recorded in the replicated state, as a label of the cluster. So the
// record survives restarts and leader changes.
type Task string

// The tasks.
const (
	TableBackup       Task = "last-backup"
	ScheduledSnapshot Task = "last-snapshot"
)

// LastSuccess returns when a task last succeeded on any member, or the zero time.
func (r *Replica) LastSuccess(task Task) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, r.Applied().Label(0, string(task))) // the zero time if there is no label
	return at
}

// RecordSuccess records that a task succeeded at the given time. The errors are those of Propose.
func (r *Replica) RecordSuccess(ctx context.Context, task Task, at time.Time) error {
	label := &kernel.SetLabel{Member: 0, Name: string(task), Value: at.UTC().Format(time.RFC3339Nano)}
	result, err := r.Propose(Internal(ctx), label)
	if err == nil && result.Err != nil {
		err = result.Err
	}
	if err != nil {
		return fmt.Errorf("record %s: %w", task, err)
	}
	return nil
}
