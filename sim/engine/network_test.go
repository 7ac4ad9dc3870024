package engine

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// wires is a network of stub processes whose socket calls are made by the test.
type wires struct {
	*World
	t *testing.T
}

func newWires(t *testing.T, machines int) *wires {
	t.Helper()
	w := &wires{t: t, World: NewWorld(t.Context(), testConfig)}
	for i := range machines {
		m := w.Add(&Machine{Name: memberName(i), IP: fmt.Sprintf("10.0.0.%d", i+1)})
		w.boot(m)
	}
	return w
}

// boot starts an idle stub process on a machine.
func (w *wires) boot(m *Machine) *Process {
	p := &Process{hooks: NopHooks{}, m: m, local: w.now}
	p.coroutine = newCoroutine(func() {
		for p.coroutine.yield() {
		}
	})
	p.sockets.init()
	p.readiness.fd = testReadinessFD
	m.proc = p
	w.t.Cleanup(p.coroutine.stop)
	return p
}

// pass advances virtual time.
func (w *wires) pass(d time.Duration) {
	w.t.Helper()
	require.NoError(w.t, w.Run(w.now+int64(d), nil))
	for _, m := range w.machines {
		if m.proc != nil {
			m.proc.local = max(m.proc.local, w.now)
		}
	}
}

func (w *wires) dial(from, to int) *socket {
	w.t.Helper()
	s, errno := w.net.dial(w.machines[from].proc, fmt.Sprintf("10.0.0.%d:7", to+1))
	require.Zero(w.t, errno)
	return s
}

func (w *wires) listen(m int) *socket {
	w.t.Helper()
	l, errno := w.net.listen(w.machines[m].proc, ":7")
	require.Zero(w.t, errno)
	return l
}

// connect dials a listener and returns both endpoints.
func (w *wires) connect(l *socket, from int) (near, far *socket) {
	w.t.Helper()
	near = w.dial(from, l.m.Index)
	w.pass(time.Second)
	require.Equal(w.t, established, near.state)
	require.NotEmpty(w.t, l.waiting)
	far = l.waiting[0]
	l.waiting = l.waiting[1:]
	far.accepted = true
	return near, far
}

func (w *wires) send(s *socket, text string) int32 { return s.send([]byte(text), s.m.proc.local) }

// read returns all data that has arrived, followed by an errno or "EOF".
func (w *wires) read(s *socket) string {
	text := ""
	b := make([]byte, 100)
	for {
		n := s.recv(b, s.m.proc.local)
		switch {
		case n > 0:
			text += string(b[:n])
		case n == 0:
			return text + "EOF"
		case n == -errAgain:
			return text
		default:
			return fmt.Sprintf("%serrno %d", text, -n)
		}
	}
}

const (
	gotReset   = "errno 15"
	gotTimeout = "errno 73"
	// gotKeepAlive is a time after which every keep-alive has been sent.
	gotKeepAlive = keepAliveMaxNanos + time.Second
)

func TestErrnosMatchWASI(t *testing.T) {
	assert.Equal(t, gotReset, fmt.Sprintf("errno %d", errConnReset))
	assert.Equal(t, gotTimeout, fmt.Sprintf("errno %d", errTimedOut))
}

// A one-way cut does not affect the other direction. Blocked data is retransmitted.
func TestOneWayPartitionDoesNotBlockReverseDirection(t *testing.T) {
	w := newWires(t, 2)
	a, b := w.connect(w.listen(1), 0)
	w.net.SetCondition(0, 1, Condition{Cut: true})
	w.send(a, "ask")
	w.send(b, "answer")
	w.pass(10 * time.Second)
	assert.Equal(t, "", w.read(b))
	assert.Equal(t, "answer", w.read(a))
	w.send(a, " more")
	w.net.SetCondition(0, 1, Condition{})
	w.pass(time.Second)
	assert.Equal(t, "ask more", w.read(b))
	assert.Equal(t, 1, w.stats.Blocked)
}

// If a connection is reset during a cut, neither pending data nor the reset is retransmitted. The peer detects the
// reset on its next write or keep-alive.
func TestResetDuringPartitionIsNotRetransmitted(t *testing.T) {
	for _, sends := range []bool{true, false} {
		w := newWires(t, 2)
		a, b := w.connect(w.listen(1), 0)
		w.net.SetCondition(0, 1, Condition{Cut: true})
		w.send(a, "held")
		w.send(b, "unread")
		w.pass(time.Second)
		a.close(w.now) // closing with unread data sends a reset
		w.pass(time.Second)
		assert.Equal(t, 1, w.stats.HalfOpen)
		w.pass(100 * time.Second) // the responses to keep-alives are also lost
		assert.Equal(t, "", w.read(b))
		assert.Greater(t, w.stats.HalfOpen, 1)
		w.net.SetCondition(0, 1, Condition{})
		if sends {
			w.pass(time.Microsecond)
			assert.Equal(t, "", w.read(b), "still half open")
			w.send(b, "anybody?")
			w.pass(time.Second)
		} else {
			w.pass(gotKeepAlive)
		}
		assert.Equal(t, gotReset, w.read(b))
	}
}

// A dial abandoned during a cut produces neither a connection nor a keep-alive afterward.
func TestDialCanceledDuringPartition(t *testing.T) {
	w := newWires(t, 2)
	l := w.listen(1)
	w.net.SetCondition(0, 1, Condition{Cut: true})
	a := w.dial(0, 1)
	w.pass(5 * time.Second)
	assert.Equal(t, connecting, a.state)
	a.close(w.now)
	w.pass(time.Second)
	assert.Empty(t, w.queue.events, "an orphaned connection still has pending events")
	w.net.SetCondition(0, 1, Condition{})
	w.pass(gotKeepAlive)
	assert.Empty(t, l.waiting)
}

// A clog delays everything and loses nothing: data and then the reset arrive, in order.
func TestCloggedLinkDelaysButLosesNothing(t *testing.T) {
	w := newWires(t, 2)
	a, b := w.connect(w.listen(1), 0)
	w.net.SetCondition(0, 1, Condition{Clogged: true})
	for i := range 5 {
		w.send(a, fmt.Sprint(i))
		w.pass(time.Second)
	}
	assert.Equal(t, "", w.read(b))
	w.net.SetCondition(0, 1, Condition{})
	w.pass(time.Millisecond)
	assert.Equal(t, "01234", w.read(b))

	w.net.SetCondition(0, 1, Condition{Clogged: true})
	a.abort()
	w.pass(gotKeepAlive)
	assert.Equal(t, "", w.read(b))
	assert.Zero(t, w.stats.HalfOpen)
	w.net.SetCondition(0, 1, Condition{})
	w.pass(time.Millisecond)
	assert.Equal(t, gotReset, w.read(b))
}

// Delayed connections pause for the given time and then resume. New connections are not affected.
func TestDelayPausesOnlyExistingConnections(t *testing.T) {
	w := newWires(t, 2)
	assert.Zero(t, w.net.DelayConns(0, 1, 1e9))
	l := w.listen(1)
	a, b := w.connect(l, 0)
	require.Equal(t, 1, w.net.DelayConns(0, 1, 6e9)) // connecting consumes one second of the delay
	c, d := w.connect(l, 0)
	w.send(a, "one")
	w.send(b, "two")
	w.send(c, "three")
	w.pass(4 * time.Second)
	assert.Equal(t, "", w.read(a)+w.read(b))
	assert.Equal(t, "three", w.read(d))
	w.pass(time.Second + time.Millisecond)
	assert.Equal(t, "two/one", w.read(a)+"/"+w.read(b))
}

// A slow link adds latency with a heavy tail.
func TestSlowLinkAddsHeavyTailedLatency(t *testing.T) {
	w := newWires(t, 2)
	plainly := int64(0)
	for range 1000 {
		plainly = max(plainly, w.net.latency(0, 1, 0))
	}
	assert.Less(t, plainly, 100*int64(time.Millisecond))
	w.net.SetCondition(0, 1, Condition{Times: 10, ExtraNanos: 1e9, TailNanos: 50e9})
	longest := int64(0)
	long := 0
	for range 5000 {
		d := w.net.latency(0, 1, 0)
		require.Greater(t, d, int64(1e9))
		longest = max(longest, d)
		if d > 6e9 {
			long++
		}
	}
	assert.Greater(t, longest, int64(20e9))
	assert.InDelta(t, 50, long, 30, "of 1000 segments ten get more than a tenth of the tail")
	assert.Less(t, w.net.latency(1, 0, 0), 100*int64(time.Millisecond), "the other direction")
}

// A lossy link delays data, keeps the order, and loses no byte. A reset may get lost.
func TestLossyLinkDeliversAllBytesInOrder(t *testing.T) {
	w := newWires(t, 2)
	l := w.listen(1)
	a, b := w.connect(l, 0)
	w.net.SetCondition(0, 1, Condition{LossPerMille: 300})
	want := ""
	for i := range 200 {
		text := fmt.Sprint(i, " ")
		require.Positive(t, w.send(a, text))
		want += text
		w.pass(time.Millisecond)
	}
	got := w.read(b)
	assert.Less(t, len(got), len(want))
	w.pass(20 * time.Second)
	assert.Equal(t, want, got+w.read(b))
	assert.InDelta(t, 85, w.stats.Lost, 40)

	w.net.SetCondition(0, 1, Condition{LossPerMille: 1000})
	w.send(a, "lost for good")
	a.abort()
	w.pass(100 * time.Second)
	assert.Equal(t, "", w.read(b))
	w.net.SetCondition(0, 1, Condition{})
	w.pass(gotKeepAlive)
	assert.Equal(t, gotReset, w.read(b))
}

// A flaky link breaks connections at both ends.
func TestFlakyLinkBreaksConnections(t *testing.T) {
	w := newWires(t, 2)
	l := w.listen(1)
	broken, sent := 0, 0
	w.net.SetCondition(0, 1, Condition{BreakPerMillion: 100_000})
	for range 50 {
		a := w.dial(0, 1)
		w.pass(time.Second)
		if a.state != established {
			broken++
			assert.Equal(t, int32(errConnReset), a.errno)
			continue
		}
		b := l.waiting[0]
		l.waiting = nil
		b.accepted = true
		for range 5 {
			sent++
			w.send(a, "x")
			w.pass(time.Second)
			if a.state == dead {
				broken++
				assert.Equal(t, gotReset, w.read(a))
				assert.Equal(t, gotReset, w.read(b))
				break
			}
		}
	}
	assert.Equal(t, broken, w.stats.Broken)
	assert.InDelta(t, (sent+50)/10, broken, float64(sent)/10)
}

// ResetConns resets only the connections between the two machines. If half is set, the peer is not notified.
func TestResetAffectsOnlyGivenMachines(t *testing.T) {
	w := newWires(t, 3)
	l := w.listen(1)
	a, b := w.connect(l, 0)
	c, d := w.connect(l, 2)
	assert.Equal(t, 1, w.net.ResetConns(1, 0, false))
	assert.Equal(t, gotReset, w.read(a))
	assert.Equal(t, gotReset, w.read(b))
	assert.Zero(t, w.net.ResetConns(0, 1, false), "there are none any more")

	assert.Equal(t, 1, w.net.ResetConns(2, 1, true))
	assert.Equal(t, gotReset, w.read(c))
	w.pass(time.Microsecond)
	assert.Equal(t, "", w.read(d), "half open")
	assert.Equal(t, 1, w.stats.HalfOpen)
	assert.Equal(t, int32(5), w.send(d, "hello"))
	w.pass(time.Second)
	assert.Equal(t, gotReset, w.read(d))

	_, b = w.connect(l, 0)
	assert.Equal(t, 1, w.net.ResetConns(0, 1, true))
	w.pass(gotKeepAlive)
	assert.Equal(t, gotReset, w.read(b), "its keep-alive has not found out")
}

// The sockets of a killed process are closed. Peers read what was sent and then the end of the
// stream, or get a reset if the process had not read all their data.
func TestKilledProcessClosesItsSockets(t *testing.T) {
	w := newWires(t, 2)
	l := w.listen(1)
	a, b := w.connect(l, 0)
	c, d := w.connect(l, 0)
	unaccepted := w.dial(0, 1)
	w.pass(time.Second)
	w.send(b, "last words")
	w.send(c, "never read")
	w.pass(time.Second)
	w.machines[1].proc.sockets.abortAll()
	w.machines[1].proc = nil
	w.pass(time.Second)
	assert.Equal(t, "last wordsEOF", w.read(a))
	assert.Equal(t, gotReset, w.read(c))
	assert.Equal(t, gotReset, w.read(unaccepted))
	assert.Equal(t, dead, d.state)
	w.send(a, "anybody?")
	w.pass(time.Second)
	assert.Equal(t, gotReset, w.read(a))
	again := w.dial(0, 1)
	w.pass(time.Second)
	assert.Equal(t, int32(errConnRefused), again.errno)
}

// A powered-off machine sends nothing, so connections stay half-open and dials block. Senders get a reset if it
// restarts, and time out otherwise.
func TestPowerOffLeavesConnectionsHalfOpen(t *testing.T) {
	w := newWires(t, 2)
	l := w.listen(1)
	idle, _ := w.connect(l, 0)
	sends, far := w.connect(l, 0)
	w.net.SetCondition(1, 0, Condition{Cut: true})
	w.send(far, "lost with the power")
	w.pass(time.Second)
	w.net.powerOff(1)
	w.machines[1].proc = nil
	w.net.SetCondition(1, 0, Condition{})
	w.pass(time.Second)
	dialler := w.dial(0, 1)
	w.send(sends, "anybody?")
	w.pass(5 * time.Second)
	for _, s := range []*socket{idle, sends} {
		assert.Equal(t, "", w.read(s))
	}
	assert.Equal(t, connecting, dialler.state)

	w.net.powerOn(1)
	w.pass(time.Second)
	assert.Equal(t, gotReset, w.read(sends))
	assert.Equal(t, int32(errConnRefused), dialler.errno, "no process yet")
	w.pass(gotKeepAlive)
	assert.Equal(t, gotReset, w.read(idle))

	w.boot(w.machines[1])
	again, _ := w.connect(w.listen(1), 0)
	w.net.powerOff(1)
	w.machines[1].proc = nil
	w.send(again, "anybody?")
	w.pass(connTimeoutMaxNanos + time.Second)
	assert.Equal(t, gotTimeout, w.read(again))
	assert.Equal(t, 1, w.stats.TimedOut)
}

// Data in flight during a power cut is lost if the link is cut, because the sender cannot retransmit it.
func TestPowerOffDuringPartitionLosesInflightData(t *testing.T) {
	w := newWires(t, 2)
	a, b := w.connect(w.listen(1), 0)
	w.send(b, "in flight")
	w.net.powerOff(1)
	w.machines[1].proc = nil
	w.net.SetCondition(0, 1, Condition{Cut: true})
	w.net.SetCondition(1, 0, Condition{Cut: true})
	w.pass(time.Second)
	w.net.powerOn(1)
	w.net.SetCondition(1, 0, Condition{})
	w.pass(gotKeepAlive)
	assert.Equal(t, "", w.read(a))
	w.net.SetCondition(0, 1, Condition{})
	w.pass(gotKeepAlive)
	assert.Equal(t, gotReset, w.read(a))
}

// Latencies vary by link but are symmetric. The zero Condition encodes as an empty JSON object.
func TestLinkLatenciesVaryButAreSymmetric(t *testing.T) {
	w := newWires(t, 5)
	seen := map[int64]bool{}
	for from := range 5 {
		for to := range from {
			assert.Equal(t, w.net.links[from][to].base, w.net.links[to][from].base)
			seen[w.net.links[from][to].base] = true
		}
	}
	assert.Greater(t, len(seen), 8)
	text, err := json.Marshal(Condition{})
	require.NoError(t, err)
	assert.Equal(t, "{}", string(text))
}

// After a shutdown the other end reads all data and the end of the stream, and can still send.
func TestSocketShutdownClosesOneDirection(t *testing.T) {
	w := newWires(t, 2)
	a, b := w.connect(w.listen(1), 0)
	w.send(a, "last")
	require.Zero(t, a.shutdown(w.now))
	assert.EqualValues(t, -errPipe, w.send(a, "more"))
	w.pass(time.Second)
	assert.Equal(t, "lastEOF", w.read(b))
	w.send(b, "answer")
	w.pass(time.Second)
	assert.Equal(t, "answer", w.read(a))
	b.close(w.now)
	w.pass(time.Second)
	assert.Equal(t, "EOF", w.read(a))
	a.close(w.now)
	w.pass(time.Second)
	assert.Empty(t, b.in.queue, "the end of the stream is sent once")
}

// A power cut does not close connections, even if the process makes no host call before it dies.
func TestPowerCutLeavesConnectionsOpen(t *testing.T) {
	w := newWires(t, 2)
	a, _ := w.connect(w.listen(1), 0)
	m, p := w.machines[1], w.machines[1].proc
	p.coroutine.stop()
	p.coroutine = newCoroutine(func() { p.done = true })
	m.KillAfter(1000, func() { m.PowerCut(func(uint64) uint64 { return 0 }) })
	w.pass(time.Second)
	require.Nil(t, m.Process())
	assert.Empty(t, w.read(a))
}

func TestDialDoesNotFollowMachineToNewAddress(t *testing.T) {
	w := newWires(t, 2)
	l := w.listen(1)
	near := w.dial(0, 1)
	w.machines[1].IP = "10.0.0.9"
	w.pass(time.Second)
	assert.Equal(t, connecting, near.state)
	assert.Empty(t, l.waiting)
}

func TestOtherMachinesCannotReachLoopback(t *testing.T) {
	w := newWires(t, 2)
	l, errno := w.net.listen(w.machines[1].proc, "127.0.0.1:7")
	require.Zero(t, errno)
	to, errno := w.net.bind(w.machines[1].proc, "127.0.0.1:7")
	require.Zero(t, errno)
	for from, want := range []int{0, 1} {
		w.dial(from, 1)
		sender, errno := w.net.bind(w.machines[from].proc, ":0")
		require.Zero(t, errno)
		sender.sendTo([]byte("x"), "10.0.0.2:7", w.now)
		w.pass(time.Second)
		assert.Len(t, l.waiting, want)
		assert.Len(t, to.datagrams, want)
	}
}

func TestSilentConnectionNeverRecovers(t *testing.T) {
	w := newWires(t, 2)
	l := w.listen(1)
	a, b := w.connect(l, 0)
	other, otherEnd := w.connect(l, 0)
	assert.Empty(t, w.net.Conns(1, 0, 7), "the other machine has dialed")
	assert.Empty(t, w.net.Conns(0, 1, 8))
	conns := w.net.Conns(0, 1, 7)
	require.Len(t, conns, 2)

	w.send(a, "in flight")
	conns[0].Silence(1)
	w.net.SetCondition(0, 1, Condition{})
	w.send(a, "later")
	w.send(b, "reverse")
	w.send(other, "other")
	w.pass(time.Hour)
	assert.Equal(t, "", w.read(b))
	assert.Equal(t, "reverse", w.read(a))
	assert.Equal(t, "other", w.read(otherEnd))

	conns[0].Silence(0)
	b.abort()
	w.pass(time.Hour)
	assert.Equal(t, "", w.read(a), "the reset is lost too")
	w.connect(l, 0)
}

func TestFilteredPortAffectsOnlyNewConnections(t *testing.T) {
	for name, tc := range map[string]struct {
		condition      Condition
		during, healed socketState
	}{
		"dropped":    {condition: Condition{DroppedPort: 7}, during: connecting, healed: established},
		"refused":    {condition: Condition{RefusedPort: 7}, during: dead, healed: dead},
		"other port": {condition: Condition{DroppedPort: 8, RefusedPort: 8}, during: established, healed: established},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWires(t, 2)
			a, b := w.connect(w.listen(1), 0)
			w.net.SetCondition(0, 1, tc.condition)
			dialed := w.dial(0, 1)
			w.send(a, "old")
			w.connect(w.listen(0), 1)
			assert.Equal(t, "old", w.read(b))
			assert.Equal(t, tc.during, dialed.state)
			w.net.SetCondition(0, 1, Condition{})
			w.pass(3 * time.Second)
			assert.Equal(t, tc.healed, dialed.state)
		})
	}
}

func TestLargeSegmentBlocksOnlyItsConnection(t *testing.T) {
	w := newWires(t, 2)
	l := w.listen(1)
	a, b := w.connect(l, 0)
	w.net.SetCondition(0, 1, Condition{MaxSegmentBytes: 4})
	other, otherEnd := w.connect(l, 0)
	for _, text := range []string{"fits", "large", "!"} {
		w.send(a, text)
	}
	w.send(b, "reverse")
	w.send(other, "tiny")
	w.pass(time.Minute)
	assert.Equal(t, "fits", w.read(b))
	assert.Equal(t, "reverse", w.read(a))
	assert.Equal(t, "tiny", w.read(otherEnd))
	w.net.SetCondition(0, 1, Condition{})
	w.pass(3 * time.Second)
	assert.Equal(t, "large!", w.read(b))
}
