package schedule

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/replica"
)

// Task identifies a recurring job. Its last success is stored as a cluster label, which survives restarts and leader
// changes.
type Task string

// Tasks whose last success is recorded.
const (
	TableBackup       Task = kernel.LabelLastBackup
	ScheduledSnapshot Task = kernel.LabelLastSnapshot
)

// LastSuccess returns when the task last succeeded on any member, or the zero time. inLineage reports whether that was in
// the current lineage, rather than before a recovery or an offline restore.
func (t Task) LastSuccess(r *replica.Replica) (at time.Time, inLineage bool) {
	view := r.Applied()
	text, lineage, _ := strings.Cut(view.Label(0, string(t)), " ")
	at, _ = time.Parse(time.RFC3339Nano, text) // a missing label yields the zero time
	return at, lineage == view.Lineage.String()
}

// RecordSuccess records that the task succeeded at the given time. It returns the same errors as
// [replica.Replica.Propose].
func (t Task) RecordSuccess(ctx context.Context, r *replica.Replica, at time.Time) error {
	value := at.UTC().Format(time.RFC3339Nano) + " " + r.Applied().Lineage.String()
	if err := setLabel(ctx, r, string(t), value); err != nil {
		return fmt.Errorf("record %s: %w", t, err)
	}
	return nil
}

// setLabel sets a cluster label.
func setLabel(ctx context.Context, r *replica.Replica, name, value string) error {
	result, err := r.Propose(ctx, replica.Internal(), &kernel.SetLabel{Name: name, Value: value})
	if err == nil && result.Err != nil {
		return result.Err
	}
	return err
}
