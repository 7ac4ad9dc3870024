package simnet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// These host functions are implemented by package engine. Each returns a nonnegative result or a negated syscall.Errno.
// They never block; they return EAGAIN instead. When the operation can be retried, the readiness file becomes readable
// and simReadySockets returns the socket.

//go:wasmimport sim net_doorbell
func simSetReadinessFile(fd int32)

//go:wasmimport sim net_news
func simReadySockets(ids unsafe.Pointer, n int32) int32

//go:wasmimport sim net_listen
func simListen(addr string) int32

//go:wasmimport sim net_accept
func simAccept(listener int32) int32

//go:wasmimport sim net_dial
func simDial(addr string) int32

//go:wasmimport sim net_connected
func simConnected(conn int32) int32

//go:wasmimport sim net_addr
func simAddr(socket, remote int32, p unsafe.Pointer, n int32) int32

//go:wasmimport sim net_send
func simSend(conn int32, p unsafe.Pointer, n int32) int32

//go:wasmimport sim net_recv
func simRecv(conn int32, p unsafe.Pointer, n int32) int32

//go:wasmimport sim net_close
func simClose(socket int32) int32

//go:wasmimport sim net_shutdown
func simShutdown(conn int32) int32

const (
	// readinessPath is a file that is readable while any socket has pending events.
	readinessPath = "/dev/sim/doorbell"
	// maxCallBytes is the maximum number of bytes transferred per host call, analogous to a socket buffer size.
	maxCallBytes    = 64 << 10
	maxAddrBytes    = 64
	maxReadySockets = 256 // maximum number of IDs per simReadySockets call
)

// Host returns the simulated network. It works only inside the simulator, which provides the "sim" host module.
// Addresses have the form "ip:port"; there is no DNS resolution.
//
// Connections are reliable, ordered byte streams with bounded receive buffers, so Write blocks if the peer does not
// read. When the peer's process is killed, Read returns the remaining data and then EOF, or a reset if the peer left
// data unread. Later writes cause a reset. If the link is cut or the peer loses power, there is no response at all.
func Host() *Network { return host() }

var host = sync.OnceValue(func() *Network {
	n := &Network{sockets: map[int32]*socket{}}
	if err := n.startPoller(); err != nil {
		// The process is running outside the simulator, and blocked goroutines would never wake up.
		panic(fmt.Errorf("sim: readiness file: %w; run this module inside the simulator", err))
	}
	return n
})

// Network listens and dials on the simulated machine. Use [Host] to get it.
type Network struct {
	mu      sync.Mutex
	sockets map[int32]*socket // keyed by socket ID; never iterated
}

// startPoller starts the goroutine that waits for ready sockets on behalf of all others.
func (n *Network) startPoller() error {
	ready, err := os.Open(readinessPath)
	if err != nil {
		return err
	}
	raw, err := ready.SyscallConn()
	if err != nil {
		return err
	}
	// ready.Fd() would put the file into blocking mode.
	if err := raw.Control(func(fd uintptr) { simSetReadinessFile(int32(fd)) }); err != nil {
		return err
	}
	go func() {
		ids := make([]int32, maxReadySockets)
		// raw.Read calls the function immediately and, because it returns false, again whenever the file is readable.
		// The file stays readable until all ready sockets have been fetched.
		err := raw.Read(func(uintptr) bool {
			for _, id := range ids[:simReadySockets(unsafe.Pointer(&ids[0]), maxReadySockets)] {
				n.notify(id)
			}
			return false
		})
		panic(fmt.Errorf("sim: readiness file: %w", err))
	}()
	return nil
}

func (n *Network) notify(id int32) {
	n.mu.Lock()
	s := n.sockets[id]
	n.mu.Unlock()
	if s != nil {
		s.notify()
	}
}

func (n *Network) register(id int32) *socket {
	s := &socket{
		net: n, id: id, readable: make(notifier, 1), writable: make(notifier, 1),
		local: addrOf(id, 0), remote: addrOf(id, 1),
	}
	n.mu.Lock()
	n.sockets[id] = s
	n.mu.Unlock()
	return s
}

// Listen opens a listener on "ip:port". An empty or unspecified IP selects the machine's address, and port 0 selects a
// free port.
func (n *Network) Listen(addr string) (net.Listener, error) {
	id := simListen(addr)
	if id < 0 {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: fmt.Errorf("%s: %w", addr, syscall.Errno(-id))}
	}
	return &listener{s: n.register(id)}, nil
}

// Dial connects to "ip:port". It blocks until the connection is accepted or refused, or ctx is done.
func (n *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w", addr, err)}
	}
	if err := ctx.Err(); err != nil {
		return fail(err)
	}
	id := simDial(addr)
	if id < 0 {
		return fail(syscall.Errno(-id))
	}
	s := n.register(id)
	for {
		switch errno := syscall.Errno(-simConnected(id)); errno {
		case 0:
			s.local = addrOf(id, 0)
			return newConn(s), nil
		case syscall.EAGAIN:
		default:
			s.close()
			return fail(errno)
		}
		select {
		case <-s.writable:
		case <-ctx.Done():
			s.close()
			return fail(ctx.Err())
		}
	}
}

// notifier wakes one waiting goroutine, which must then check for data, closure and an expired deadline. If no
// goroutine is waiting, the notification is buffered.
type notifier chan struct{}

func (n notifier) notify() {
	select {
	case n <- struct{}{}:
	default:
	}
}

// socket is the common part of listeners and connections.
type socket struct {
	net                *Network
	id                 int32
	readable, writable notifier
	local, remote      net.Addr

	closed atomic.Bool
}

func (s *socket) notify() {
	s.readable.notify()
	s.writable.notify()
}

func (s *socket) close() error {
	if s.closed.Swap(true) {
		return net.ErrClosed
	}
	s.net.mu.Lock()
	delete(s.net.sockets, s.id)
	s.net.mu.Unlock()
	simClose(s.id)
	s.notify()
	return nil
}

func (s *socket) fail(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: s.local, Addr: s.remote, Err: err}
}

func addrOf(id, remote int32) net.Addr {
	buf := make([]byte, maxAddrBytes)
	k := simAddr(id, remote, unsafe.Pointer(&buf[0]), int32(len(buf)))
	if k <= 0 {
		return &net.TCPAddr{}
	}
	host, port, err := net.SplitHostPort(string(buf[:k]))
	if err != nil {
		return &net.TCPAddr{}
	}
	p, _ := strconv.Atoi(port) // the simulator always returns a valid port
	return &net.TCPAddr{IP: net.ParseIP(host), Port: p}
}

type listener struct {
	s  *socket
	mu sync.Mutex // serializes Accept, because a notification wakes only one goroutine
}

func (l *listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		if l.s.closed.Load() {
			return nil, l.s.fail("accept", net.ErrClosed)
		}
		id := simAccept(l.s.id)
		if id > 0 {
			return newConn(l.s.net.register(id)), nil
		}
		if errno := syscall.Errno(-id); errno != syscall.EAGAIN {
			return nil, l.s.fail("accept", errno)
		}
		<-l.s.readable
	}
}

func (l *listener) Close() error {
	if err := l.s.close(); err != nil {
		return l.s.fail("close", err)
	}
	return nil
}

func (l *listener) Addr() net.Addr { return l.s.local }

type conn struct {
	*socket
	// Serialize reads and writes, so that data does not interleave and each notifier has one waiter.
	rmu, wmu                    sync.Mutex
	readDeadline, writeDeadline deadline
}

func newConn(s *socket) *conn {
	c := &conn{socket: s}
	c.readDeadline.notifier, c.writeDeadline.notifier = s.readable, s.writable
	return c
}

func (c *conn) Read(p []byte) (int, error) {
	c.rmu.Lock()
	defer c.rmu.Unlock()
	if len(p) == 0 {
		return 0, nil
	}
	k := min(len(p), maxCallBytes)
	for waited := false; ; waited = true {
		if err := c.checkOpen(&c.readDeadline, waited); err != nil {
			return 0, c.fail("read", err)
		}
		got := simRecv(c.id, unsafe.Pointer(&p[0]), int32(k))
		if got > 0 {
			return int(got), nil
		}
		if got == 0 {
			return 0, io.EOF
		}
		if errno := syscall.Errno(-got); errno != syscall.EAGAIN {
			return 0, c.fail("read", errno)
		}
		if c.readDeadline.passed() {
			return 0, c.fail("read", os.ErrDeadlineExceeded)
		}
		c.readDeadline.wait()
	}
}

func (c *conn) Write(p []byte) (int, error) { return c.write(p, true) }

// WriteNonblocking writes as much as the window allows, without waiting.
func (c *conn) WriteNonblocking(p []byte) (int, error) { return c.write(p, false) }

func (c *conn) write(p []byte, wait bool) (int, error) {
	c.wmu.Lock()
	defer c.wmu.Unlock()
	sent := 0
	for waited := false; ; {
		if err := c.checkOpen(&c.writeDeadline, waited); err != nil {
			return sent, c.fail("write", err)
		}
		if sent == len(p) {
			return sent, nil
		}
		k := min(len(p)-sent, maxCallBytes)
		got := simSend(c.id, unsafe.Pointer(&p[sent]), int32(k))
		if got > 0 {
			sent += int(got)
			continue
		}
		if errno := syscall.Errno(-got); errno != syscall.EAGAIN {
			return sent, c.fail("write", errno)
		}
		if !wait {
			return sent, nil
		}
		if c.writeDeadline.passed() {
			return sent, c.fail("write", os.ErrDeadlineExceeded)
		}
		c.writeDeadline.wait()
		waited = true
	}
}

// checkOpen returns an error if the connection is closed, or if the operation has waited beyond its
// deadline. An operation that need not wait ignores the deadline, which saves reading the clock.
func (c *conn) checkOpen(limit *deadline, waited bool) error {
	if c.closed.Load() {
		return net.ErrClosed
	}
	if waited && limit.passed() {
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (c *conn) Close() error {
	if err := c.close(); err != nil {
		return c.fail("close", err)
	}
	c.readDeadline.stop()
	c.writeDeadline.stop()
	return nil
}

// CloseWrite shuts down the writing side of the connection.
func (c *conn) CloseWrite() error {
	if c.closed.Load() {
		return c.fail("close", net.ErrClosed)
	}
	if errno := simShutdown(c.id); errno != 0 {
		return c.fail("close", syscall.Errno(-errno))
	}
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	if c.closed.Load() {
		return c.fail("set", net.ErrClosed)
	}
	c.readDeadline.set(t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	if c.closed.Load() {
		return c.fail("set", net.ErrClosed)
	}
	c.writeDeadline.set(t)
	return nil
}

// deadline is a read or write deadline that can change while an operation is blocked. Deadlines are set for every
// request but rarely expire, so the timer runs only while an operation is blocked. It is restarted if it fires early
// because the deadline was extended.
type deadline struct {
	notifier notifier

	mu      sync.Mutex
	at      time.Time // zero: no deadline
	waiting bool
	timer   *time.Timer
	firesAt time.Time // zero if the timer is not running
}

func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.at = t
	if d.waiting {
		d.start()
	}
}

// start ensures that the timer fires no later than the deadline.
func (d *deadline) start() {
	if d.at.IsZero() || !d.firesAt.IsZero() && !d.at.Before(d.firesAt) {
		return
	}
	d.firesAt = d.at
	left := time.Until(d.at)
	if d.timer == nil {
		d.timer = time.AfterFunc(left, d.fired)
		return
	}
	d.timer.Reset(left)
}

func (d *deadline) fired() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.firesAt = time.Time{}
	if d.waiting {
		d.notifier.notify() // the waiting goroutine checks the clock
	}
}

// wait blocks until a notification arrives or the timer fires. The caller must determine the cause.
func (d *deadline) wait() {
	d.mu.Lock()
	d.waiting = true
	d.start()
	d.mu.Unlock()
	<-d.notifier
	d.mu.Lock()
	d.waiting = false
	d.mu.Unlock()
}

func (d *deadline) passed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.at.IsZero() && time.Until(d.at) <= 0
}

// stop clears the deadline and stops the timer.
func (d *deadline) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.at, d.firesAt = time.Time{}, time.Time{}
	if d.timer != nil {
		d.timer.Stop()
	}
}
