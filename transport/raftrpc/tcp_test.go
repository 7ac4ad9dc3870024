//go:build !wasip1

package raftrpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"holdfast/transport"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// tcpPair is two servers on the operating system's TCP.
func tcpPair(t testing.TB, f handlerFunc) (caller *instanceTransport, called *Transport, addr raft.ServerAddress) {
	t.Helper()
	start := func(id string) (*Transport, raft.ServerAddress) {
		l, err := transport.TCP().Listen("127.0.0.1:0")
		require.NoError(t, err)
		return startTransport(t, newLinks(t, transport.TCP(), l, id), id, nil), raft.ServerAddress(l.Addr().String())
	}
	called, addr = start("s2")
	attachFake(t, called, f)
	first, _ := start("s1")
	return first.Raft().(*instanceTransport), called, addr
}

// Over TCP: every kind of RPC, a snapshot of several chunks, one that raft rejects without reading
// it, and a peer that has closed.
func TestAllRPCsWorkOverTCP(t *testing.T) {
	snapshot := bytes.Repeat([]byte("snapshot"), 200_000)
	var got []byte
	it, called, addr := tcpPair(t, func(rpc raft.RPC) (any, error) {
		r, ok := rpc.Command.(*raft.InstallSnapshotRequest)
		if !ok {
			return agree(rpc)
		}
		if r.Term == 9 {
			return nil, errors.New("not from you")
		}
		var err error
		got, err = io.ReadAll(rpc.Reader)
		return &raft.InstallSnapshotResponse{Term: r.Term, Success: true}, err
	})
	var a raft.AppendEntriesResponse
	require.NoError(t, it.AppendEntries("s2", addr, heartbeat(1), &a))
	require.NoError(t, it.AppendEntries("s2", addr, entries(1, 0, string(snapshot)), &a))
	require.True(t, a.Success)
	var v raft.RequestVoteResponse
	require.NoError(t, it.RequestVote("s2", addr, &raft.RequestVoteRequest{RPCHeader: headerOf("s1"), Term: 2}, &v))
	require.True(t, v.Granted)
	var i raft.InstallSnapshotResponse
	require.NoError(t, it.InstallSnapshot("s2", addr, install(2, 9, int64(len(snapshot))), &i, bytes.NewReader(snapshot)))
	require.True(t, i.Success)
	require.True(t, bytes.Equal(snapshot, got))
	err := it.InstallSnapshot("s2", addr, install(9, 9, int64(len(snapshot))), &i, bytes.NewReader(snapshot))
	require.ErrorContains(t, err, "not from you")
	require.Zero(t, called.Stats().Faults)

	called.Close()
	called.cfg.Links.Close()
	require.Error(t, it.AppendEntries("s2", addr, entries(1, 1), &a), "and the next heartbeat is not suppressed")
	err = it.AppendEntries("s2", addr, heartbeat(1), &a)
	require.Error(t, err)
	require.NotErrorIs(t, err, context.DeadlineExceeded, "the dial fails immediately without a listener")
}

func BenchmarkAppend64KiBOverTCP(b *testing.B) {
	it, _, addr := tcpPair(b, agree)
	req := benchmarkRequest()
	b.SetBytes(64 << 10)
	b.ReportAllocs()
	for b.Loop() {
		if err := it.AppendEntries("s2", addr, req, new(raft.AppendEntriesResponse)); err != nil {
			b.Fatal(err)
		}
	}
}
