package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"holdfast/internal/fair"
	"holdfast/node/internal/cluster"
	"holdfast/transport"
	"holdfast/transport/latency"

	"github.com/hashicorp/memberlist"
)

const (
	// maxPacketBytes is the maximum size of a UDP packet.
	maxPacketBytes = 65536
	// packetStream is the first byte of a stream that carries one packet. No memberlist message begins with it.
	packetStream = 0xf0
	// maxStreams limits the number of concurrent incoming streams and, separately, of outgoing packet streams.
	maxStreams = 64
)

// packetTransport implements memberlist.Transport on UDP sockets and the streams of the peer port.
type packetTransport struct {
	cfg     cluster.GossipConfig
	filter  *filter
	udp     []*net.UDPConn
	sending chan struct{} // semaphore for packets being sent as streams; nil if packets use UDP
	packets chan *memberlist.Packet
	streams chan net.Conn
	stop    chan struct{}
	once    sync.Once
	wg      sync.WaitGroup
	names   nameCache
}

// newTransport opens the UDP sockets, and starts reading packets and accepting streams.
func newTransport(cfg cluster.GossipConfig, options Options) (*packetTransport, error) {
	messageFilter, err := newFilter(options.Keys)
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	t := &packetTransport{
		cfg:     cfg,
		filter:  messageFilter,
		packets: make(chan *memberlist.Packet),
		streams: make(chan net.Conn),
		stop:    make(chan struct{}),
	}
	if options.sendsOverTLS() {
		t.sending = make(chan struct{}, maxStreams)
	}
	if options.RequireTLS && len(messageFilter.keys) == 0 {
		options.Listen = nil // without a key, no UDP packet could be accepted
	}
	for _, addr := range options.Listen {
		udp, err := listenUDP(addr)
		if err != nil {
			err = fmt.Errorf(
				"gossip: %w; the peer port must also be available for UDP; free the port or change --listen-peer-urls",
				err)
			return nil, errors.Join(err, t.Shutdown())
		}
		t.udp = append(t.udp, udp)
		allowPlain := !options.RequireTLS
		t.wg.Go(func() { t.readPackets(udp, allowPlain) })
	}
	t.wg.Go(t.acceptStreams)
	return t, nil
}

func listenUDP(addr string) (*net.UDPConn, error) {
	resolved, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return nil, err
	}
	return net.ListenUDP("udp", resolved)
}

// readPackets delivers the packets from a socket until it is closed. Unless allowPlain is set, they must be encrypted.
func (t *packetTransport) readPackets(udp *net.UDPConn, allowPlain bool) {
	buffer := make([]byte, maxPacketBytes)
	for {
		n, from, err := udp.ReadFromUDP(buffer)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil || n == 0:
			continue // probably an ICMP error for an earlier packet
		}
		t.deliver(slices.Clone(buffer[:n]), from, allowPlain)
	}
}

// deliver passes a packet to memberlist if it is safe to decode.
func (t *packetTransport) deliver(packet []byte, from net.Addr, allowPlain bool) {
	if !t.filter.allowsPacket(packet, allowPlain) {
		return
	}
	select {
	case t.packets <- &memberlist.Packet{Buf: packet, From: from, Timestamp: time.Now()}:
	case <-t.stop:
	}
}

// acceptStreams serves up to maxStreams concurrent streams. At the limit, it closes the oldest stream of the host with
// the most streams.
func (t *packetTransport) acceptStreams() {
	type slot struct {
		net.Conn
		share *fair.Share[*slot]
	}
	var mu sync.Mutex
	var slots fair.Shares[*slot]
	for {
		conn, err := t.cfg.Streams.Accept()
		if err != nil {
			return // the listener is closed
		}
		accepted := &slot{Conn: conn}
		client := fair.ClientAt(conn.RemoteAddr())
		if transport.IsAgent(conn) { // all client agents together count as one host
			client = fair.Client{Host: "agents", Origin: client.Host}
		}

		mu.Lock()
		if slots.Total() >= maxStreams {
			busiestHostSlots, _ := slots.Largest(client)
			for oldest := range busiestHostSlots { // only the first slot, which is the oldest, is closed
				slots.Remove(oldest.share)
				t.wg.Go(func() { _ = oldest.Close() }) // closing a TLS connection may block
				break
			}
		}
		accepted.share = slots.Add(client, accepted, 1)
		mu.Unlock()

		stream := t.filter.stream(conn)
		stream.release = func() {
			mu.Lock()
			defer mu.Unlock()
			slots.Remove(accepted.share)
		}
		t.wg.Go(func() {
			if !t.readStream(stream) {
				_ = stream.Close()
			}
		})
	}
}

// readStream handles an incoming stream. It returns true if it passed the stream to memberlist; otherwise the caller
// must close it.
func (t *packetTransport) readStream(s *filteredStream) (passed bool) {
	if s.SetDeadline(time.Now().Add(joinTimeout)) != nil {
		return false
	}
	first, err := s.unread.Peek(1)
	if err != nil {
		return false
	}
	if first[0] == packetStream {
		if packet, err := io.ReadAll(io.LimitReader(s.unread, maxPacketBytes)); err == nil {
			const allowPlain = true // the peer port has already applied its TLS requirement
			t.deliver(packet[1:], s.RemoteAddr(), allowPlain)
		}
		return false
	}
	if s.check() != nil {
		return false
	}
	select {
	case t.streams <- s:
		return true
	case <-t.stop:
		return false
	}
}

// sendAsStream sends a packet in the background. Like a UDP packet, it may be lost.
func (t *packetTransport) sendAsStream(packet []byte, addr string) {
	select {
	case t.sending <- struct{}{}:
	default:
		return // too many packets are in flight, so drop this one
	}
	message := append([]byte{packetStream}, packet...)
	go func() { // memberlist still sends during Shutdown, so t.wg cannot be used
		defer func() { <-t.sending }()
		if c, err := t.DialTimeout(addr, joinTimeout); err == nil {
			_ = c.SetDeadline(time.Now().Add(joinTimeout))
			_, _ = c.Write(message)
			_ = c.Close()
		}
	}()
}

// FinalAdvertiseAddr implements memberlist.Transport. It returns the node's peer address. A host name is advertised as
// the unspecified IP address and resolved by the other nodes, because the DNS record may be missing or stale at
// startup.
func (t *packetTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	host, portText, err := net.SplitHostPort(t.cfg.Self.PeerAddr)
	if err != nil {
		return nil, 0, err
	}
	port, err := strconv.Atoi(portText)
	if err != nil {
		return nil, 0, err
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		ip = netip.IPv4Unspecified()
	}
	return ip.Unmap().AsSlice(), port, nil
}

// target returns the address at which to contact a node, and reports whether it is a host name.
func target(node memberlist.Address) (addr string, byName bool) {
	if ip, err := netip.ParseAddrPort(node.Addr); err == nil && ip.Addr().IsUnspecified() {
		return node.Name, true
	}
	return node.Addr, false
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *packetTransport) WriteToAddress(b []byte, node memberlist.Address) (time.Time, error) {
	addr, byName := target(node)
	if !byName || t.sending != nil {
		return t.WriteTo(b, addr)
	}
	// The packet may be sent after this call has returned.
	b = bytes.Clone(b)
	t.names.resolve(addr, func(ip string) { _, _ = t.WriteTo(b, ip) }) // best effort, as with any UDP packet
	return time.Now(), nil
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *packetTransport) DialAddressTimeout(node memberlist.Address, timeout time.Duration) (net.Conn, error) {
	addr, _ := target(node)
	return t.DialTimeout(addr, timeout)
}

// WriteTo implements memberlist.Transport.
func (t *packetTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	if t.sending != nil {
		t.sendAsStream(b, addr)
		return time.Now(), nil
	}
	to, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return time.Now(), err
	}
	for _, udp := range t.udp { // try each socket, because a loopback socket cannot reach other hosts
		if _, err = udp.WriteTo(b, to); err == nil {
			break
		}
	}
	return time.Now(), err
}

// PacketCh implements memberlist.Transport.
func (t *packetTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// DialTimeout implements memberlist.Transport.
func (t *packetTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := latency.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := t.cfg.Delegate.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return t.filter.stream(c), nil
}

// StreamCh implements memberlist.Transport.
func (t *packetTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport.
func (t *packetTransport) Shutdown() error {
	var err error
	t.once.Do(func() {
		close(t.stop)
		err = t.cfg.Streams.Close()
		for _, udp := range t.udp {
			err = errors.Join(err, udp.Close())
		}
		t.wg.Wait()
		for range cap(t.sending) { // wait for in-flight packets, which announce that this node is leaving
			t.sending <- struct{}{}
		}
	})
	return err
}
