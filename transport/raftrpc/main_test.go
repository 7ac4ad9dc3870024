//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/invariant"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	goleak.VerifyTestMain(m)
}

// newLinks returns the links of server id, which listens on port and keeps links to peers.
func newLinks(t testing.TB, network transport.Network, port net.Listener, id string, peers ...string) *link.Manager {
	mux := transport.NewMux(port, transport.ClusterIdentity{})
	links := link.NewManager(link.Config{
		MemberID: id,
		Addr:     port.Addr().String,
		Mux:      mux,
		Peers:    func() []string { return peers },
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			c, _, err := transport.DialProto(ctx, network, addr, transport.ProtoLink, transport.ClusterIdentity{})
			return c, err
		},
	})
	t.Cleanup(func() {
		links.Close()
		require.NoError(t, mux.Close())
		require.Zero(t, links.Stats().BufferedBytes, "every request gets a response")
	})
	return links
}

// newTransport starts server id, one of s1 to s3, on the host of the same name; change may alter its configuration.
func newTransport(t *testing.T, m *transporttest.Memory, id string, change func(*Config)) *Transport {
	t.Helper()
	addr := id + ":2380"
	port, err := m.Host(id).Listen(addr)
	require.NoError(t, err)
	peers := slices.DeleteFunc([]string{"s1:2380", "s2:2380", "s3:2380"}, func(peer string) bool { return peer == addr })
	return startTransport(t, newLinks(t, m.Host(id), port, id, peers...), id, change)
}

func startTransport(t testing.TB, links *link.Manager, id string, change func(*Config)) *Transport {
	t.Helper()
	cfg := Config{
		LocalID:      raft.ServerID(id),
		Links:        links,
		AppliedIndex: func() uint64 { return 0 },
	}
	if change != nil {
		change(&cfg)
	}
	tr, err := New(cfg)
	require.NoError(t, err)
	t.Cleanup(tr.Close)
	links.Start()
	return tr
}

// handlerFunc handles RPCs in place of raft.
type handlerFunc func(raft.RPC) (any, error)

// attachFake attaches a fake raft instance that handles RPCs with f, and returns its transport. The instance stops when
// the test ends or it is retired.
func attachFake(t testing.TB, tr *Transport, f handlerFunc) *instanceTransport {
	t.Helper()
	it := tr.Raft().(*instanceTransport)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case rpc := <-it.Consumer():
				rpc.Respond(f(rpc))
			case <-it.ctx.Done():
				return
			}
		}
	}()
	t.Cleanup(func() {
		it.cancel()
		<-done
	})
	return it
}

// pair consists of a server s1 that sends requests and a server s2 that handles them.
type pair struct {
	network *transporttest.Memory
	caller  *Transport
	h       *instanceTransport // the caller's transport
	called  *Transport
}

func newPair(t *testing.T, change func(*Config), f handlerFunc) *pair {
	t.Helper()
	p := &pair{network: transporttest.NewMemory()}
	p.called = newTransport(t, p.network, "s2", change)
	if f != nil {
		attachFake(t, p.called, f)
	}
	p.caller = newTransport(t, p.network, "s1", change)
	p.h = attachFake(t, p.caller, func(raft.RPC) (any, error) { return nil, errors.New("s1 must not receive RPCs") })
	synctest.Wait() // until the link is established
	return p
}

func (p *pair) append(req *raft.AppendEntriesRequest) (raft.AppendEntriesResponse, error) {
	var resp raft.AppendEntriesResponse
	err := p.h.AppendEntries("s2", "s2:2380", req, &resp)
	return resp, err
}

// realHeartbeat sends a heartbeat that is not suppressed.
func (p *pair) realHeartbeat(term uint64) (raft.AppendEntriesResponse, error) {
	p.caller.ForceHeartbeats(p.caller.LastRequestNumber())
	return p.append(heartbeat(term))
}

// agree responds like a follower that accepts every request.
func agree(rpc raft.RPC) (any, error) {
	switch r := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		return &raft.AppendEntriesResponse{
			RPCHeader: headerOf("s2"),
			Term:      r.Term,
			LastLog:   matchIndex(r),
			Success:   true,
		}, nil
	case *raft.RequestVoteRequest:
		return &raft.RequestVoteResponse{RPCHeader: headerOf("s2"), Term: r.Term, Granted: true}, nil
	case *raft.RequestPreVoteRequest:
		return &raft.RequestPreVoteResponse{RPCHeader: headerOf("s2"), Term: r.Term, Granted: true}, nil
	case *raft.TimeoutNowRequest:
		return &raft.TimeoutNowResponse{RPCHeader: headerOf("s2")}, nil
	case *raft.InstallSnapshotRequest:
		n, err := io.Copy(io.Discard, rpc.Reader)
		if err != nil {
			return nil, err
		}
		return &raft.InstallSnapshotResponse{RPCHeader: headerOf("s2"), Term: r.Term, Success: n == r.Size}, nil
	}
	return nil, fmt.Errorf("unexpected command %T", rpc.Command)
}

func headerOf(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: 3, ID: []byte(id), Addr: []byte(id + ":2380")}
}

// heartbeat is what raft's heartbeat() sends.
func heartbeat(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: headerOf("s1"), Term: term, Leader: []byte("s1:2380")}
}

// entries is a request that appends entries with the given data after index
// prev, all of the request's term.
func entries(term, prev uint64, data ...string) *raft.AppendEntriesRequest {
	r := heartbeat(term)
	r.PrevLogEntry = prev
	if prev > 0 {
		r.PrevLogTerm = term
	}
	for i, d := range data {
		r.Entries = append(r.Entries, &raft.Log{Index: prev + 1 + uint64(i), Term: term, Data: []byte(d)})
	}
	return r
}

// link returns s1's link to s2, over which a test can send any payload.
func (p *pair) link() *link.Link { return p.caller.linkTo("s2", "s2:2380") }

const senderTimeout = time.Second
