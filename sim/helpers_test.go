package sim

import (
	"testing"

	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// idleGuest is a module whose processes wait forever.
const idleGuest = "\x00asm\x01\x00\x00\x00" +
	"\x01\x0c\x02\x60\x04\x7f\x7f\x7f\x7f\x01\x7f\x60\x00\x00" + // the types of poll_oneoff and _start
	"\x02\x26\x01\x16wasi_snapshot_preview1\x0bpoll_oneoff\x00\x00" +
	"\x03\x02\x01\x01\x05\x03\x01\x00\x01" + // one function and one page of memory
	"\x07\x0a\x01\x06_start\x00\x01" +
	"\x0a\x1e\x01\x1c\x00\x41\x08\x41\x01\x36\x02\x00\x41\x10\x41\x7f\x36\x02\x00" + // subscribe to reading descriptor -1
	"\x41\x00\x41\x30\x41\x01\x41\xd0\x00\x10\x00\x1a\x0b" // poll_oneoff(0, 48, 1, 80)

// testWorld returns a world whose processes do nothing.
func testWorld(t *testing.T, p plan.Plan) *world {
	t.Helper()
	runtime, err := engine.NewRuntime(t.Context(), "", []byte(idleGuest), []byte(idleGuest))
	require.NoError(t, err)
	w := newWorld(t.Context(), &Options{Runtime: runtime}, p, nil)
	t.Cleanup(func() {
		w.Close()
		assert.NoError(t, runtime.Close(t.Context()))
	})
	return w
}

// advance runs the events up to a virtual time.
func advance(t *testing.T, w *world, until int64) {
	t.Helper()
	require.NoError(t, w.Run(until, nil))
}

// reporter returns a stub process to use as the source of notes.
func reporter(m *machine) *process { return &process{Process: &engine.Process{}, m: m} }
