package replica

import (
	"bytes"
	"context"
	"io"
	"testing"

	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/internal/bubble"
	"holdfast/node/members"
	"holdfast/transport"
	"holdfast/transport/peer"

	"github.com/stretchr/testify/require"
)

func TestAnswersCrossTheWire(t *testing.T) {
	event := &tree.Event{
		Action: tree.ActionSet,
		Index:  9,
		Node:   &tree.Node{Path: "/a", Value: "v", Created: 9, Modified: 9},
	}
	for _, want := range []ProposeResult{
		{LogIndex: 3, Term: 2},
		{LogIndex: 3, Term: 2, Result: kernel.Result{Event: event}},
		{LogIndex: 3, Term: 2, Result: kernel.Result{Err: &kernel.Error{Code: 101, Cause: "[a != b]", Index: 7}}},
	} {
		got, err := decodeResult(appendResult(nil, want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestHostileFrames(t *testing.T) {
	for name, b := range map[string][]byte{
		"a length that promises 4 GiB": {0xff, 0xff, 0xff, 0xff, 1, 0, 0, 0, 0, 0, 0, 0, 0},
		"a length below the head":      {0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0},
	} {
		_, err := readFrame(bytes.NewReader(b))
		require.ErrorIs(t, err, errFrame, name)
	}
	_, err := readFrame(bytes.NewReader([]byte{0, 0x10, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 'x'}))
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

func FuzzPeerFrames(f *testing.F) {
	f.Add(appendFrame(nil, frame{kind: framePropose, id: 7, body: encoded(set("/a", "v"))}))
	f.Add(appendFrame(nil, frame{kind: frameResult, id: 7, body: appendResult(nil, ProposeResult{LogIndex: 3, Term: 2})}))
	f.Add(appendFrame(nil, frame{kind: frameIndex, id: 7, body: appendIndex(nil, 3, 2)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := readFrame(bytes.NewReader(b))
		if err != nil {
			return
		}
		require.Equal(t, b[:len(got.body)+frameHeadBytes], appendFrame(nil, got))
		if result, err := decodeResult(got.body); err == nil {
			again, err := decodeResult(appendResult(nil, result))
			require.NoError(t, err)
			require.Equal(t, result, again)
		}
		if index, term, err := decodeIndex(got.body); err == nil {
			i, tm, err := decodeIndex(appendIndex(nil, index, term))
			require.NoError(t, err)
			require.Equal(t, []uint64{uint64(index), term}, []uint64{uint64(i), tm})
		}
	})
}

// A command that cannot be read never reaches the log, where it would stop every member.
func TestUnreadableCommandIsNotProposed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		before := c.live[lead].currentRaft().LastIndex()
		_, err := c.live[(lead+1)%3].propose(context.Background(), []byte{99, 1, 0, 0})
		require.ErrorIs(t, err, ErrUnreadable)
		_, err = c.live[lead].Propose(context.Background(), set("no slash", ""))
		require.ErrorIs(t, err, kernel.ErrMalformed)
		require.Equal(t, before, c.live[lead].currentRaft().LastIndex())
	})
}

// A peer that has not identified itself as a member may only query the members.
func TestUnidentifiedPeerCannotPropose(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[c.leader()]
	self := r.cfg.Mux.Identity()
	self.Lineage = kernel.Lineage{1}
	r.cfg.Mux.SetIdentity(self)
	outsider := peer.Client{Network: c.memory.Host("other"), Identity: transport.ClusterIdentity{FeatureLevel: 1}}
	for _, name := range []string{"hash", "last-committed", "move", "health", "replication", "transfer-leadership"} {
		_, err := rawMethod(name).Call(t.Context(), outsider, c.peers[0].Addr, nil)
		require.ErrorContains(t, err, "only members of this cluster", name)
	}
	info, err := QueryClusterInfo(t.Context(), outsider.Network, c.peers[0].Addr)
	require.NoError(t, err)
	require.Equal(t,
		ClusterInfo{ClusterID: 99, Lineage: self.Lineage, Freshness: UpToDate, Members: r.Applied().Members}, info)

	nc, _, err := transport.DialProto(t.Context(), outsider.Network, c.peers[0].Addr, transport.ProtoMember,
		outsider.Identity)
	require.NoError(t, err)
	conn := newPeerConn(nc, newCounters(), func(kernel.LogIndex, uint64) {})
	defer conn.fail(ErrStopped)
	for _, kind := range []byte{framePropose, frameReadIndex} {
		got, err := conn.request(t.Context(), kind, nil)
		require.NoError(t, err)
		require.ErrorContains(t, got.rejection(), "only members of this cluster", "kind %d", kind)
	}
}

// rawMethod returns an untyped RPC method between members.
func rawMethod(name string) peer.Method[any, any] {
	return peer.Method[any, any]{Service: members.Service, Name: name}
}
