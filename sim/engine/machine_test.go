//go:build gate

package engine

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A panic is remembered regardless of how much output follows it.
func TestGuestPanicIsRecorded(t *testing.T) {
	var l lines
	l.add([]byte("2031 [ERR] panic: not at the beginning\n"), func([]byte) {})
	assert.False(t, l.panicked)
	l.add([]byte("panic: index out of ra"), func([]byte) {})
	assert.False(t, l.panicked, "the line is not whole")
	l.add([]byte("nge\n"), func([]byte) {})
	assert.True(t, l.panicked)
	for range 2 * keptLines {
		l.add([]byte("goroutine 1 [running]:\n"), func([]byte) {})
	}
	assert.True(t, l.panicked)
	l = lines{}
	l.add([]byte("fatal error: all goroutines are asleep - deadlock!\n"), func([]byte) {})
	assert.True(t, l.panicked)
}
