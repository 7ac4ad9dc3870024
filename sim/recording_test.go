package sim

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/sim/engine"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/raftrpc"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A reused recording is cleared.
func TestReusedRecordingIsCleared(t *testing.T) {
	rec := &Recording{Members: []string{"old"}, MessagesOmitted: 7}
	rec.begin([]*machine{{Machine: engine.Machine{Name: "m1"}}})
	assert.Equal(t, []string{"m1"}, rec.Members)
	assert.Zero(t, rec.MessagesOmitted)
}

// tap is a host that records the traffic of the connections that it dials.
type tap struct {
	transport.Network
	mu             sync.Mutex
	sent, received []*bytes.Buffer
}

func (t *tap) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := t.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	c := &tappedConn{Conn: conn}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sent = append(t.sent, &c.sent)
	t.received = append(t.received, &c.received)
	return c, nil
}

type tappedConn struct {
	net.Conn
	sent, received bytes.Buffer
}

func (c *tappedConn) Read(b []byte) (int, error)  { return io.TeeReader(c.Conn, &c.received).Read(b) }
func (c *tappedConn) Write(b []byte) (int, error) { return io.MultiWriter(&c.sent, c.Conn).Write(b) }

// recordCall returns the streams of a real link that carries one call to s2, and then some pings.
func recordCall(t *testing.T, call func(raft.Transport) error, response any) (sent, received []*bytes.Buffer) {
	network := transporttest.NewMemory()
	caller := &tap{Network: network.Host("s1")}
	var instances []raft.Transport
	for _, id := range []string{"s1", "s2"} {
		port, err := network.Host(id).Listen(":1")
		require.NoError(t, err)
		mux := transport.NewMux(port, transport.ClusterIdentity{})
		defer mux.Close()
		links := link.NewManager(link.Config{
			MemberID: id,
			Addr:     func() string { return id + ":1" },
			Mux:      mux,
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				conn, _, err := transport.DialProto(ctx, caller, addr, transport.ProtoLink, mux.Identity())
				return conn, err
			},
		})
		defer links.Close()
		tr, err := raftrpc.New(raftrpc.Config{
			LocalID:      raft.ServerID(id),
			Links:        links,
			AppliedIndex: func() uint64 { return 0 },
		})
		require.NoError(t, err)
		links.Start()
		instances = append(instances, tr.Raft())
	}
	go func() {
		rpc := <-instances[1].Consumer()
		switch response.(type) {
		case *raft.TimeoutNowResponse, *raft.InstallSnapshotResponse: // a local heartbeat precedes the request
			rpc.Respond(&raft.AppendEntriesResponse{}, nil)
			rpc = <-instances[1].Consumer()
		}
		rpc.Respond(response, nil)
	}()
	require.NoError(t, call(instances[0]))
	time.Sleep(2 * time.Second)
	return caller.sent, caller.received
}

// readAll decodes a stream in pieces of the given size and returns all frames except handshakes and pings.
func readAll(b []byte, size int) (frames []Frame, s *frameReader) {
	s = &frameReader{}
	for len(b) > 0 {
		n := min(size, len(b))
		f := s.read(&frameReader{}, b[:n])
		b = b[n:]
		if f.Kind != "" && f.Kind != FrameHello {
			frames = append(frames, f)
		}
	}
	return frames, s
}

// requireOnlyFrame checks that the streams contain one frame, however they are fragmented.
func requireOnlyFrame(t *testing.T, want Frame, streams []*bytes.Buffer) {
	t.Helper()
	for _, size := range []int{1, 7, 17, 33, 1 << 20} {
		var all []Frame
		for _, stream := range streams {
			frames, s := readAll(stream.Bytes(), size)
			require.Equal(t, &frameReader{begun: true, head: []byte{}}, s)
			all = append(all, frames...)
		}
		require.Len(t, all, 1)
		require.Equal(t, want.Kind, all[0].Kind)
		if size == 1<<20 {
			require.Equal(t, want, all[0])
		}
	}
}

// Messages from the real transport are decoded correctly.
func TestDecodeRaftFrames(t *testing.T) {
	head := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("s1"), Addr: []byte("s1:1")}
	appendEntries := func(req raft.AppendEntriesRequest) func(raft.Transport) error {
		req.RPCHeader = head
		return func(r raft.Transport) error {
			return r.AppendEntries("s2", "s2:1", &req, &raft.AppendEntriesResponse{})
		}
	}
	for _, tt := range []struct {
		call           func(raft.Transport) error
		response       any
		sent, received Frame
	}{
		{
			call: appendEntries(raft.AppendEntriesRequest{
				Term: 7, PrevLogEntry: 300, PrevLogTerm: 6, LeaderCommitIndex: 299,
				Entries: []*raft.Log{{Index: 301, Term: 7, Data: make([]byte, 500)}, {Index: 302, Term: 7}},
			}),
			response: &raft.AppendEntriesResponse{Term: 7, LastLog: 302, Success: true},
			sent:     Frame{Kind: FrameAppend, Term: 7, Index: 300, Entries: 2, Commit: 299},
			received: Frame{Kind: FrameAppended, Term: 7, Index: 302, OK: true},
		},
		{
			call:     appendEntries(raft.AppendEntriesRequest{Term: 7}),
			response: &raft.AppendEntriesResponse{Term: 8, LastLog: 5},
			sent:     Frame{Kind: FrameAppend, Term: 7},
			received: Frame{Kind: FrameAppended, Term: 8, Index: 5},
		},
		{
			call: func(r raft.Transport) error {
				req := &raft.RequestVoteRequest{RPCHeader: head, Term: 9, LastLogIndex: 12, LastLogTerm: 8}
				return r.RequestVote("s2", "s2:1", req, &raft.RequestVoteResponse{})
			},
			response: &raft.RequestVoteResponse{Term: 9, Granted: true},
			sent:     Frame{Kind: FrameVote, Term: 9, Index: 12},
			received: Frame{Kind: FrameVoted, Term: 9, OK: true},
		},
		{
			call: func(r raft.Transport) error {
				req := &raft.RequestPreVoteRequest{RPCHeader: head, Term: 9, LastLogIndex: 12, LastLogTerm: 8}
				return r.(raft.WithPreVote).RequestPreVote("s2", "s2:1", req, &raft.RequestPreVoteResponse{})
			},
			response: &raft.RequestPreVoteResponse{Term: 9, Granted: true},
			sent:     Frame{Kind: FramePreVote, Term: 9, Index: 12},
			received: Frame{Kind: FramePreVoted, Term: 9, OK: true},
		},
		{
			call: func(r raft.Transport) error {
				req := &raft.InstallSnapshotRequest{RPCHeader: head, SnapshotVersion: 1, Term: 9, LastLogIndex: 12}
				req.Configuration = raft.EncodeConfiguration(raft.Configuration{})
				return r.InstallSnapshot("s2", "s2:1", req, &raft.InstallSnapshotResponse{}, &bytes.Buffer{})
			},
			response: &raft.InstallSnapshotResponse{Term: 9, Success: true},
			sent:     Frame{Kind: FrameInstall, Term: 9, Index: 12},
			received: Frame{Kind: FrameInstalled, Term: 9, OK: true},
		},
		{
			call: func(r raft.Transport) error {
				return r.TimeoutNow("s2", "s2:1", &raft.TimeoutNowRequest{RPCHeader: head}, &raft.TimeoutNowResponse{})
			},
			response: &raft.TimeoutNowResponse{},
			sent:     Frame{Kind: FrameTimeoutNow},
			received: Frame{Kind: FrameTimeoutSeen},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			sent, received := recordCall(t, tt.call, tt.response)
			requireOnlyFrame(t, tt.sent, sent)
			requireOnlyFrame(t, tt.received, received)
		})
	}
}

// Other frames are classified and counted. Unknown protocols are not decoded.
func TestDecodeNonRaftFrames(t *testing.T) {
	read := func(kinds ...link.Kind) Frame {
		var b bytes.Buffer
		for _, kind := range kinds {
			require.NoError(t, link.WriteMessage(&b, kind, []byte("payload")))
		}
		return (&frameReader{begun: true}).read(&frameReader{}, b.Bytes())
	}
	assert.Equal(t, Frame{Kind: FramePropose, More: 1}, read(kindPing, link.KindPropose, kindPing, link.KindReadIndex))
	assert.Equal(t, Frame{Kind: FrameForwarded}, read(link.KindPropose|responseBit))
	assert.Equal(t, Frame{Kind: FrameUnknown}, read(99))

	frames, s := readAll([]byte("GET / HTTP/1.1\r\n\r\n"), 5)
	assert.Equal(t, []Frame{{Kind: FrameUnknown}}, frames)
	assert.True(t, s.lost)
}

// Decoding arbitrary fragments terminates and buffers at most one frame header.
func FuzzFrames(f *testing.F) {
	preamble := preambleMagic + strings.Repeat("\x01", preambleBytes-len(preambleMagic))
	f.Add([]byte(preamble+"\x01\x01\x00\x00\x00\x05\x00\x00\x0001234567abcdefghi"), 3)
	f.Add([]byte(preamble+"\x84\x01\x00\x00\x00\xff\xff\xff\xff01234567"), 100)
	f.Fuzz(func(t *testing.T, b []byte, size int) {
		_, s := readAll(b, max(size, 1))
		if s != nil {
			assert.Less(t, len(s.head), link.HeaderBytes)
			assert.GreaterOrEqual(t, s.skip, 0)
		}
	})
}
