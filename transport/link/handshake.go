package link

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"holdfast/transport"
	"holdfast/transport/latency"
)

// ErrLargePackets means that a peer completed the handshake on the control lane, but not the larger one on the bulk lane.
var ErrLargePackets = errors.New("small packets arrive, but large ones do not; check the MTU of the network path")

// hello is the first message on a lane, in both directions. It is encoded as JSON.
type hello struct {
	// Member and Addr are the sender's member ID and advertised address.
	Member string `json:"member"`
	Addr   string `json:"addr"`
	// Process is random, and never 0.
	Process  uint64                    `json:"process"`
	Identity transport.ClusterIdentity `json:"identity"`
	// Link is chosen by the dialer, and exceeds the numbers of its earlier links. The listener repeats it.
	Link uint64 `json:"link"`
	Lane int    `json:"lane"`
}

const (
	// maxNameBytes is the maximum length of a member ID or address.
	maxNameBytes = 512
	// maxLinkNumber keeps link numbers from overflowing.
	maxLinkNumber = 1 << 62
)

func (m *Manager) writeHello(conn net.Conn, number uint64, lane int) error {
	payload, err := json.Marshal(hello{
		Member:   m.cfg.MemberID,
		Addr:     m.Addr(),
		Process:  m.process,
		Identity: m.cfg.Mux.Identity(),
		Link:     number,
		Lane:     lane,
	})
	if err != nil {
		return err
	}
	if lane == bulkLane {
		payload = append(payload, bytes.Repeat([]byte(" "), max(probeBytes-len(payload), 0))...)
	}
	return WriteMessage(conn, kindHello, payload)
}

// DialerAddr reads the advertised address of the member that has opened conn for a link. It is for a process that has
// no [Manager], and the connection is of no further use.
func DialerAddr(conn net.Conn) (string, error) {
	h, err := decodeHello(conn)
	return h.Addr, err
}

func (m *Manager) readHello(conn net.Conn) (hello, error) {
	h, err := decodeHello(conn)
	if err != nil {
		return h, err
	}
	return h, m.checkIdentity(h.Identity)
}

func decodeHello(conn net.Conn) (hello, error) {
	var h hello
	payload, err := ReadMessage(conn, kindHello, probeBytes)
	if err != nil {
		return h, err
	}
	if err := json.Unmarshal(bytes.TrimRight(payload, " "), &h); err != nil {
		return h, fmt.Errorf("%w: hello: %w", ErrFrame, err)
	}
	validLane := h.Lane == controlLane || h.Lane == bulkLane
	if !validLane || h.Process == 0 || h.Link > maxLinkNumber || max(len(h.Member), len(h.Addr)) > maxNameBytes {
		return h, fmt.Errorf("%w: hello: a field is out of range", ErrFrame)
	}
	return h, nil
}

// checkIdentity returns an error that wraps [transport.ErrForeign] unless the peer is a member of this cluster. Either
// member may still lack a lineage.
func (m *Manager) checkIdentity(peer transport.ClusterIdentity) error {
	self := m.cfg.Mux.Identity()
	if peer.Cluster != self.Cluster {
		return self.ForeignError(peer)
	}
	return self.Check(peer, transport.ProtoLink)
}

// handshake is the result of opening one lane.
type handshake struct {
	conn net.Conn
	peer hello
	took time.Duration // one round trip
}

// dialLanes opens both lanes of a link to addr.
func (m *Manager) dialLanes(addr string, number uint64) (lanes [2]handshake, err error) {
	ctx, cancel := latency.WithTimeout(m.ctx, dialTimeout)
	defer cancel()
	var errs [2]error
	var wg sync.WaitGroup
	for i := range lanes {
		wg.Go(func() { lanes[i], errs[i] = m.dialLane(ctx, addr, number, i) })
	}
	wg.Wait()

	err = cmp.Or(errs[controlLane], errs[bulkLane])
	connected := errs[controlLane] == nil && lanes[bulkLane].conn != nil
	switch {
	case connected && errors.Is(err, context.DeadlineExceeded):
		err = ErrLargePackets
	case err != nil:
	case lanes[controlLane].peer.Process != lanes[bulkLane].peer.Process:
		err = errors.New("different processes responded at the address")
	case lanes[controlLane].peer.Process == m.process:
		err = errors.New("the address leads to this member itself")
	default:
		// The listener must not use a link whose large hello was lost on its way back.
		err = cmp.Or(WriteMessage(lanes[controlLane].conn, kindHello, nil), WriteMessage(lanes[bulkLane].conn, kindHello, nil))
	}
	if err != nil {
		closeAll(lanes)
	}
	return lanes, err
}

// dialLane opens one lane. The caller must close the connection if there is one, even after an error.
func (m *Manager) dialLane(ctx context.Context, addr string, number uint64, lane int) (h handshake, err error) {
	conn, err := m.cfg.Dial(ctx, addr)
	if err != nil {
		return h, err
	}
	h.conn = conn
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	began := time.Now()
	if err = m.writeHello(conn, number, lane); err == nil {
		h.peer, err = m.readHello(conn)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		return h, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	h.peer.Link = number
	h.took = time.Since(began)
	return h, nil
}

func closeAll(lanes [2]handshake) {
	for _, h := range lanes {
		if h.conn != nil {
			_ = h.conn.Close() // the link was never used
		}
	}
}

// accept serves the listener until it is closed.
func (m *Manager) accept() {
	for {
		conn, err := m.listener.Accept()
		if err != nil {
			return // a Mux's listener fails only when it is closed
		}
		if m.inboundConns.Add(1) > MaxInboundConns {
			m.inboundConns.Add(-1)
			m.rejectedConns.Add(1)
			_ = conn.Close() // the dialer reports the failure
			continue
		}
		m.wg.Go(func() {
			defer m.inboundConns.Add(-1)
			defer conn.Close()
			defer context.AfterFunc(m.closed, func() { _ = conn.Close() })()
			if err := m.serveLane(conn); err != nil && m.ctx.Err() == nil && !errors.Is(err, io.EOF) {
				m.count(err)
				m.cfg.OnError(conn.RemoteAddr(), err)
			}
		})
	}
}

// linkKey identifies a link that a peer has dialed.
type linkKey struct{ process, number uint64 }

// halfLink is an accepted lane that waits for the other lane of its link.
type halfLink struct {
	handshake
	ended chan struct{} // closed when the link has ended
}

// serveLane completes the handshake of an accepted connection, and returns when its link has ended.
func (m *Manager) serveLane(conn net.Conn) error {
	h, err := m.acceptLane(conn)
	if err != nil {
		return err
	}
	key := linkKey{process: h.peer.Process, number: h.peer.Link}
	half := &halfLink{handshake: h, ended: make(chan struct{})}

	m.mu.Lock()
	other := m.halves[key]
	delete(m.halves, key)
	if other == nil {
		m.halves[key] = half
	}
	m.mu.Unlock()

	if other == nil {
		return m.awaitOtherLane(key, half)
	}
	defer close(other.ended)
	if other.peer.Lane == h.peer.Lane {
		return fmt.Errorf("%w: hello: lane %d was opened twice", ErrFrame, h.peer.Lane)
	}
	var lanes [2]handshake
	lanes[h.peer.Lane] = h
	lanes[other.peer.Lane] = other.handshake
	if l := m.add(lanes, ""); l != nil {
		l.run()
	}
	return nil
}

// awaitOtherLane waits until the goroutine of the link's other lane has served the link, or gives up if there is none.
func (m *Manager) awaitOtherLane(key linkKey, half *halfLink) error {
	ctx, cancel := context.WithTimeout(m.ctx, acceptTimeout)
	defer cancel()
	select {
	case <-half.ended:
		return nil
	case <-ctx.Done():
	}

	m.mu.Lock()
	unpaired := m.halves[key] == half
	if unpaired {
		delete(m.halves, key)
	}
	m.mu.Unlock()
	if unpaired {
		return fmt.Errorf("wait for the second connection of a link: %w", os.ErrDeadlineExceeded)
	}
	<-half.ended
	return nil
}

// acceptLane exchanges hellos on an accepted connection, and waits for the dialer's confirmation.
func (m *Manager) acceptLane(conn net.Conn) (handshake, error) {
	h := handshake{conn: conn}
	err := conn.SetDeadline(time.Now().Add(acceptTimeout))
	if err != nil {
		return h, err
	}
	if h.peer, err = m.readHello(conn); err != nil {
		return h, err
	}
	began := time.Now()
	if err := m.writeHello(conn, h.peer.Link, h.peer.Lane); err != nil {
		return h, err
	}
	if _, err := ReadMessage(conn, kindHello, 0); err != nil {
		return h, err
	}
	h.took = time.Since(began)
	return h, conn.SetDeadline(time.Time{})
}
