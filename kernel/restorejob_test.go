package kernel

import (
	"bytes"
	"strings"
	"testing"

	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A job goes on from step to step, whoever carries it out. What an earlier member still does has no effect.
func TestRestoreJobIgnoresFormerOwner(t *testing.T) {
	l := newLeader(t)
	node := string(appendNodeRecord(nil, tree.Node{Path: "/a", Created: 1, Modified: 1}))
	step := func(j *RestoreJob, step RestoreStep) *Error { return l.do(j.Next(step)).Err }
	stage := func(id string) *Error {
		return l.do(&StageChunk{RestoreID: id, Number: 1, Records: node}).Err
	}
	refused := func(code Code, cause string, err *Error) {
		t.Helper()
		require.NotNil(t, err)
		assert.Equal(t, code, err.Code)
		assert.Contains(t, err.Cause, cause)
	}
	first := &RestoreJob{ID: "j"}
	for range 2 { // its outcome may be unknown
		require.Nil(t, step(first, RestoreStep{Member: 1, Anywhere: true, Text: "a"}))
		assert.Equal(t,
			&RestoreJob{ID: "j", Revision: 1, RestoreStep: RestoreStep{Member: 1, Anywhere: true, Text: "a"}},
			l.s.View().Job)
	}
	refused(CodeRestoreRunning, "j", step(&RestoreJob{ID: "other"}, RestoreStep{}))
	refused(CodeRestoreRunning, "j", stage("a snapshot"))
	refused(CodeRestoreEnded, "j", step(first, RestoreStep{Member: 2, Text: "a"}))

	old := l.s.View().Job
	require.Nil(t, stage(old.RestoreID(0)))
	require.Nil(t, step(old, RestoreStep{Member: 2}))
	assert.Zero(t, l.s.Restoring(), "what the earlier member has staged is dropped")
	refused(CodeRestoreEnded, "j.0.1", l.do(&StageChunk{RestoreID: old.RestoreID(0), Number: 2, Records: node}).Err)
	refused(CodeRestoreRunning, "j", stage(old.RestoreID(0)))
	refused(CodeRestoreEnded, "j", step(old, RestoreStep{Member: 1, Text: "b"}))

	now := l.s.View().Job
	require.Nil(t, stage(now.RestoreID(0)))
	whole := snapshotBytes(t, l.s)
	l.s = restored(t, whole)
	assert.Equal(t, whole, snapshotBytes(t, l.s))
	require.Nil(t,
		l.do(&CommitRestore{
			RestoreID: now.RestoreID(0),
			Swap:      Swap{Table: RootTable, Chunks: 1, Sum: nextSum([32]byte{}, []byte(node))},
		}).Err)
	assert.True(t, now.IsTable(l.s.View().Restored, 0))
	assert.False(t, now.IsTable(l.s.View().Restored, 1))
	full := &leader{t: t, s: l.s.Copy(), index: l.index}
	long := RestoreStep{Text: strings.Repeat("x", maxRestoreStepBytes)}
	full.must(now.Next(long))
	refused(CodeInvalidField, "longer than", full.do(full.s.Job().Next(long)).Err)
	require.Nil(t, step(now, RestoreStep{Member: 2, Ended: true, Text: "b"}))
	ended := l.s.View().Job
	assert.Equal(t, "ab", ended.Text)
	assert.False(t, ended.Running())

	refused(CodeRestoreEnded, "j", step(ended, RestoreStep{Member: 2}))
	refused(CodeRestoreEnded, "j.1.3", stage(ended.RestoreID(1)))
	require.Nil(t, step(&RestoreJob{ID: "k", Revision: ended.Revision}, RestoreStep{Member: 1, Ended: true}))
	refused(CodeRestoreRunning, "k", step(first, RestoreStep{Member: 1, Anywhere: true, Text: "a"}))
	require.Nil(t, stage("a snapshot"))
	refused(CodeRestoreRunning, "a snapshot", step(&RestoreJob{ID: "next"}, RestoreStep{}))
	sn := l.s.Snapshot()
	sn.WithoutRestore()
	var archive bytes.Buffer
	_, err := sn.WriteTo(&archive)
	require.NoError(t, err)
	assert.Nil(t, restored(t, archive.Bytes()).View().Job, "an archive has no job of its cluster")
}
