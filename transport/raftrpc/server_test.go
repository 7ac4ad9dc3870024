package raftrpc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// claim returns a header whose length is larger than what follows.
func claim(k kind, length uint32) []byte {
	b := startFrame(nil, k, 1)
	binary.LittleEndian.PutUint32(b[8:], length)
	return b
}

// An invalid request closes the connection and is counted. It never reaches raft and allocates almost no memory.
func TestMalformedRPCClosesConnection(t *testing.T) {
	beat := appendAppendRequest(nil, toS2, heartbeat(1))
	good := rawFrame(kindAppend, 1, beat)
	with := func(i int, b byte) []byte {
		f := bytes.Clone(good)
		f[i] = b
		return f
	}
	tests := []struct {
		name  string
		bytes []byte
		want  Faults
	}{
		{"version", with(0, 2), Faults{ClosedBadFrame: 1}},
		{"kind 0", with(1, 0), Faults{ClosedBadFrame: 1}},
		{"unknown kind", with(1, 99), Faults{ClosedBadFrame: 1}},
		{"a response", rawFrame(kindAppend|responseBit, 1, beat), Faults{ClosedBadFrame: 1}},
		{"an error", rawFrame(kindError, 1, nil), Faults{ClosedBadFrame: 1}},
		{"a chunk without an install", rawFrame(kindChunk, 1, beat), Faults{ClosedBadFrame: 1}},
		{"checksum", with(len(good)-1, 99), Faults{ClosedBadFrame: 1}},
		{"call outside the checksum", with(4, 99), Faults{ClosedBadFrame: 1}},
		{"length of 4 GiB", claim(kindAppend, math.MaxUint32), Faults{ClosedBadFrame: 1}},
		{"length just above the limit", claim(kindAppend, MaxFrameBytes+1), Faults{ClosedBadFrame: 1}},
		{"length above a vote's limit", claim(kindVote, maxSmallBytes+1), Faults{ClosedBadFrame: 1}},
		{"largest length and no bytes", claim(kindAppend, MaxFrameBytes), Faults{ClosedTimeout: 1}},
		{"largest length and some bytes", append(claim(kindAppend, MaxFrameBytes), make([]byte, 1000)...), Faults{ClosedTimeout: 1}},
		{"trailing bytes", rawFrame(kindAppend, 1, append(bytes.Clone(beat), 0)), Faults{ClosedBadFrame: 1}},
		{"too few bytes", rawFrame(kindAppend, 1, beat[:len(beat)-1]), Faults{ClosedBadFrame: 1}},
		{
			"vote with an append's payload",
			rawFrame(kindVote, 1, appendAppendRequest(nil, toS2, entries(1, 0, "x"))),
			Faults{ClosedBadFrame: 1},
		},
		{"empty install", rawFrame(kindInstall, 1, nil), Faults{ClosedBadFrame: 1}},
		{"half a header", good[:9], Faults{ClosedTimeout: 1}},
		{"half a payload", good[:len(good)-3], Faults{ClosedTimeout: 1}},
		{"nothing", nil, Faults{ClosedTimeout: 1}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
					t.Errorf("raft got a %T", rpc.Command)
					return nil, errors.New("no")
				})
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				c := p.rawConn(t)
				_, err := c.Write(tt.bytes)
				require.NoError(t, err)
				begin := time.Now()
				_, err = c.Read(make([]byte, 1))
				require.ErrorIs(t, err, io.EOF)
				require.LessOrEqual(t, time.Since(begin), DefaultIdleTimeout)
				synctest.Wait()
				runtime.ReadMemStats(&after)
				require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(2<<20))
				s := p.called.Stats()
				require.Equal(t, tt.want, s.Faults)
				require.Zero(t, s.Connections)
				require.Zero(t, p.called.inboundBytes.Load())
			})
		})
	}
}

// A connection that closes mid-frame is counted as an error. A close between frames is not.
func TestConnectionClosedMidFrameIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		c := p.rawConn(t)
		_, err := c.Write(rawFrame(kindAppend, 1, appendAppendRequest(nil, toS2, heartbeat(1))))
		require.NoError(t, err)
		synctest.Wait()
		c.Close()
		synctest.Wait()
		require.Zero(t, p.called.Stats().Faults)

		c = p.rawConn(t)
		_, err = c.Write(claim(kindAppend, 100))
		require.NoError(t, err)
		c.Close()
		synctest.Wait()
		require.Equal(t, Faults{ClosedTruncated: 1}, p.called.Stats().Faults)
	})
}

// When an idle connection was closed, the peer's next request still works.
func TestPeerRedialsAfterIdleConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		for range 3 {
			_, err := p.append(heartbeat(1))
			require.NoError(t, err)
			time.Sleep(2 * DefaultIdleTimeout)
			require.Zero(t, p.called.Stats().Connections)
		}
	})
}

func TestInboundConnectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		for range maxInboundConns {
			p.rawConn(t)
			synctest.Wait()
		}
		require.Equal(t, maxInboundConns, p.called.Stats().Connections)
		_, err := p.rawConn(t).Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		s := p.called.Stats()
		require.EqualValues(t, 1, s.ClosedTooMany)
		require.Equal(t, maxInboundConns, s.Connections)

		time.Sleep(DefaultIdleTimeout + time.Second) // idle connections are closed
		_, err = p.append(heartbeat(1))
		require.NoError(t, err)
	})
}

// The request payloads of all connections together are limited.
func TestInboundBytesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		busy, _ := net.Pipe() // the connection whose request holds the memory
		require.True(t, p.called.trackConn(busy, inboundConn))
		p.called.inboundBytes.Store(maxInboundBytes - 1000)
		_, err := p.append(entries(1, 0, strings.Repeat("x", 2000)))
		require.Error(t, err)
		require.Equal(t, Faults{ClosedBadFrame: 1}, p.called.Stats().Faults)
		_, err = p.append(heartbeat(1))
		require.NoError(t, err, "requests within the limit succeed")
		synctest.Wait()
		require.EqualValues(t, maxInboundBytes-1000, p.called.inboundBytes.Load())
	})
}

// Only one request of a connection is inflight at a time. The next one is not even read.
func TestOneInflightRequestPerConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		handled := 0
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			handled++
			<-free
			return agree(rpc)
		})
		c := p.rawConn(t)
		beat := rawFrame(kindAppend, 1, appendAppendRequest(nil, toS2, heartbeat(1)))
		_, err := c.Write(bytes.Repeat(beat, 100))
		require.NoError(t, err)
		synctest.Wait()
		require.Equal(t, 1, handled)
		require.EqualValues(t, 1, p.called.Stats().Traffic[ClassHeartbeat].ReceivedRequests)
		close(free)
		response := make([]byte,
			100*len(rawFrame(kindAppend|responseBit, 1, appendAppendResponse(nil, &raft.AppendEntriesResponse{
				RPCHeader: headerOf("s2"),
				Term:      1,
				Success:   true,
			}))))
		_, err = io.ReadFull(c, response)
		require.NoError(t, err)
		require.Equal(t, 100, handled)
	})
}

// raft keeps the entries that it gets, so later frames must not change them.
func TestReceivedEntriesAreNotOverwritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kept []*raft.Log
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			kept = append(kept, rpc.Command.(*raft.AppendEntriesRequest).Entries...)
			return agree(rpc)
		})
		for i := range 5 {
			req := entries(1, uint64(i), strings.Repeat(string(rune('a'+i)), 1000))
			_, err := p.append(req)
			require.NoError(t, err)
			clear(req.Entries[0].Data)
		}
		for i, l := range kept {
			require.Equal(t, strings.Repeat(string(rune('a'+i)), 1000), string(l.Data))
		}
	})
}

// Each connection closed because of a peer error is reported with the cause.
func TestConnectionErrorsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var causes []error
		p := newPair(t, func(c *Config) {
			if c.LocalID == "s2" {
				c.OnConnError = func(_ net.Addr, cause error) { causes = append(causes, cause) }
			}
		}, agree)
		for range 2 {
			_, err := p.rawConn(t).Write(claim(99, 0))
			require.NoError(t, err)
			synctest.Wait()
		}
		require.Len(t, causes, 2)
		require.ErrorContains(t, causes[0], "99")
	})
}

// The transport survives errors of Accept, unless the listener was closed.
func TestAcceptErrorsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		called := newTransport(t, network, "s2", func(c *Config) {
			c.Listener = &flakyListener{Listener: c.Listener, failures: 8}
		})
		attachFake(t, called, agree)
		caller := newTransport(t, network, "s1", nil)
		it := attachFake(t, caller, agree)
		require.NoError(t, it.AppendEntries("s2", "s2:2380", entries(1, 0, "x"), new(raft.AppendEntriesResponse)))
	})
}

type flakyListener struct {
	net.Listener
	failures int
}

func (l *flakyListener) Accept() (net.Conn, error) {
	if l.failures > 0 {
		l.failures--
		return nil, os.ErrDeadlineExceeded
	}
	return l.Listener.Accept()
}

func TestIncompleteTransportConfigIsRejected(t *testing.T) {
	network := transporttest.NewMemory()
	good := testConfig(network, newMux(t, network, "s1"), "s1")
	for field, change := range map[string]func(*Config){
		"LocalID":      func(c *Config) { c.LocalID = "" },
		"LocalAddr":    func(c *Config) { c.LocalAddr = raft.ServerAddress(strings.Repeat("x", maxNameBytes+1)) },
		"Listener":     func(c *Config) { c.Listener = nil },
		"Dial":         func(c *Config) { c.Dial = nil },
		"AppliedIndex": func(c *Config) { c.AppliedIndex = nil },
	} {
		c := good
		change(&c)
		_, err := New(c)
		require.ErrorContains(t, err, field)
	}
	c := good
	require.NoError(t, c.validate())
	c.setDefaults()
	require.Equal(t, DefaultHeartbeatTimeout, c.HeartbeatTimeout)
	require.Equal(t, DefaultIdleTimeout, c.IdleTimeout)
}

// No input makes the server panic or leave the connection open.
func FuzzServe(f *testing.F) {
	f.Add(rawFrame(kindAppend, 1, appendAppendRequest(nil, toS2, entries(1, 0, "a"))))
	f.Add(rawFrame(kindVote, 7, appendVoteRequest(nil, toS2, &raft.RequestVoteRequest{Term: 3})))
	body := rawFrame(kindInstall, 1, appendInstallRequest(nil, toS2, install(1, 9, 3)))
	f.Add(append(body, rawFrame(kindChunk, 1, []byte("abc"))...))
	f.Add(claim(kindAppend, MaxFrameBytes))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) > 60<<10 {
			return // more than the in-memory connection buffers
		}
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, nil, agree)
			c := p.rawConn(t)
			_, err := c.Write(b)
			require.NoError(t, err)
			c.Close()
			synctest.Wait()
			require.Zero(t, p.called.Stats().Connections)
			require.Zero(t, p.called.inboundBytes.Load())
		})
	})
}

func TestPeerThatIsNotAdmittedCannotReplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, func(c *Config) {
			c.Admit = func(net.Conn, Class, raft.RPCHeader) error { return net.ErrClosed }
		}, agree)
		for _, req := range []any{entries(2, 0, "a"), install(2, 100, 2), heartbeat(2)} {
			require.Error(t, p.replicate(req))
		}
		require.EqualValues(t, 3, p.called.Stats().RejectedNotAdmitted)
	})
}
