package kernel

import (
	"strconv"
	"strings"
)

// RestoreJob tracks the sequential restore of several tables. It is replicated, so that another member can resume it.
type RestoreJob struct {
	// ID identifies the job. Each of its tables has a restore ID of its own; see [RestoreJob.RestoreID].
	ID string
	// Revision is incremented by every step and is not reset between jobs, so that a retry of a job's first step cannot
	// succeed after a later job.
	Revision uint64
	RestoreStep
}

// RestoreStep is one update of a job: its start, a takeover by another member, a completed table, or its end.
type RestoreStep struct {
	// Member is the ID of the member that runs the job.
	Member uint64
	// Anywhere allows any other member to take the job over.
	Anywhere bool
	Ended    bool
	// AnyRevision applies the step even if the job has advanced since it was proposed, so that a cancellation cannot be
	// starved by a fast job. It is not stored in the job.
	AnyRevision bool
	// Text is appended to the text of the job, and is opaque to the state machine. It is at most 1 MiB per step and
	// MaxRestoreJobBytes in total.
	Text string
}

// Running reports whether the job is in progress. It returns false for a nil job.
func (j *RestoreJob) Running() bool { return j != nil && !j.Ended }

// RestoreID returns the restore ID for the table with the given position in the job. It is valid until the next step.
func (j *RestoreJob) RestoreID(table int) string {
	return j.ID + "." + strconv.Itoa(table) + "." + strconv.FormatUint(j.Revision, 10)
}

// IsTable reports whether id is a RestoreID of this table, at any revision of the job.
func (j *RestoreJob) IsTable(id string, table int) bool {
	return strings.HasPrefix(id, j.ID+"."+strconv.Itoa(table)+".")
}

// allows reports whether a restore with this ID may start. A running job allows only the restores of its current
// revision. A job that has ended allows all restores except its own.
func (j *RestoreJob) allows(id string) bool {
	own := j != nil && strings.HasPrefix(id, j.ID+".")
	if j.Running() {
		return own && strings.HasSuffix(id, "."+strconv.FormatUint(j.Revision, 10))
	}
	return !own
}

// AdvanceJob starts or advances a [RestoreJob], and discards any staged data. It is idempotent. It fails with
// CodeRestoreRunning during another restore, and with CodeRestoreEnded if the job has ended or moved on.
type AdvanceJob struct {
	Authorization
	JobID string
	// Revision is the RestoreJob.Revision that this step follows.
	Revision uint64
	Step     RestoreStep
}

// Next returns the command for the step that follows the job's current revision. For the first step, j has a new ID
// and the Revision of the previous job.
func (j *RestoreJob) Next(step RestoreStep) *AdvanceJob {
	return &AdvanceJob{JobID: j.ID, Revision: j.Revision, Step: step}
}

func (*AdvanceJob) opcode() opcode { return opAdvanceJob }

func (a *AdvanceJob) fields(c *codec) {
	number(c, &a.AccessRevision)
	c.job(&a.JobID, &a.Revision, &a.Step, maxRestoreStepBytes)
}

func (c *codec) job(id *string, revision *uint64, step *RestoreStep, textLimit int) {
	c.text("job ID", id, MaxNameBytes)
	c.require(*id != "", "job ID is empty")
	number(c, revision)
	c.flags(&step.Anywhere, &step.Ended, &step.AnyRevision)
	c.fixed(&step.Member)
	c.text("restore progress", &step.Text, textLimit)
}

// apply continues the current job if the command has its ID, and otherwise starts a new job.
func (a *AdvanceJob) apply(s *State) Result {
	current := s.job
	step := a.Step
	next := RestoreJob{ID: a.JobID, Revision: a.Revision + 1, RestoreStep: step}
	next.AnyRevision = false // an option of the command, which is not stored in the job

	switch {
	case current != nil && current.ID == a.JobID:
		sameStep := current.Member == step.Member && current.Ended == step.Ended &&
			strings.HasSuffix(current.Text, step.Text)
		mayBeApplied := current.Revision == next.Revision || step.AnyRevision
		if sameStep && mayBeApplied {
			return Result{} // a retry
		}
		movedOn := current.Revision != a.Revision && !step.AnyRevision
		if current.Ended || movedOn {
			return reject(CodeRestoreEnded, a.JobID)
		}
		next.Revision = current.Revision + 1
		next.Text = current.Text + step.Text
	// The remaining cases are the obstacles to starting a new job.
	case current.Running():
		return reject(CodeRestoreRunning, current.ID)
	case s.staging != nil:
		return reject(CodeRestoreRunning, s.staging.id)
	case current != nil && current.Revision != a.Revision:
		return reject(CodeRestoreRunning, current.ID) // another job ran after this command was proposed
	}
	if len(next.Text) > MaxRestoreJobBytes {
		return reject(CodeInvalidField, "the text of a restore is longer than "+strconv.Itoa(MaxRestoreJobBytes)+" bytes")
	}

	s.job = &next
	s.staging = nil
	return Result{}
}

// appendJob appends the snapshot record of j, or nothing if j is nil.
func (j *RestoreJob) appendJob(b []byte) []byte {
	if j == nil {
		return b
	}
	c := codec{out: append(b, recordJob)}
	c.job(&j.ID, &j.Revision, &j.RestoreStep, MaxRestoreJobBytes)
	return c.out
}
