//go:build wasip1

package net

import (
	"net/netip"
	"syscall"
	"unsafe"
)

// bind opens a UDP socket. Either address may be nil.
func (fd *netFD) bind(laddr, raddr sockaddr) error {
	local, _ := laddr.(*UDPAddr)
	if local == nil {
		local = &UDPAddr{}
	}
	if err := fd.open("bind", hostBind(local.String())); err != nil {
		return err
	}
	if remote, ok := raddr.(*UDPAddr); ok {
		fd.raddr = remote
		fd.isConnected = true
		fd.peer = netip.AddrPortFrom(remote.AddrPort().Addr().Unmap(), uint16(remote.Port))
	}
	return nil
}

// receiveFrom reads one datagram. A dialed socket discards datagrams that are not from its peer.
func (s *simSocket) receiveFrom(p []byte) (n int, from netip.AddrPort, err error) {
	n, err = s.reader.retry("recvfrom", func() (int, error) {
		for {
			size, err := simRecv(s.id, p)
			if err != nil {
				return 0, err
			}
			from = simAddr(s.id, remoteEnd)
			if !s.peer.IsValid() || from == s.peer {
				return size, nil
			}
		}
	})
	return n, from, err
}

func (s *simSocket) sendTo(p []byte, to netip.AddrPort) (int, error) {
	addr := to.String()
	return s.writer.retry("sendto", func() (int, error) {
		return hostResult(hostSendTo(s.id, unsafe.SliceData(p), int32(len(p)), addr))
	})
}

func (s *simSocket) readFromInet4(p []byte, sa *syscall.SockaddrInet4) (int, error) {
	n, from, err := s.receiveFrom(p)
	copy(sa.Addr[:], from.Addr().AsSlice())
	sa.Port = int(from.Port())
	return n, err
}

func (s *simSocket) readFromInet6(p []byte, sa *syscall.SockaddrInet6) (int, error) {
	n, from, err := s.receiveFrom(p)
	sa.Addr = from.Addr().As16()
	sa.Port = int(from.Port())
	return n, err
}

func (s *simSocket) writeToInet4(p []byte, sa *syscall.SockaddrInet4) (int, error) {
	return s.sendTo(p, netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port)))
}

func (s *simSocket) writeToInet6(p []byte, sa *syscall.SockaddrInet6) (int, error) {
	return s.sendTo(p, netip.AddrPortFrom(netip.AddrFrom16(sa.Addr).Unmap(), uint16(sa.Port)))
}

// The remaining methods serve Unix sockets, raw IP sockets and control messages, which are not simulated.

func (*simSocket) readFrom([]byte) (int, syscall.Sockaddr, error) {
	return 0, nil, syscall.ENOTSUP
}

func (*simSocket) writeTo([]byte, syscall.Sockaddr) (int, error) {
	return 0, syscall.ENOTSUP
}

func (*simSocket) readMsg(_, _ []byte, _ int) (int, int, int, syscall.Sockaddr, error) {
	return 0, 0, 0, nil, syscall.ENOTSUP
}

func (*simSocket) readMsgInet4(_, _ []byte, _ int, _ *syscall.SockaddrInet4) (int, int, int, error) {
	return 0, 0, 0, syscall.ENOTSUP
}

func (*simSocket) readMsgInet6(_, _ []byte, _ int, _ *syscall.SockaddrInet6) (int, int, int, error) {
	return 0, 0, 0, syscall.ENOTSUP
}

func (*simSocket) writeMsg(_, _ []byte, _ syscall.Sockaddr) (int, int, error) {
	return 0, 0, syscall.ENOTSUP
}

func (*simSocket) writeMsgInet4(_, _ []byte, _ *syscall.SockaddrInet4) (int, int, error) {
	return 0, 0, syscall.ENOTSUP
}

func (*simSocket) writeMsgInet6(_, _ []byte, _ *syscall.SockaddrInet6) (int, int, error) {
	return 0, 0, syscall.ENOTSUP
}
