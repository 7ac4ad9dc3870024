package sim

import (
	"testing"

	"holdfast/sim/engine"
	"holdfast/wal"

	"github.com/stretchr/testify/assert"
)

// A process is allowed to exit with status 1 soon after a fault. Any other exit is a crash.
func TestExitAfterInjectedFaultIsNotReportedAsCrash(t *testing.T) {
	gaveUp := engine.Exit{Exited: true, Code: 1}
	at := int64(5e9)
	output := []string{"[ERROR] fatal: sync log: I/O error"}
	m := testNemesis(t).s.members[0]
	c := &m.cond
	assert.False(t, c.explainsExit(gaveUp, output, at), "for no reason")
	m.allowExit("a disk error", at)
	assert.True(t, c.explainsExit(gaveUp, output, at+1e9))
	assert.True(t, c.explainsExit(gaveUp, output, at+allowedExitNanos))
	assert.False(t, c.explainsExit(gaveUp, output, at+allowedExitNanos+1), "that was long ago")
	assert.False(t, c.explainsExit(engine.Exit{Exited: true}, output, at), "status 0 is not a failure exit")
	assert.False(t, c.explainsExit(engine.Exit{Exited: true, Code: 2}, output, at), "a panic")
	assert.False(t, c.explainsExit(engine.Exit{Code: 1}, output, at), "a trap")

	m.PausedUntil = at + 4e9
	m.allowExit("a disk error", at)
	assert.True(t, c.explainsExit(gaveUp, output, at+4e9+allowedExitNanos), "a process that has no turns cannot give up")
	m.cond = faultState{destroyed: corrupted}
	assert.False(t, c.explainsExit(gaveUp, output, at), "bit rot causes no I/O errors")
	output = []string{"open log: " + wal.ErrCorrupt.Error()}
	assert.True(t, c.explainsExit(gaveUp, output, 1<<60), "what is lost stays lost")
	assert.False(t, c.explainsExit(engine.Exit{Code: 1}, output, at), "but must not crash")
	m.allowExit("a disk error", at)
	assert.False(t, c.diskFaultExplainsExit(gaveUp, output, at), "a failed disk operation does not explain corrupt data")
	m.cond = faultState{misread: true}
	m.heal()
	assert.True(t, c.explainsExit(gaveUp, output, at), "a flipped bit does")
	assert.False(t, c.explainsExit(gaveUp, []string{"[ERROR] fatal: another error"}, at))
}

func TestFailedJoinIsExcusedOnlyForConnectionErrors(t *testing.T) {
	for message, want := range map[string]bool{
		"--join: join m1:2380: EOF; specify the peer address of a running member": true,
		"--join: join m1:2380: no response from m1:2380":                          true,
		"--join: join m1:2380: the peer is in another datacenter":                 false,
		"restore: no response from m1:2380":                                       false,
	} {
		assert.Equal(t, want, failedToReachJoinAddress(engine.Exit{Exited: true, Code: 1}, []string{message}), message)
	}
}

func TestExcuseCoversOnlyTheErrorThatEndedTheProcess(t *testing.T) {
	for name, c := range map[string]struct {
		output []string
		want   bool
	}{
		"returned error": {output: []string{"[INFO]  starting", "open log: I/O error"}, want: true},
		"fatal error":    {output: []string{"[ERROR] fatal: sync: I/O error"}, want: true},
		"joined errors":  {output: []string{"[ERROR] fatal: sync: I/O error", "close: closed"}, want: true},
		"later log line": {output: []string{"[ERROR] fatal: sync: I/O error", "[WARN]  peer is unreachable"}, want: true},
		"another error":  {output: []string{"open log: data on disk is corrupt"}},
		"survived error": {output: []string{"[WARN]  snapshot: I/O error", "[ERROR] fatal: data on disk is corrupt"}},
		"only a warning": {output: []string{"[WARN]  snapshot: I/O error"}},
		"no output":      {},
	} {
		assert.Equal(t, c.want, diskFaultErrors.covers(engine.Exit{Exited: true, Code: 1}, c.output), name)
	}
}
