package engine

// WASI errno values, which match syscall.Errno in the guest.
const (
	errAddrInUse    = 3
	errAddrNotAvail = 4
	errAgain        = 6
	errBadFD        = 8
	errConnRefused  = 14
	errConnReset    = 15
	errInvalid      = 28
	errTooManyFiles = 33
	errMessageSize  = 35
	errPipe         = 64
	errTimedOut     = 73
)

// DefaultWindow is the default receive window: the maximum number of bytes in flight or unread per endpoint.
const DefaultWindow = 256 << 10

// Socket limits and timing parameters.
const (
	maxSockets          = 4096 // open sockets per process
	backlog             = 128  // pending connections per listener
	firstEphemeral      = 32768
	loopbackNanos       = 20_000
	nanosPerByte        = 1 // one gigabyte per second
	resendMinNanos      = 5_000_000
	resendMaxNanos      = 250_000_000   // raised to the duration of the outage if that is longer, up to resendLastNanos
	resendLastNanos     = 2_000_000_000 // maximum retransmission delay
	keepAliveMaxNanos   = 15_000_000_000
	connTimeoutMinNanos = 15_000_000_000 // minimum time spent retransmitting to a powered-off machine
	connTimeoutMaxNanos = 30_000_000_000
)

type socketState uint8

const (
	listening socketState = iota + 1
	bound                 // a datagram socket
	connecting
	established
	dead // closed, reset or refused; see socket.errno
)

// socket is a listener, a datagram socket or a connection endpoint. An endpoint outlives its process while the peer can
// still send to it; p is then nil, and the endpoint responds with resets.
type socket struct {
	id     int32
	m      *Machine
	p      *Process // nil once the socket is closed or the process has exited
	state  socketState
	port   int
	queued bool // whether the socket is in the readiness queue
	// loopback is set if a listener or datagram socket is bound to a loopback address, which other machines cannot reach.
	loopback bool

	// Fields of a listener.
	waiting []*socket // established but not yet accepted, in the order of arrival

	// Fields of a datagram socket.
	datagrams  []datagram // received but not yet read
	lastSender string     // source of the last datagram that was read

	// Fields of a connection endpoint.
	peer       *socket
	remotePort int
	in         pipe   // incoming segments in flight
	inbox      []byte // data received but not yet read
	ended      bool   // FIN received
	finished   bool   // FIN sent
	errno      int32  // error that terminated the connection, or 0
	window     int    // remaining send window, in bytes
	starved    bool   // a send failed because the window was full
	unreported int    // bytes read since the last window update
	accepted   bool   // the process holds the socket; always true for the dialer
}

// receiveWindow returns the maximum number of bytes in flight to s or unread.
func (s *socket) receiveWindow() int {
	if s.m.ReceiveWindow > 0 {
		return s.m.ReceiveWindow
	}
	return DefaultWindow
}

// sockets is the socket table of one process. IDs are never reused.
type sockets struct {
	byID      []*socket // nil for closed sockets
	open      int
	nextPort  int
	listeners []*socket // including datagram sockets, in the order in which they were opened
}

func (t *sockets) init() {
	t.byID = make([]*socket, 1)
	t.nextPort = firstEphemeral
}

func (t *sockets) get(id int32) *socket {
	if id <= 0 || int(id) >= len(t.byID) {
		return nil
	}
	return t.byID[id]
}

func (t *sockets) add(p *Process, s *socket) bool {
	if t.open >= maxSockets {
		return false
	}
	s.id = int32(len(t.byID))
	s.m = p.m
	s.p = p
	t.byID = append(t.byID, s)
	t.open++
	return true
}

func (t *sockets) listener(port int) *socket { return t.atPort(port, listening) }

// atPort returns the listening or bound socket at a port, or nil.
func (t *sockets) atPort(port int, state socketState) *socket {
	for _, l := range t.listeners {
		if l.port == port && l.state == state {
			return l
		}
	}
	return nil
}

// ephemeral returns a free port. Connections do not occupy ports, because their ends
// refer to each other directly.
func (t *sockets) ephemeral() int {
	for {
		port := t.nextPort
		t.nextPort++
		if t.nextPort > 65535 {
			t.nextPort = firstEphemeral
		}
		if t.listener(port) == nil && t.atPort(port, bound) == nil {
			return port
		}
	}
}

func (t *sockets) remove(s *socket) {
	t.byID[s.id] = nil
	t.open--
	for i, l := range t.listeners {
		if l == s {
			t.listeners = append(t.listeners[:i], t.listeners[i+1:]...)
			return
		}
	}
}

// abortAll closes the sockets of a dead process, as the kernel would. Peers read the remaining data and then EOF, or
// get a reset if the process left data unread. For power loss, see Network.powerOff.
func (t *sockets) abortAll() {
	for _, s := range t.byID {
		if s == nil {
			continue
		}
		switch {
		case s.state != established || len(s.inbox) > 0 || !s.known():
			s.abort()
		default:
			s.finish(s.p.local)
		}
	}
	t.forget()
}

// dropAll drops all sockets without sending anything.
func (t *sockets) dropAll() {
	for _, s := range t.byID {
		if s != nil {
			s.die(0)
			s.waiting = nil
		}
	}
	t.forget()
}

func (t *sockets) forget() {
	t.byID = t.byID[:1]
	t.listeners = nil
	t.open = 0
}

// known reports whether the process holds the socket's ID, which is false for a connection not yet accepted.
func (s *socket) known() bool { return s.state == listening || s.state == bound || s.accepted }

// abort closes the socket with a reset.
func (s *socket) abort() {
	was, at := s.state, s.m.w.now
	if s.p != nil {
		at = s.p.local
	}
	s.die(0)
	if was == dead {
		return
	}
	switch {
	case was == listening:
		for _, c := range s.waiting {
			c.abort()
		}
		s.waiting = nil
	case s.peer != nil:
		s.m.w.net.transmit(s.peer, segment{kind: segReset}, at)
	}
}

func (s *socket) die(errno int32) {
	s.state = dead
	s.errno = errno
	s.inbox = nil
	if errno == 0 {
		s.p = nil
	}
}

// fail terminates a connection with a network error, which the process receives on its next call.
func (s *socket) fail(errno int32) {
	if s.state == dead {
		return
	}
	s.die(errno)
	s.notify(s.m.w.now)
}

// close implements the guest's close call. The peer reads the remaining data and then EOF.
func (s *socket) close(at int64) {
	was := s.state
	unread := len(s.inbox) > 0
	if was == listening {
		s.p.hooks.Listening(s.port, false)
	}
	s.p.sockets.remove(s)
	for _, c := range s.waiting {
		s.p.sockets.remove(c) // the process cannot close connections that it has not accepted
	}
	switch {
	case was == listening, was == connecting, unread:
		// As in TCP, closing a connection with unread data resets it, to signal the data loss to the peer. A pending
		// connection is also reset, in case the peer has already accepted it.
		s.abort()
	case was == established:
		s.finish(at)
	default:
		s.p = nil
	}
}

// finish closes the socket gracefully: the peer reads the remaining data and then EOF.
func (s *socket) finish(at int64) {
	s.die(0)
	s.sendEnd(at)
}

// sendEnd sends a FIN unless one was already sent.
func (s *socket) sendEnd(at int64) {
	if !s.finished {
		s.finished = true
		s.m.w.net.transmit(s.peer, segment{kind: segFin}, at)
	}
}

// shutdown closes the writing side of the connection.
func (s *socket) shutdown(at int64) int32 {
	switch {
	case s.state == dead && s.errno != 0:
		return -s.errno
	case s.state != established:
		return -errPipe
	}
	s.sendEnd(at)
	return 0
}

// send sends as much of b as the window allows, or returns an error.
func (s *socket) send(b []byte, at int64) int32 {
	switch {
	case s.state == dead && s.errno != 0:
		return -s.errno
	case s.state != established, s.finished:
		return -errPipe
	}
	n := min(len(b), s.window)
	if n == 0 && len(b) > 0 {
		s.starved = true
		if tap := s.peer.in.tap; tap != nil {
			tap.Blocked()
		}
		return -errAgain
	}
	s.window -= n
	s.m.w.net.transmit(s.peer, segment{kind: segData, data: append([]byte(nil), b[:n]...)}, at)
	return int32(n)
}

// recv reads buffered data into b. It returns 0 at EOF.
func (s *socket) recv(b []byte, at int64) int32 {
	switch {
	case s.state == bound:
		return s.recvDatagram(b)
	case s.state == dead && s.errno != 0:
		return -s.errno
	case s.state != established:
		return -errBadFD
	case len(s.inbox) == 0 && s.ended:
		return 0
	case len(s.inbox) == 0:
		return -errAgain
	}
	if s.in.tap != nil {
		s.in.tap.Read(at)
	}
	n := copy(b, s.inbox)
	s.inbox = s.inbox[n:]
	if len(s.inbox) == 0 {
		s.inbox = nil // free the buffer
	}
	// Send a window update only after half the window has been read, so that small reads do not each cost an event.
	s.unreported += n
	if s.unreported >= s.receiveWindow()/2 {
		s.m.w.net.transmit(s.peer, segment{kind: segWindow, size: s.unreported}, at)
		s.unreported = 0
	}
	return int32(n)
}
