package kernel

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// RestoreJob describes a restore of several tables, one after another. It is part of the state, so that
// another member can carry the job on. The state machine knows who carries it out and whether it has ended.
// It does not know the meaning of Text. A nil RestoreJob stands for none.
type RestoreJob struct {
	// ID is the id of the job. It is not that of the restores of its tables.
	ID string
	// Revision counts the steps of all jobs, from 1 on. So the first step of a job cannot be repeated after another job.
	Revision uint64
	RestoreStep
}

// RestoreStep is a step of a job: its beginning, another member that carries it out, a table that is done, or
// its end. Its encoding is the Value of an OpRestoreStep. Its Text is appended to that of the job.
type RestoreStep struct {
	// Member is the id of the member that carries the job out.
	Member uint64
	// Anywhere says that any other member can carry it out, too.
	Anywhere bool
	Ended    bool
	// AnyRevision applies the step even if the job has advanced since it was proposed, so that a cancellation
	// cannot lose against a fast job. It requires RecoveryLevel, and is not stored in the job.
	AnyRevision bool
	Text        string
}

// RestoreJobLimit returns the maximum length in bytes of a job's text at a feature level.
func RestoreJobLimit(level int) int {
	if level < RecoveryLevel {
		return maxRestoreStepBytes
	}
	return MaxRestoreJobBytes
}

const (
	stepAnywhere = 1 << iota
	stepEnded
	stepAnyRevision
	stepFlagsEnd
)

// Job returns the last restore of several tables, nil without one.
func (s *State) Job() *RestoreJob { return s.job }

// Running reports whether there is a job that has not ended.
func (j *RestoreJob) Running() bool { return j != nil && !j.Ended }

// RestoreID returns the id for the restore of a table, which is named by its number in the job. That restore
// has to be completed before the next step.
func (j *RestoreJob) RestoreID(table int) string {
	return j.ID + "." + strconv.Itoa(table) + "." + strconv.FormatUint(j.Revision, 10)
}

// IsTable reports whether id is that of a restore of this table, at any revision of the job.
func (j *RestoreJob) IsTable(id string, table int) bool {
	return strings.HasPrefix(id, j.ID+"."+strconv.Itoa(table)+".")
}

// allows reports whether a restore with this id may begin. While the job runs, only the member that carries
// it out may restore anything. Afterwards it may not.
func (j *RestoreJob) allows(id string) bool {
	own := j != nil && strings.HasPrefix(id, j.ID+".")
	if j.Running() {
		return own && strings.HasSuffix(id, "."+strconv.FormatUint(j.Revision, 10))
	}
	return !own
}

func (r *RestoreStep) encode() string {
	flags := byte(0)
	if r.Anywhere {
		flags |= stepAnywhere
	}
	if r.Ended {
		flags |= stepEnded
	}
	if r.AnyRevision {
		flags |= stepAnyRevision
	}
	return string(appendString(binary.BigEndian.AppendUint64([]byte{flags}, r.Member), r.Text))
}

func (r *reader) restoreStep() (step RestoreStep) {
	flags := r.byte()
	if flags >= stepFlagsEnd {
		r.fail("the flags of a step")
	}
	return RestoreStep{
		Member: r.uint64(), Anywhere: flags&stepAnywhere != 0, Ended: flags&stepEnded != 0, AnyRevision: flags&stepAnyRevision != 0,
		Text: r.string(MaxRestoreJobBytes, true),
	}
}

// Next returns the command for the step that follows the current revision of the job. It may be repeated
// when its outcome is unknown. For the first step the job has an ID, and the Revision of the last job.
func (j *RestoreJob) Next(step RestoreStep) Command {
	return Command{Op: OpRestoreStep, Path: j.ID, PrevIndex: StoreIndex(j.Revision), Value: step.encode()}
}

// restoreStep applies an OpRestoreStep.
func (s *State) restoreStep(c *Command) *Error {
	r := reader{b: []byte(c.Value)}
	step := r.restoreStep()
	if err := r.end(); err != nil || c.Path == "" {
		return s.newError(CodeInvalidField, fmt.Sprint("a step of a restore: ", err))
	}
	next := RestoreJob{strings.Clone(c.Path), uint64(c.PrevIndex) + 1, step}
	next.AnyRevision = false
	if j := s.job; j != nil && j.ID == c.Path {
		repeated := (j.Revision == next.Revision || step.AnyRevision) && j.Member == step.Member && j.Ended == step.Ended && strings.HasSuffix(j.Text, step.Text)
		switch {
		case repeated:
			return nil
		case j.Ended || j.Revision != uint64(c.PrevIndex) && !step.AnyRevision:
			return s.newError(CodeRestoreEnded, c.Path)
		}
		next.Revision, next.Text = j.Revision+1, j.Text+step.Text
	} else {
		switch {
		case j.Running():
			return s.newError(CodeRestoreRunning, j.ID)
		case s.staging != nil:
			return s.newError(CodeRestoreRunning, s.staging.id)
		case j != nil && j.Revision != uint64(c.PrevIndex):
			return s.newError(CodeRestoreRunning, j.ID) // or it did since
		}
	}
	if limit := RestoreJobLimit(s.level); len(next.Text) > limit {
		return s.newError(CodeInvalidField, "the text of a restore is longer than "+strconv.Itoa(limit)+" bytes")
	}
	s.job, s.staging = &next, nil
	return nil
}

// appendJob appends the record of the job. Without one there is none, so that older builds can read the
// snapshot.
func (j *RestoreJob) appendJob(b []byte) []byte {
	if j == nil {
		return b
	}
	b = binary.AppendUvarint(appendString(append(b, recordJob), j.ID), j.Revision)
	return append(b, j.encode()...)
}

func (l *loader) job(r *reader) {
	l.s.job = &RestoreJob{r.string(MaxNameBytes, true), r.uvarint(), r.restoreStep()}
	if l.s.job.ID == "" || l.s.job.Revision == 0 {
		r.fail("a job")
	}
}
