//go:build gate

package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/engine"
	"holdfast/transport"
	"holdfast/transport/raftrpc"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Recording does not affect the run, and the recording is consistent with the report.
func TestRecordingDoesNotAffectRun(t *testing.T) {
	o := toyOptions(6, "good")
	o.Record = true
	blind, err := Run(t.Context(), o)
	require.NoError(t, err)
	rec := &Recording{}
	o.Record = false
	o.Against = blind.Trace
	o.Recording = rec
	seen, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, blind.Line(), seen.Line())
	assert.Nil(t, seen.Diverged)

	assert.Equal(t, []string{"m1", "m2", "m3"}, rec.Members)
	counted := slices.DeleteFunc(slices.Clone(rec.History), func(o jepsen.Operation) bool { return isDeliberateRejection(&o) })
	assert.Len(t, counted, seen.OK+seen.Failed+seen.Unknown)
	assert.NotEmpty(t, rec.Messages)
	require.NotNil(t, rec.Run)
	require.Len(t, rec.Faults, 2)
	isolate, kill := rec.Faults[0], rec.Faults[1]
	assert.Equal(t, "partition/isolate", isolate.Name())
	assert.Equal(t, []int64{3e9, 4.5e9, 6e9}, []int64{isolate.At, isolate.End, kill.At})
	killed := 0
	for _, a := range rec.Events {
		if a.What == "killed" {
			killed++
			assert.Equal(t, "m1", a.Who)
		}
	}
	assert.Equal(t, seen.Counts.Kills, killed)
	for _, m := range rec.Messages {
		assert.True(t, m.Arrived == 0 || m.Arrived > m.Sent && m.Arrived >= m.Due, "%+v", m)
	}
}

// A reused recording is cleared.
func TestReusedRecordingIsCleared(t *testing.T) {
	rec := &Recording{Members: []string{"old"}, MessagesOmitted: 7}
	rec.begin([]*machine{{Machine: engine.Machine{Name: "m1"}}})
	assert.Equal(t, []string{"m1"}, rec.Members)
	assert.Zero(t, rec.MessagesOmitted)
}

// caught is a connection that records writes and never responds.
type caught struct {
	net.Conn
	wrote []byte
}

func (c *caught) Write(b []byte) (int, error)      { c.wrote = append(c.wrote, b...); return len(b), nil }
func (c *caught) Read([]byte) (int, error)         { return 0, errors.New("nobody there") }
func (c *caught) Close() error                     { return nil }
func (c *caught) SetDeadline(time.Time) error      { return nil }
func (c *caught) SetReadDeadline(time.Time) error  { return nil }
func (c *caught) SetWriteDeadline(time.Time) error { return nil }
func (c *caught) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (c *caught) RemoteAddr() net.Addr             { return &net.TCPAddr{} }

// encodedRequest returns the bytes that the real transport writes for one call, excluding the preamble.
func encodedRequest(t *testing.T, call func(raft.Transport) error) []byte {
	t.Helper()
	l, err := transporttest.NewMemory().Host("a").Listen("a:1")
	require.NoError(t, err)
	c := &caught{}
	tr, err := raftrpc.New(raftrpc.Config{
		LocalID: "s1", LocalAddr: "a:1", Listener: l, AppliedIndex: func() uint64 { return 0 },
		Dial: func(context.Context, string) (net.Conn, error) { return c, nil },
	})
	require.NoError(t, err)
	require.Error(t, call(tr.Raft()))
	require.NoError(t, tr.Close())
	require.NotEmpty(t, c.wrote)
	hello, _ := preambles(t, transport.ProtoRaft)
	return append(hello, c.wrote...)
}

// preambles returns the preambles of both ends of a peer connection.
func preambles(t *testing.T, proto transport.Proto) (dialled, accepted []byte) {
	t.Helper()
	self := transport.ClusterIdentity{Cluster: 1, Lineage: [16]byte{2}, FeatureLevel: 3}
	memory := transporttest.NewMemory()
	l, err := memory.Host("b").Listen("b:1")
	require.NoError(t, err)
	heard := make(chan []byte)
	go func() {
		c, err := l.Accept()
		b := make([]byte, 1000)
		n := 0
		if err == nil {
			n, err = c.Read(b)
		}
		if err == nil {
			err = c.Close()
		}
		assert.NoError(t, err)
		heard <- b[:n]
	}()
	_, _, err = transport.DialProto(t.Context(), memory.Host("a"), "b:1", proto, self)
	require.Error(t, err)
	dialled = <-heard
	require.NoError(t, l.Close())

	l, err = memory.Host("c").Listen("c:1")
	require.NoError(t, err)
	mux := transport.NewMux(l, self)
	defer func() { require.NoError(t, mux.Close()) }()
	c, err := memory.Host("a").Dial(t.Context(), "c:1")
	require.NoError(t, err)
	_, err = c.Write(dialled)
	require.NoError(t, err)
	accepted = make([]byte, 1000)
	n, err := c.Read(accepted)
	require.NoError(t, err)
	require.NoError(t, c.Close())
	return dialled, accepted[:n]
}

// readAll decodes a stream in pieces of the given size and returns all frames except the preamble.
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

// Messages from the real transport are decoded correctly, however they are fragmented.
func TestDecodeRaftFrames(t *testing.T) {
	head := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("s1"), Addr: []byte("a:1")}
	for want, call := range map[Frame]func(raft.Transport) error{
		{Kind: FrameAppend, Term: 7, Index: 300, Entries: 2, Commit: 299}: func(r raft.Transport) error {
			return r.AppendEntries("s2", "b:1", &raft.AppendEntriesRequest{
				RPCHeader: head, Term: 7, PrevLogEntry: 300, PrevLogTerm: 6, LeaderCommitIndex: 299,
				Entries: []*raft.Log{{Index: 301, Term: 7, Data: make([]byte, 500)}, {Index: 302, Term: 7}},
			}, &raft.AppendEntriesResponse{})
		},
		{Kind: FrameVote, Term: 9, Index: 12}: func(r raft.Transport) error {
			return r.RequestVote("s2", "b:1",
				&raft.RequestVoteRequest{RPCHeader: head, Term: 9, LastLogIndex: 12, LastLogTerm: 8},
				&raft.RequestVoteResponse{})
		},
		{Kind: FramePreVote, Term: 9, Index: 12}: func(r raft.Transport) error {
			return r.(raft.WithPreVote).RequestPreVote("s2", "b:1",
				&raft.RequestPreVoteRequest{RPCHeader: head, Term: 9, LastLogIndex: 12, LastLogTerm: 8},
				&raft.RequestPreVoteResponse{})
		},
		{Kind: FrameTimeoutNow}: func(r raft.Transport) error {
			return r.TimeoutNow("s2", "b:1", &raft.TimeoutNowRequest{RPCHeader: head}, &raft.TimeoutNowResponse{})
		},
	} {
		b := encodedRequest(t, call)
		frames, s := readAll(b, len(b))
		if assert.Len(t, frames, 1) {
			assert.Equal(t, want, frames[0])
		}
		assert.False(t, s.lost)
		for _, size := range []int{1, 7, 16, 33} {
			frames, s = readAll(b, size)
			if assert.Len(t, frames, 1, "%s in pieces of %d", want.Kind, size) {
				assert.Equal(t, want.Kind, frames[0].Kind)
			}
			assert.Zero(t, s.skip)
			assert.Empty(t, s.head)
		}
	}
}

// Responses are decoded with their connection's protocol. Forwarded requests are classified and counted. Unknown
// protocols are not decoded.
func TestDecodeNonRaftFrames(t *testing.T) {
	dialled := &frameReader{}
	back := &frameReader{}
	hello, response := preambles(t, transport.ProtoMember)
	assert.Equal(t, FrameHello, dialled.read(back, hello).Kind)
	assert.Equal(t, FrameHello, back.read(dialled, response).Kind)
	one := func(kind byte, body int) []byte {
		return append(append(binary.BigEndian.AppendUint32(nil, uint32(9+body)), kind), make([]byte, 8+body)...)
	}
	assert.Equal(t, Frame{Kind: FramePropose, More: 1}, dialled.read(back, append(one(1, 30), one(2, 0)...)))
	assert.Equal(t, FrameForwarded, back.read(dialled, one(16, 3)).Kind)

	frames, s := readAll([]byte("GET / HTTP/1.1\r\n\r\n"), 5)
	assert.Equal(t, []Frame{{Kind: FrameUnknown}}, frames)
	assert.True(t, s.lost)
	assert.Equal(t, Frame{Kind: FrameUnknown}, raftFrame(99, nil))
}

// Decoding arbitrary fragments terminates and buffers at most one frame header.
func FuzzFrames(f *testing.F) {
	f.Add([]byte(
		"HFST\x01\x05\x01\x00012345670123456789abcdef\x01\x01\x00\x00\x00\x00\x00\x00\x05\x00\x00\x00abcdefghi"), 3)
	f.Add([]byte("HFST\x01\x05\x00\x03012345670123456789abcdef\x01\x01"), 9)
	f.Add([]byte("HFST\x02\x05\x01\x00012345670123456789abcdef\x00\x00\x00\x09\x01abcdefgh"), 1)
	f.Add([]byte("HFST\x01\x05\x01\x00012345670123456789abcdef\x01\x84\x00\x00\x00\x00\x00\x00\xff\xff\xff\xff"), 100)
	f.Fuzz(func(t *testing.T, b []byte, size int) {
		_, s := readAll(b, max(size, 1))
		if s != nil {
			assert.Less(t, len(s.head), raftHeadBytes)
			assert.GreaterOrEqual(t, s.skip, 0)
		}
	})
}
