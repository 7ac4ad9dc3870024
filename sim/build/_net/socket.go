//go:build wasip1

package net

import (
	"context"
	"io"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// fakeNetFD is the name under which netFD embeds the implementation of sockets.
type fakeNetFD = simSocket

// simSocket is a listener, a connection or a datagram socket of the simulated machine.
type simSocket struct {
	poller         *simPoller
	id             int32
	reader, writer *simWaiter
	datagrams      bool
	peer           netip.AddrPort // valid only for a datagram socket that was dialed
}

// socket opens a TCP or UDP socket, and connects it if raddr is not nil. There are no socket options, so it ignores the
// control function.
func socket(ctx context.Context, network string, family, sotype, _ int, _ bool, laddr, raddr sockaddr,
	_ func(context.Context, string, string, syscall.RawConn) error,
) (*netFD, error) {
	fd := &netFD{net: network, family: family, sotype: sotype}
	var err error
	switch {
	case family == syscall.AF_UNIX || sotype == syscall.SOCK_RAW:
		err = os.NewSyscallError("socket", syscall.ENOTSUP)
	case sotype == syscall.SOCK_DGRAM:
		err = fd.bind(laddr, raddr)
	case raddr == nil:
		err = fd.open("bind", hostListen(laddr.String()))
	default:
		err = fd.connect(ctx, raddr)
	}
	if err != nil {
		return nil, err
	}
	return fd, nil
}

// open attaches fd to a new socket. id is the result of a host function, and name identifies that function in errors.
func (fd *netFD) open(name string, id int32) error {
	if _, err := hostResult(id); err != nil {
		return os.NewSyscallError(name, err)
	}
	poller, err := sharedPoller()
	if err != nil {
		return err
	}
	fd.fakeNetFD = poller.add(id)
	fd.datagrams = fd.sotype == syscall.SOCK_DGRAM
	if fd.datagrams {
		fd.laddr = UDPAddrFromAddrPort(simAddr(id, localEnd))
	} else {
		fd.laddr = TCPAddrFromAddrPort(simAddr(id, localEnd))
	}
	return nil
}

func (fd *netFD) connect(ctx context.Context, raddr sockaddr) error {
	if err := fd.open("connect", hostDial(raddr.String())); err != nil {
		return err
	}
	if err := fd.awaitConnection(ctx); err != nil {
		_ = fd.Close() // only a second Close can fail
		return err
	}
	fd.raddr = raddr
	fd.isConnected = true
	return nil
}

func (s *simSocket) awaitConnection(ctx context.Context) error {
	for {
		if _, err := hostResult(hostConnected(s.id)); err != syscall.EAGAIN {
			return os.NewSyscallError("connect", err)
		}
		select {
		case <-s.writer.changed:
		case <-ctx.Done():
			return mapErr(ctx.Err())
		}
	}
}

func (s *simSocket) accept(laddr Addr) (*netFD, error) {
	id, err := s.reader.retry("accept", func() (int, error) { return hostResult(hostAccept(s.id)) })
	if err != nil {
		return nil, err
	}
	raddr := TCPAddrFromAddrPort(simAddr(int32(id), remoteEnd))
	fd := &netFD{net: laddr.Network(), family: raddr.family(), sotype: syscall.SOCK_STREAM, raddr: raddr}
	return fd, fd.open("accept", int32(id))
}

func (s *simSocket) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if s.datagrams {
		n, _, err := s.receiveFrom(p)
		return n, err
	}
	n, err := s.reader.retry("read", func() (int, error) { return simRecv(s.id, p) })
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (s *simSocket) Write(p []byte) (sent int, err error) {
	if s.datagrams {
		return s.sendTo(p, s.peer)
	}
	_, err = s.writer.retry("write", func() (int, error) {
		for sent < len(p) {
			n, err := simSend(s.id, p[sent:])
			if err != nil {
				return sent, err
			}
			sent += n
		}
		return sent, nil
	})
	return sent, err
}

func (s *simSocket) Close() error {
	if !s.poller.remove(s.id) {
		return ErrClosed
	}
	s.reader.close()
	s.writer.close()
	_, err := hostResult(hostClose(s.id))
	return os.NewSyscallError("close", err)
}

func (s *simSocket) closeWrite() error {
	if s.writer.closed.Load() {
		return ErrClosed
	}
	_, err := hostResult(hostShutdown(s.id))
	return os.NewSyscallError("shutdown", err)
}

func (s *simSocket) SetDeadline(t time.Time) error {
	if err := s.reader.setDeadline(t); err != nil {
		return err
	}
	return s.writer.setDeadline(t)
}

func (s *simSocket) SetReadDeadline(t time.Time) error  { return s.reader.setDeadline(t) }
func (s *simSocket) SetWriteDeadline(t time.Time) error { return s.writer.setDeadline(t) }

// descriptor returns the number that identifies the socket to package syscall.
func (s *simSocket) descriptor() uintptr { return syscall.SocketBase + uintptr(s.id) }

func (s *simSocket) rawControl(f func(uintptr)) error {
	if s.reader.closed.Load() {
		return ErrClosed
	}
	f(s.descriptor())
	return nil
}

func (s *simSocket) rawRead(f func(uintptr) bool) error  { return s.rawRetry(s.reader, f) }
func (s *simSocket) rawWrite(f func(uintptr) bool) error { return s.rawRetry(s.writer, f) }

func (s *simSocket) rawRetry(w *simWaiter, f func(uintptr) (done bool)) error {
	_, err := w.retry("poll", func() (int, error) {
		if !f(s.descriptor()) {
			return 0, syscall.EAGAIN
		}
		return 0, nil
	})
	return err
}

// The engine determines buffer sizes and the behavior of Close, so these options have no effect.

func (*simSocket) setReadBuffer(int) error  { return nil }
func (*simSocket) setWriteBuffer(int) error { return nil }
func (*simSocket) setLinger(int) error      { return nil }

// These operations are not simulated.

func sysSocket(_, _, _ int) (int, error)  { return 0, syscall.ENOTSUP }
func (*simSocket) dup() (*os.File, error) { return nil, syscall.ENOTSUP }
func (*simSocket) closeRead() error       { return syscall.ENOTSUP }
