package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// newMux returns a mux at n1:2380 of a new network.
func newMux(t *testing.T) (*transporttest.Memory, *Mux) {
	t.Helper()
	m := transporttest.NewMemory()
	l, err := m.Host("n1").Listen(":2380")
	require.NoError(t, err)
	return m, NewMux(l, ClusterIdentity{})
}

func dialRaw(t *testing.T, m *transporttest.Memory, first ...byte) net.Conn {
	t.Helper()
	c, err := m.Host("n2").Dial(t.Context(), "n1:2380")
	require.NoError(t, err)
	if len(first) > 0 {
		_, err = c.Write(first)
		require.NoError(t, err)
	}
	return c
}

func TestMuxRoutesByProtocol(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		listeners := map[Proto]net.Listener{}
		for _, p := range []Proto{ProtoLink, ProtoNode, ProtoControl} {
			listeners[p] = mux.Listener(p)
			require.Equal(t, "n1:2380", listeners[p].Addr().String())
			require.Same(t, listeners[p], mux.Listener(p))
		}
		for _, p := range []Proto{ProtoControl, ProtoLink, ProtoNode, ProtoLink} {
			c, _, err := DialProto(t.Context(), m.Host("n2"), "n1:2380", p, ClusterIdentity{})
			require.NoError(t, err)
			_, err = c.Write([]byte(p.String()))
			require.NoError(t, err)
			c.Close()
			got, err := listeners[p].Accept()
			require.NoError(t, err)
			b, err := io.ReadAll(got)
			require.NoError(t, err)
			require.Equal(t, p.String(), string(b), "the preamble and nothing more is consumed")
			got.Close()
		}
		require.Equal(t, MuxStats{Accepted: 4}, mux.Stats())
	})
}

// The deadline for the preamble is removed before the connection is passed on.
func TestMuxClearsPreambleDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		links := mux.Listener(ProtoLink)
		c, _, err := DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoLink, ClusterIdentity{})
		require.NoError(t, err)
		defer c.Close()
		got, err := links.Accept()
		require.NoError(t, err)
		defer got.Close()
		time.AfterFunc(2*PreambleTimeout, func() { c.Write([]byte{1}) })
		_, err = io.ReadFull(got, make([]byte, 1))
		require.NoError(t, err)
		time.AfterFunc(2*PreambleTimeout, func() { got.Write([]byte{1}) })
		_, err = io.ReadFull(c, make([]byte, 1))
		require.NoError(t, err)
		_, err = c.Write([]byte{1})
		require.NoError(t, err)
	})
}

func TestMuxClosesUnroutableConnections(t *testing.T) {
	good := appendPreamble(nil, ProtoLink, ClusterIdentity{})
	of := func(p Proto) []byte { return appendPreamble(nil, p, ClusterIdentity{}) }
	with := func(i int, b byte) []byte {
		p := append([]byte(nil), good...)
		p[i] = b
		return p
	}
	tests := []struct {
		name  string
		first []byte
		want  MuxStats
	}{
		{"http", []byte("GET / HTTP/1.1\r\n\r\n"), MuxStats{Accepted: 1, ClosedBadPreamble: 1}},
		{"magic", with(0, 'h'), MuxStats{Accepted: 1, ClosedBadPreamble: 1}},
		{"protocol 0", of(0), MuxStats{Accepted: 1, ClosedNoListener: 1}},
		{"unknown protocol", of(protoEnd), MuxStats{Accepted: 1, ClosedNoListener: 1}},
		{"largest protocol", of(255), MuxStats{Accepted: 1, ClosedNoListener: 1}},
		{"no listener for the protocol", of(ProtoControl), MuxStats{Accepted: 1, ClosedNoListener: 1}},
		{"its listener is closed", of(ProtoNode), MuxStats{Accepted: 1, ClosedNoListener: 1}},
		{"silent", nil, MuxStats{Accepted: 1, ClosedTimeout: 1}},
		{"truncated preamble", good[:3], MuxStats{Accepted: 1, ClosedTimeout: 1}},
		{"without its identity", good[:headBytes], MuxStats{Accepted: 1, ClosedTimeout: 1}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, mux := newMux(t)
				defer mux.Close()
				mux.Listener(ProtoLink)
				mux.Listener(ProtoNode).Close()
				c := dialRaw(t, m, tt.first...)
				defer c.Close()
				begin := time.Now()
				response, err := io.ReadAll(c)
				require.NoError(t, err)
				require.Len(t, response, int(tt.want.ClosedNoListener)*len(good), "only a valid preamble gets a response")
				require.LessOrEqual(t, time.Since(begin), PreambleTimeout)
				synctest.Wait()
				require.Equal(t, tt.want, mux.Stats())
			})
		})
	}
}

func TestMuxRejectsTruncatedPreamble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		dialRaw(t, m, 'H', 'F').Close()
		synctest.Wait()
		require.Equal(t, MuxStats{Accepted: 1, ClosedBadPreamble: 1}, mux.Stats())
	})
}

// A flood from one address does not evict the connection of a peer whose handshake is slow.
func TestMuxEvictsFromBusiestHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		slow, err := m.Host("slow").Dial(t.Context(), "n1:2380")
		require.NoError(t, err)
		defer slow.Close()
		for range 2 * MaxPending {
			defer dialRaw(t, m).Close()
			synctest.Wait()
		}
		require.NoError(t, slow.SetReadDeadline(time.Now().Add(time.Millisecond)))
		_, err = slow.Read(make([]byte, 1))
		require.NotErrorIs(t, err, io.EOF)
	})
}

// Idle connections cannot lock out a peer that sends its preamble.
func TestMuxEvictsOldestPendingConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		links := mux.Listener(ProtoLink)
		const surplus = 5
		var silent []net.Conn
		for range MaxPending + surplus {
			c := dialRaw(t, m)
			defer c.Close()
			silent = append(silent, c)
			synctest.Wait()
		}
		c, _, err := DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoLink, ClusterIdentity{})
		require.NoError(t, err)
		defer c.Close()
		got, err := links.Accept()
		require.NoError(t, err)
		got.Close()
		require.Equal(t,
			MuxStats{Accepted: MaxPending + surplus + 1, ClosedEvicted: surplus + 1, Pending: MaxPending - 1}, mux.Stats())
		for i, c := range silent {
			require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Millisecond)))
			_, err := c.Read(make([]byte, 1))
			require.Equal(t, i <= surplus, errors.Is(err, io.EOF), "connection %d", i)
		}
	})
}

// A member opens the two connections of a link together, and thus has more than each host of a widespread flood.
func TestMuxKeepsConcurrentConnectionsOfMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		dial := func(host string) net.Conn {
			c, err := m.Host(host).Dial(t.Context(), "n1:2380")
			require.NoError(t, err)
			t.Cleanup(func() { c.Close() })
			synctest.Wait()
			return c
		}
		for i := range MaxPending {
			dial(fmt.Sprint("early", i))
		}
		member := []net.Conn{dial("n2"), dial("n2")}
		for i := range MaxPending / 2 {
			dial(fmt.Sprint("late", i))
		}
		for _, c := range member {
			_, err := c.Write(appendPreamble(nil, ProtoLink, ClusterIdentity{}))
			require.NoError(t, err)
			_, err = readPreambleResponse(c, ClusterIdentity{})
			require.NoError(t, err)
		}
	})
}

func TestMuxQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		links := mux.Listener(ProtoLink)
		for range AcceptQueue + 3 {
			c, _, err := DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoLink, ClusterIdentity{})
			require.NoError(t, err)
			defer c.Close()
			synctest.Wait()
		}
		require.Equal(t, MuxStats{Accepted: AcceptQueue + 3, ClosedQueueFull: 3}, mux.Stats())
		require.NoError(t, links.Close())
		_, err := links.Accept()
		require.ErrorIs(t, err, net.ErrClosed)
		require.NotSame(t, links, mux.Listener(ProtoLink), "a closed listener is replaced")
	})
}

// Close unblocks Accept, and closes pending and queued connections.
func TestMuxCloseUnblocksAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		links := mux.Listener(ProtoLink)
		reserved := mux.Listener(ProtoControl)
		silent := dialRaw(t, m)
		defer silent.Close()
		queued := dialRaw(t, m, appendPreamble(nil, ProtoLink, ClusterIdentity{})...)
		defer queued.Close()
		_, err := readPreamble(queued)
		require.NoError(t, err)
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := reserved.Accept()
			require.ErrorIs(t, err, net.ErrClosed)
		})
		synctest.Wait()
		require.NoError(t, mux.Close())
		require.NoError(t, mux.Close())
		wg.Wait()
		for _, c := range []net.Conn{silent, queued} {
			_, err := c.Read(make([]byte, 1))
			require.ErrorIs(t, err, io.EOF)
		}
		_, err = links.Accept()
		require.ErrorIs(t, err, net.ErrClosed)
		_, err = mux.Listener(ProtoNode).Accept()
		require.ErrorIs(t, err, net.ErrClosed)
	})
}

// The mux survives errors of Accept, unless the listener was closed.
func TestMuxSurvivesAcceptErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := transporttest.NewMemory()
		l, err := m.Host("n1").Listen(":2380")
		require.NoError(t, err)
		mux := NewMux(&flakyListener{Listener: l, failures: 8}, ClusterIdentity{})
		defer mux.Close()
		links := mux.Listener(ProtoLink)
		c, _, err := DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoLink, ClusterIdentity{})
		require.NoError(t, err)
		defer c.Close()
		got, err := links.Accept()
		require.NoError(t, err)
		got.Close()
	})
}

type flakyListener struct {
	net.Listener
	failures int
}

func (l *flakyListener) Accept() (net.Conn, error) {
	if l.failures > 0 {
		l.failures--
		return nil, errors.New("too many open files")
	}
	return l.Listener.Accept()
}

func TestMuxPanicsOnUnknownProtocol(t *testing.T) {
	_, mux := newMux(t)
	defer mux.Close()
	require.Panics(t, func() { mux.Listener(0) })
	require.Panics(t, func() { mux.Listener(protoEnd) })
	require.Equal(t, "n1:2380", mux.Addr().String())
	require.Equal(t, "protocol 9", Proto(9).String())
}

func TestDialProtoReportsRefusalAndTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		_, _, err := DialProto(t.Context(), m.Host("n2"), "n1:1", ProtoLink, ClusterIdentity{})
		require.ErrorIs(t, err, syscall.ECONNREFUSED)

		ctx, cancel := context.WithCancel(t.Context())
		nw := stuckNetwork{Network: m.Host("n2")}
		time.AfterFunc(time.Second, cancel)
		_, _, err = DialProto(ctx, nw, "n1:2380", ProtoLink, ClusterIdentity{})
		require.ErrorContains(t, err, "dial n1:2380 for link")

		// Without a deadline on the context, PreambleTimeout ends the write.
		_, _, err = DialProto(context.Background(), nw, "n1:2381", ProtoLink, ClusterIdentity{})
		requireTimeout(t, err)
	})
}

// stuckNetwork opens connections whose writes block.
type stuckNetwork struct{ Network }

func (stuckNetwork) Dial(context.Context, string) (net.Conn, error) {
	c, _ := net.Pipe() // the other end is never read
	return c, nil
}

func TestAnyChangedByteInvalidatesPreamble(t *testing.T) {
	for i := range preambleBytes {
		b := appendPreamble(nil, ProtoLink, ClusterIdentity{Cluster: 1})
		b[i] ^= 1
		_, err := readPreamble(bytes.NewReader(b))
		require.ErrorIs(t, err, ErrPreamble, i)
	}
}

func FuzzReadPreamble(f *testing.F) {
	f.Add(appendPreamble(nil, ProtoNode, ClusterIdentity{Cluster: 1, Lineage: [16]byte{2}, FeatureLevel: 3}))
	f.Add([]byte("GET / HT"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		p, err := readPreamble(r)
		if err != nil {
			require.True(t,
				errors.Is(err, ErrPreamble) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF), "%v", err)
			return
		}
		require.Equal(t, b[:len(b)-r.Len()], appendPreamble(nil, p.proto, p.peer))
	})
}
