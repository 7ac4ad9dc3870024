package link

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// dialRaw opens a connection to b, and sends data.
func dialRaw(t *testing.T, network *transporttest.Memory, data []byte) net.Conn {
	t.Helper()
	conn, _, err := transport.DialProto(t.Context(), network.Host("raw"), addrB, transport.ProtoLink, cluster)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, _ = conn.Write(data) // fails if b has rejected the connection
	synctest.Wait()
	return conn
}

// encodeHello returns a valid hello after change has been applied to it.
func encodeHello(change func(*hello)) []byte {
	h := hello{Member: "raw", Addr: "raw:2380", Process: 1, Identity: cluster, Link: 1}
	change(&h)
	payload, _ := json.Marshal(h) // cannot fail
	return payload
}

// confirmed returns all that the dialer of a lane sends during the handshake.
func confirmed(hello []byte) []byte {
	return frame{kind: kindHello}.append(frame{kind: kindHello, payload: hello}.append(nil))
}

func TestLossOfLargePacketsPreventsLink(t *testing.T) {
	for name, direction := range directions {
		run(t, name, func(t *testing.T) {
			network := transporttest.NewMemory()
			b := startMember(t, network, "b")
			a := newMember(t, network, "a", "a", addrB)
			a.onDial = func(c *faultyConn) {
				for _, f := range direction(c) {
					f.largeLost.Store(true)
				}
			}
			changed := []<-chan struct{}{a.Changed(), b.Changed()}
			a.Start()
			_, err := a.Get(t.Context(), addrB)
			require.ErrorIs(t, err, ErrLargePackets)
			sleep(2 * acceptTimeout)
			require.ErrorIs(t, a.Problem(addrB), ErrLargePackets)
			require.False(t, isDone(changed[0]) || isDone(changed[1]))
		})
	}
}

func TestChangedByteInHelloPreventsLink(t *testing.T) {
	for name, direction := range directions {
		for position := int64(1); position < 100; position += 7 {
			run(t, fmt.Sprint(name, position), func(t *testing.T) {
				network := transporttest.NewMemory()
				b := startMember(t, network, "b")
				a := newMember(t, network, "a", "a")
				a.onDial = func(c *faultyConn) { direction(c)[0].flipIn.Store(position) }
				changed := b.Changed()
				a.Start()
				_, err := a.Get(t.Context(), addrB)
				require.Error(t, err)
				sleep(settle)
				require.False(t, isDone(changed))
			})
		}
	}
}

func TestInvalidHandshakeIsClosedAndReported(t *testing.T) {
	valid := encodeHello(func(*hello) {})
	unconfirmed := frame{kind: kindHello, payload: valid}.append(nil)
	longName := strings.Repeat("x", maxNameBytes+1)
	with := func(change func(*hello)) [][]byte { return [][]byte{confirmed(encodeHello(change))} }
	for name, tt := range map[string]struct {
		conns [][]byte
		want  error
	}{
		"silence":         {conns: [][]byte{nil}, want: os.ErrDeadlineExceeded},
		"no confirmation": {conns: [][]byte{unconfirmed}, want: os.ErrDeadlineExceeded},
		"only one lane":   {conns: [][]byte{confirmed(valid)}, want: os.ErrDeadlineExceeded},
		"one lane twice":  {conns: [][]byte{confirmed(valid), confirmed(valid)}, want: ErrFrame},
		"a request":       {conns: [][]byte{frame{kind: controlKind, number: 1}.append(nil)}, want: ErrFrame},
		"too large":       {conns: [][]byte{claim(probeBytes + 1)}, want: ErrFrame},
		"not JSON":        {conns: [][]byte{confirmed([]byte("text"))}, want: ErrFrame},
		"lane":            {conns: with(func(h *hello) { h.Lane = 2 }), want: ErrFrame},
		"process":         {conns: with(func(h *hello) { h.Process = 0 }), want: ErrFrame},
		"number":          {conns: with(func(h *hello) { h.Link = maxLinkNumber + 1 }), want: ErrFrame},
		"name":            {conns: with(func(h *hello) { h.Member = longName }), want: ErrFrame},
		"other cluster":   {conns: with(func(h *hello) { h.Identity.Cluster = 2 }), want: transport.ErrForeign},
		"no cluster":      {conns: with(func(h *hello) { h.Identity.Cluster = 0 }), want: transport.ErrForeign},
	} {
		run(t, name, func(t *testing.T) {
			network := transporttest.NewMemory()
			b := startMember(t, network, "b")
			changed := b.Changed()
			for _, data := range tt.conns {
				dialRaw(t, network, data)
			}
			sleep(acceptTimeout)
			require.ErrorIs(t, errors.Join(recorded(b, &b.errs)...), tt.want)
			require.False(t, isDone(changed))
			require.Zero(t, b.Stats().InboundConns)
		})
	}
}

func TestAbandonedHandshakeIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		b := startMember(t, network, "b")
		require.NoError(t, dialRaw(t, network, nil).Close())
		synctest.Wait()
		require.Empty(t, recorded(b, &b.errs))
	})
}

// A member's link numbers follow those of its peers, but must stay in the range that the others accept.
func TestLargestLinkNumberDoesNotPreventLaterLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		startMember(t, network, "a")
		b := startMember(t, network, "b")
		for lane := range laneKinds {
			dialRaw(t, network, confirmed(encodeHello(func(h *hello) {
				h.Lane = lane
				h.Link = maxLinkNumber
			})))
		}
		require.Len(t, b.All(), 1)
		requireWorks(t, b.get(t, addrA))
	})
}

func TestInboundConnectionsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		b := startMember(t, network, "b")
		for range MaxInboundConns {
			dialRaw(t, network, nil)
		}
		_, err := dialRaw(t, network, nil).Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		require.Equal(t, Stats{InboundConns: MaxInboundConns, RejectedConns: 1}, b.Stats())
		sleep(acceptTimeout)
		requireWorks(t, startMember(t, network, "a").get(t, addrB))
	})
}

// No hellos, and no frame after them, make a manager panic, keep a silent connection open, or lose track of memory.
func FuzzHandshake(f *testing.F) {
	control := encodeHello(func(*hello) {})
	bulk := encodeHello(func(h *hello) { h.Lane = bulkLane })
	for _, kind := range []Kind{0, controlKind, kindHello, kindPing, kindEnd, kindError, kindEcho | responseBit} {
		f.Add(control, bulk, byte(kind), []byte("text"))
	}
	f.Add(control, bulk, byte(kindPing), []byte(strings.Repeat("\x7f", 42)))
	f.Add(control, []byte(`{"lane":-1}`), byte(bulkKind), []byte{})
	f.Fuzz(func(t *testing.T, first, second []byte, kind byte, payload []byte) {
		synctest.Test(t, func(t *testing.T) {
			network := transporttest.NewMemory()
			b := startMember(t, network, "b")
			for _, hello := range [][]byte{first, second} {
				dialRaw(t, network, frame{kind: Kind(kind), number: 1, payload: payload}.append(confirmed(hello)))
			}
			sleep(4 * acceptTimeout)
			require.Zero(t, b.Stats().InboundConns)
		})
	})
}
