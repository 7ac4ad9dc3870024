package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A closed listener frees its own entry in the table and those of the connections that were not
// accepted.
func TestClosedListenerFreesItsBacklog(t *testing.T) {
	p := singleProcess()
	l := &socket{state: listening, port: 7}
	waits := &socket{state: established, port: 7}
	require.True(t, p.sockets.add(p, l))
	require.True(t, p.sockets.add(p, waits))
	l.waiting = append(l.waiting, waits)
	l.close(0)
	assert.Zero(t, p.sockets.open)
	assert.Nil(t, p.sockets.get(waits.id))
}

// eventTap records the calls of a Tap.
type eventTap []string

func (e *eventTap) Sent(data []byte, _, _ int64, _ bool) int { return len(data) }
func (e *eventTap) Read(int64)                               { *e = append(*e, "read") }
func (e *eventTap) Blocked()                                 { *e = append(*e, "blocked") }
func (e *eventTap) Arrived(tag int, data []byte, unread bool) {
	*e = append(*e, fmt.Sprintf("%d %s %t", tag, data, unread))
}

// The dialer's end buffers no more than its receive window. Taps see both directions.
func TestReceiveWindowLimitsBuffering(t *testing.T) {
	const window = 10
	var out, in eventTap
	w := newWires(t, 2)
	w.machines[0].ReceiveWindow = window
	w.cfg.Tap = func(_, _ *Machine) (Tap, Tap) { return &out, &in }
	near, far := w.connect(w.listen(1), 0)
	w.send(near, "a")
	w.send(near, "sk")
	w.pass(time.Second)
	assert.Contains(t, far.p.String(), "2 sockets: 1 listening, 0 connecting, 1 established, 0 broken; 3 bytes unread")
	assert.Equal(t, "ask", w.read(far))
	text := strings.Repeat("answer", 3)
	assert.EqualValues(t, window, w.send(far, text))
	assert.EqualValues(t, -errAgain, w.send(far, text[window:]))
	w.pass(time.Second)
	assert.Equal(t, text[:window], w.read(near))
	w.pass(time.Second)
	assert.EqualValues(t, len(text)-window, w.send(far, text[window:]))
	w.pass(time.Second)
	assert.Equal(t, text[window:], w.read(near))
	assert.Equal(t, eventTap{"1 a false", "2 sk true", "read"}, out)
	assert.Equal(t, eventTap{"blocked", "10 answeransw false", "read", "8 eranswer false", "read"}, in)
}
