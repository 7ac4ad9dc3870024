//go:build gate

package sim

import (
	"testing"

	"holdfast/sim/engine"

	"github.com/stretchr/testify/assert"
)

// A process is allowed to exit with status 1 soon after a fault. Any other exit is a crash.
func TestExitAfterInjectedFaultIsNotReportedAsCrash(t *testing.T) {
	gaveUp := engine.Exit{Exited: true, Code: 1}
	at := int64(5e9)
	m := &machine{}
	c := &m.cond
	assert.False(t, c.explainsExit(gaveUp, at), "for no reason")
	m.allowExit("a disk error", at)
	assert.True(t, c.explainsExit(gaveUp, at+1e9))
	assert.True(t, c.explainsExit(gaveUp, at+allowedExitNanos))
	assert.False(t, c.explainsExit(gaveUp, at+allowedExitNanos+1), "that was long ago")
	assert.False(t, c.explainsExit(engine.Exit{Exited: true}, at), "status 0 is not a failure exit")
	assert.False(t, c.explainsExit(engine.Exit{Exited: true, Code: 2}, at), "a panic")
	assert.False(t, c.explainsExit(engine.Exit{Code: 1}, at), "a trap")

	m.PausedUntil = at + 4e9
	m.allowExit("a disk error", at)
	assert.True(t, c.explainsExit(gaveUp, at+4e9+allowedExitNanos), "a process that has no turns cannot give up")
	m.cond = faultState{destroyed: corrupted}
	assert.True(t, c.explainsExit(gaveUp, 1<<60), "what is lost stays lost")
	assert.False(t, c.explainsExit(engine.Exit{Code: 1}, at), "but must not crash")
}
