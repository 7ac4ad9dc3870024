package engine

import (
	"net"
	"strconv"
)

// dial creates both endpoints of a connection and sends a SYN. The remote endpoint is added to its process when the SYN
// arrives. dial returns the local endpoint or an errno.
func (n *Network) dial(p *Process, addr string) (*socket, int32) {
	ip, port, ok := splitAddr(addr)
	if !ok || port == 0 {
		return nil, errInvalid
	}
	far := n.w.machineAt(ip, p.m)
	if far == nil {
		return nil, errAddrNotAvail
	}
	near := &socket{state: connecting, window: DefaultWindow, port: p.sockets.ephemeral(), remotePort: port}
	if !p.sockets.add(p, near) {
		return nil, errTooManyFiles
	}
	near.accepted = true
	end := &socket{m: far, state: connecting, port: port, remotePort: near.port, peer: near}
	near.peer = end
	if tap := n.w.cfg.Tap; tap != nil {
		end.in.tap, near.in.tap = tap(p.m, far)
	}
	n.track(near, end)
	n.transmit(end, segment{kind: segSyn, ip: far.IP}, p.local)
	return near, 0
}

// listen opens a listener. Port 0 selects an ephemeral port.
func (n *Network) listen(p *Process, addr string) (*socket, int32) {
	l, errno := n.openPort(p, addr, listening)
	if errno == 0 {
		p.hooks.Listening(l.port, true)
	}
	return l, errno
}

// openPort opens a listening or bound socket at a local address.
func (n *Network) openPort(p *Process, addr string, state socketState) (*socket, int32) {
	ip, port, ok := splitAddr(addr)
	if !ok {
		return nil, errInvalid
	}
	if !anyAddr(ip) && n.w.machineAt(ip, p.m) != p.m {
		return nil, errAddrNotAvail
	}
	if port == 0 {
		port = p.sockets.ephemeral()
	}
	if p.sockets.atPort(port, state) != nil {
		return nil, errAddrInUse
	}
	l := &socket{state: state, port: port, loopback: isLoopback(ip)}
	if !p.sockets.add(p, l) {
		return nil, errTooManyFiles
	}
	p.sockets.listeners = append(p.sockets.listeners, l)
	return l, 0
}

// name returns the local or remote address of the socket. For a datagram socket, that is the last sender.
func (s *socket) name(remote bool) string {
	if !remote {
		return net.JoinHostPort(s.m.IP, strconv.Itoa(s.port))
	}
	if s.peer == nil {
		return s.lastSender
	}
	return net.JoinHostPort(s.peer.m.IP, strconv.Itoa(s.remotePort))
}

func splitAddr(addr string) (ip string, port int, ok bool) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, false
	}
	port, err = strconv.Atoi(text)
	return host, port, err == nil && port >= 0 && port <= 65535
}

func anyAddr(ip string) bool { return ip == "" || ip == "0.0.0.0" || ip == "::" }

func isLoopback(ip string) bool { return ip == "127.0.0.1" || ip == "::1" }

// isReachable reports whether a listener or datagram socket, which may be nil, receives packets from a machine.
func (s *socket) isReachable(from *Machine) bool { return s != nil && (!s.loopback || from == s.m) }

// machineAt returns the machine with the given address. Loopback and wildcard addresses resolve to self.
func (w *World) machineAt(ip string, self *Machine) *Machine {
	if isLoopback(ip) || anyAddr(ip) {
		return self
	}
	for _, m := range w.machines {
		if m.IP == ip {
			return m
		}
	}
	return nil
}

// resolve returns the addresses of a host name. See [Hooks.LookupHost].
func (p *Process) resolve(name string) (ips []string, responds bool) {
	if name == "localhost" {
		return []string{"127.0.0.1"}, true
	}
	for _, m := range p.m.w.machines {
		if m.Name == name {
			return []string{m.IP}, true
		}
	}
	return p.hooks.LookupHost(name)
}

// Listens reports whether the running process has a listener on the port.
func (m *Machine) Listens(port int) bool { return m.proc.sockets.listener(port) != nil }

// Signal delivers a dummy connection to the process's listener on port and reports whether it succeeded. WASI has no
// signals, so guests wait for such a connection instead.
func (m *Machine) Signal(port int) bool {
	p := m.proc
	l := p.sockets.listener(port)
	if l == nil {
		return false
	}
	s := &socket{state: established, window: DefaultWindow, port: port, remotePort: 1}
	s.peer = &socket{m: m, state: dead, port: 1, remotePort: port, peer: s}
	if !p.sockets.add(p, s) {
		return false
	}
	l.waiting = append(l.waiting, s)
	l.notify(m.w.now)
	return true
}
