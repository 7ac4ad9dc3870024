package engine

// The errno values of WASI. They are the same as those of syscall.Errno in the guest.
const (
	errAddrInUse    = 3
	errAddrNotAvail = 4
	errAgain        = 6
	errBadFD        = 8
	errConnRefused  = 14
	errConnReset    = 15
	errInvalid      = 28
	errTooManyFiles = 33
	errPipe         = 64
	errTimedOut     = 73
)

// DefaultWindow is the number of bytes that can be in flight to one end of a connection, or unread there.
const DefaultWindow = 256 << 10

// Limits of one process's sockets.
const (
	maxSockets        = 4096 // open at one time
	backlog           = 128  // connections of a listener that wait to be accepted
	firstEphemeral    = 32768
	loopbackNanos     = 20_000
	nanosPerByte      = 1 // one gigabyte per second
	resendMinNanos    = 5_000_000
	resendMaxNanos    = 250_000_000   // or the duration of the cut if that is longer, up to
	resendLastNanos   = 2_000_000_000 // this
	keepAliveMaxNanos = 15_000_000_000
	giveUpMinNanos    = 15_000_000_000 // how long a kernel sends again to a machine without power
	giveUpMaxNanos    = 30_000_000_000
)

// socketState is the state of a socket.
type socketState uint8

const (
	listening socketState = iota + 1
	connecting
	established
	dead // closed by its process, reset, or refused; errno tells the process which
)

// socket is a listener or one end of a connection. An end outlives its process for as long as the
// other end may send to it. Then p is nil, and it answers with resets.
type socket struct {
	id    int32
	m     *Machine
	p     *Process // nil if closed, or its process has ended
	state socketState
	port  int
	rung  bool // it is in the queue of the doorbell

	// Fields of a listener.
	waiting []*socket // established but not yet accepted, in the order of arrival

	// Fields of one end of a connection.
	peer       *socket
	remotePort int
	in         pipe   // data on its way here
	inbox      []byte // arrived, unread
	ended      bool   // the peer's end of stream has arrived
	finished   bool   // its own end of stream was sent
	errno      int32  // the error that ended the connection here; 0: none
	window     int    // bytes that it may still send
	starved    bool   // a send was refused because the window was full
	unreported int    // bytes read that the sender does not know of yet
	accepted   bool   // its process has it (always true at the dialling end)
}

// room returns how many bytes may be on their way to this end, or unread there.
func (s *socket) room() int {
	if s.m.ReceiveWindow > 0 {
		return s.m.ReceiveWindow
	}
	return DefaultWindow
}

// sockets is the socket table of one process. An id is not used twice.
type sockets struct {
	byID      []*socket // by id; nil: closed
	open      int
	nextPort  int
	listeners []*socket // in the order in which they were opened
}

func (t *sockets) init() { t.byID, t.nextPort = make([]*socket, 1), firstEphemeral }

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
	s.id, s.m, s.p = int32(len(t.byID)), p.m, p
	t.byID = append(t.byID, s)
	t.open++
	return true
}

func (t *sockets) listener(port int) *socket {
	for _, l := range t.listeners {
		if l.port == port {
			return l
		}
	}
	return nil
}

// ephemeral returns a port without a listener. Connections do not occupy ports, because their ends
// refer to each other directly.
func (t *sockets) ephemeral() int {
	for {
		port := t.nextPort
		if t.nextPort++; t.nextPort > 65535 {
			t.nextPort = firstEphemeral
		}
		if t.listener(port) == nil {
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

// abortAll closes the sockets of a process that died, as its kernel does. Peers read what was sent
// and then the end of the stream, or get a reset if the process had not read all their data. For a
// machine that loses its power see network.powerOff.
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

// vanish drops all sockets without sending anything.
func (t *sockets) vanish() {
	for _, s := range t.byID {
		if s != nil {
			s.die(0)
			s.waiting = nil
		}
	}
	t.forget()
}

func (t *sockets) forget() { t.byID, t.listeners, t.open = t.byID[:1], nil, 0 }

// known reports whether the process has the id of the socket. It does not know a connection that
// waits to be accepted.
func (s *socket) known() bool { return s.state == listening || s.accepted }

// abort closes an end with a reset.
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
	s.state, s.errno, s.inbox = dead, errno, nil
	if errno == 0 {
		s.p = nil
	}
}

// fail ends a connection because of the network. The process gets the error from its next call.
func (s *socket) fail(errno int32) {
	if s.state == dead {
		return
	}
	s.die(errno)
	s.ring(s.m.w.now)
}

// close is the close call of the process. The peer reads what was sent, then the end of the stream.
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
		// Closing a connection with unread data resets it, as in TCP, because the peer must not
		// believe that its data was read. So does closing one that is still connecting, in case the
		// other end has accepted it meanwhile.
		s.abort()
	case was == established:
		s.finish(at)
	default:
		s.p = nil
	}
}

// finish closes an end normally: the peer reads what was sent, then the end of the stream.
func (s *socket) finish(at int64) {
	s.die(0)
	s.sendEnd(at)
}

// sendEnd sends the end of the stream, once.
func (s *socket) sendEnd(at int64) {
	if !s.finished {
		s.finished = true
		s.m.w.net.transmit(s.peer, segment{kind: segFin}, at)
	}
}

// shutdown ends what the process sends. It can still read.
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

// recv moves arrived bytes to b. 0 is the end of the stream.
func (s *socket) recv(b []byte, at int64) int32 {
	switch {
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
	if s.inbox = s.inbox[n:]; len(s.inbox) == 0 {
		s.inbox = nil // free the buffer
	}
	// This is like a window update of TCP. It is only sent when it matters, so that not each small
	// read costs an event.
	if s.unreported += n; s.unreported >= s.room()/2 {
		s.m.w.net.transmit(s.peer, segment{kind: segWindow, size: s.unreported}, at)
		s.unreported = 0
	}
	return int32(n)
}
