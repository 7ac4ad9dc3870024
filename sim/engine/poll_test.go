package engine

import (
	"context"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tetratelabs/wazero/experimental/wazerotest"
)

// subscription is a subscription of poll_oneoff.
type subscription struct {
	user    uint64
	tag     byte
	clock   uint32
	timeout uint64
	flags   uint16
	fd      uint32
}

const (
	testReadinessFD = 5
	testIn          = 0
	testOut         = 4096
	testN           = 8192
)

// pollOnce calls poll for a single process, runs the event loop until it returns, and returns the
// user data of the events.
func pollOnce(t *testing.T, p *Process, subs ...subscription) []uint64 {
	t.Helper()
	mem := wazerotest.NewFixedMemory(65536)
	for i, s := range subs {
		b := make([]byte, subscriptionBytes)
		binary.LittleEndian.PutUint64(b, s.user)
		b[8] = s.tag
		if s.tag == pollClock {
			binary.LittleEndian.PutUint32(b[16:], s.clock)
			binary.LittleEndian.PutUint64(b[24:], s.timeout)
			binary.LittleEndian.PutUint16(b[40:], s.flags)
		} else {
			binary.LittleEndian.PutUint32(b[16:], s.fd)
		}
		require.True(t, mem.Write(uint32(testIn+i*subscriptionBytes), b))
	}
	before, _ := mem.Read(testIn, uint32(len(subs)*subscriptionBytes))
	before = append([]byte(nil), before...)
	p.coroutine = newCoroutine(func() {
		errno := p.poll(mem, []uint64{testIn, testOut, uint64(len(subs)), testN})
		assert.Zero(t, errno)
		p.done = true
	})
	p.done = false
	w := p.m.w
	p.wake(w.now)
	for {
		e, ok := w.queue.pop(1 << 62)
		require.True(t, ok, "it waits forever")
		w.now = max(w.now, e.at)
		e.do()
		if p.done {
			break
		}
	}
	after, _ := mem.Read(testIn, uint32(len(subs)*subscriptionBytes))
	assert.Equal(t, before, after, "the guest's subscriptions are not ours to write to")
	n, _ := mem.ReadUint32Le(testN)
	var users []uint64
	for i := range n {
		user, _ := mem.ReadUint64Le(testOut + i*eventBytes)
		users = append(users, user)
	}
	return users
}

func singleProcess() *Process {
	w := NewWorld(context.Background(), Config{})
	m := w.Add(&Machine{Name: "m1"})
	p := &Process{hooks: NopHooks{}, m: m}
	p.sockets.init()
	p.readiness.fd = testReadinessFD
	return p
}

// Nonblocking files are ready immediately, even with a pending timeout. The readiness file needs a socket event.
func TestPollReportsFilesReadyBeforeTimeout(t *testing.T) {
	p := singleProcess()
	later := subscription{user: 1, tag: pollClock, clock: 1, timeout: 1e9}
	door := subscription{user: 2, tag: pollRead, fd: testReadinessFD}
	file := subscription{user: 3, tag: pollRead, fd: 9}
	out := subscription{user: 4, tag: pollWrite, fd: testReadinessFD}
	assert.Equal(t, []uint64{3, 4}, pollOnce(t, p, later, door, file, out))
	assert.Less(t, p.local, int64(1e9))

	p = singleProcess()
	s := &socket{m: p.m, p: p, state: listening}
	s.notify(0)
	assert.Equal(t, []uint64{2, 3}, pollOnce(t, p, later, door, file))
}

// The first clock that is due ends the wait, and only its event is returned.
func TestPollReturnsAtEarliestTimeout(t *testing.T) {
	p := singleProcess()
	p.local = 7_000
	p.m.w.now = 7_000
	door := subscription{user: 1, tag: pollRead, fd: testReadinessFD}
	relative := subscription{user: 2, tag: pollClock, clock: 1, timeout: 2e6}
	absolute := subscription{
		user:    3,
		tag:     pollClock,
		clock:   1,
		timeout: uint64(p.m.clock.monotonic(1e6)),
		flags:   clockAbsolute,
	}
	wall := subscription{
		user:    4,
		tag:     pollClock,
		clock:   clockRealtime,
		timeout: uint64(p.m.clock.wall(5e5)),
		flags:   clockAbsolute,
	}
	assert.Equal(t, []uint64{3}, pollOnce(t, p, door, relative, absolute))
	assert.Equal(t, int64(1e6), p.local)

	p.local = 7_000
	p.m.w.now = 7_000
	assert.Equal(t, []uint64{4}, pollOnce(t, p, door, relative, absolute, wall))
	assert.Equal(t, int64(5e5), p.local)

	p.local = 7_000
	p.m.w.now = 7_000
	assert.Equal(t, []uint64{2}, pollOnce(t, p, relative, door))
	assert.Equal(t, int64(2_007_000), p.local)
	now := subscription{user: 5, tag: pollClock, clock: 1}
	assert.Equal(t, []uint64{5}, pollOnce(t, p, now, door))
}

// A socket event wakes the process before its timeout.
func TestPollWakesOnSocketReadiness(t *testing.T) {
	p := singleProcess()
	s := &socket{m: p.m, p: p, state: listening}
	p.m.w.At(3e6, func() { s.notify(p.m.w.now) })
	clock := subscription{user: 1, tag: pollClock, clock: 1, timeout: 1e9}
	assert.Equal(t, []uint64{2}, pollOnce(t, p, clock, subscription{user: 2, tag: pollRead, fd: testReadinessFD}))
	assert.Equal(t, int64(3e6), p.local)
}

// Invalid subscriptions immediately produce an error event; valid subscriptions do not.
func TestPollReportsInvalidSubscription(t *testing.T) {
	p := singleProcess()
	later := subscription{user: 1, tag: pollClock, clock: clockMonotonic, timeout: 1e9}
	tag := subscription{user: 2, tag: 7, fd: 9}
	cpu := subscription{user: 3, tag: pollClock, clock: 2, timeout: 5}
	file := subscription{user: 4, tag: pollRead, fd: 9}
	assert.Equal(t, []uint64{2, 3, 4}, pollOnce(t, p, later, tag, cpu, file))
	mem := wazerotest.NewFixedMemory(65536)
	in := make([]byte, subscriptionBytes)
	in[8] = 7
	require.True(t, mem.Write(testIn, in))
	require.Zero(t, p.poll(mem, []uint64{testIn, testOut, 1, testN}))
	errno, _ := mem.ReadUint16Le(testOut + 8)
	assert.Equal(t, uint16(errInvalid), errno)
}

// The run's hash covers the whole call, including pending subscriptions and errors.
func TestRunHashCoversPollCalls(t *testing.T) {
	hash := func(timeout uint64, a []uint64) uint64 {
		p := singleProcess()
		mem := wazerotest.NewFixedMemory(65536)
		in := make([]byte, 2*subscriptionBytes)
		binary.LittleEndian.PutUint32(in[16:], clockMonotonic) // expires immediately
		in[subscriptionBytes+8] = pollClock
		binary.LittleEndian.PutUint32(in[subscriptionBytes+16:], clockMonotonic)
		binary.LittleEndian.PutUint64(in[subscriptionBytes+24:], timeout)
		require.True(t, mem.Write(testIn, in))
		p.poll(mem, a)
		assert.Equal(t, uint64(1), p.m.w.tracer.count)
		return p.m.w.tracer.hash
	}
	good := []uint64{testIn, testOut, 2, testN}
	assert.Equal(t, hash(5e9, good), hash(5e9, good))
	seen := map[uint64]bool{}
	for _, h := range []uint64{
		hash(5e9, good), hash(6e9, good), hash(5e9, []uint64{testIn, testOut, 0, testN}),
		hash(5e9, []uint64{testIn, testOut, maxSubscriptions + 1, testN}),
		hash(5e9, []uint64{65530, testOut, 2, testN}), hash(5e9, []uint64{testIn, 65530, 2, testN}),
	} {
		assert.False(t, seen[h], "two calls that differ have one hash")
		seen[h] = true
	}
}
