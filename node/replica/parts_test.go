package replica

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// fakeRaft is a stub leader that does not apply entries on its own.
type fakeRaft struct {
	mu       sync.Mutex
	term     uint64
	commit   uint64
	servers  []raft.Server
	onVerify func()
	entries  chan []byte
	err      error // error for every entry; if nil, entries stay in flight
}

func (f *fakeRaft) State() raft.RaftState { return raft.Leader }
func (f *fakeRaft) CommitIndex() uint64   { return f.commit }
func (f *fakeRaft) CurrentTerm() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.term
}

func (f *fakeRaft) GetConfiguration() raft.ConfigurationFuture {
	return fakeFuture{servers: f.servers}
}

func (f *fakeRaft) VerifyLeader() raft.Future {
	f.onVerify()
	return fakeFuture{}
}

func (f *fakeRaft) ApplyLog(entry raft.Log, _ time.Duration) raft.ApplyFuture {
	f.entries <- entry.Data
	return fakeFuture{}
}

func (f *fakeRaft) await(raft.Future) error { return f.err }

type fakeFuture struct{ servers []raft.Server }

func (f fakeFuture) Error() error                      { return nil }
func (f fakeFuture) Index() uint64                     { return 0 }
func (f fakeFuture) Response() any                     { return nil }
func (f fakeFuture) Configuration() raft.Configuration { return raft.Configuration{Servers: f.servers} }

// A standalone batcher submits entries to raft and returns their outcomes.
func TestBatcherWithoutAReplica(t *testing.T) {
	for _, c := range []struct {
		err  error
		want error
	}{
		{raft.ErrNotLeader, ErrNoLeader},
		{raft.ErrLeadershipLost, ErrUnknown},
	} {
		stop := make(chan struct{})
		b := newBatcher(batcherEnv{
			state:          newState(stop),
			counters:       newCounters(),
			requestTimeout: limit,
			stop:           stop,
			notifyReached:  func(Probe) {},
		})
		var wg sync.WaitGroup
		wg.Go(b.run)
		w := waiters.Get().(*waiter)
		require.ErrorIs(t, b.submit(proposal{command: encoded(set("/k", "v")), done: w.done}), ErrNoLeader)
		fake := &fakeRaft{entries: make(chan []byte, 1), err: c.err}
		b.setLeadership(&leadership{raft: fake, sealedAt: time.Now()})
		require.NoError(t, b.submit(proposal{command: encoded(set("/k", "v")), done: w.done}))
		require.NotEmpty(t, <-fake.entries)
		_, err := w.wait(t.Context(), limit)
		require.ErrorIs(t, err, c.want)
		b.close()
		close(stop)
		wg.Wait()
	}
}

func longTimeout() time.Duration { return limit }

// A response to a request started after the read confirms the round, unless the term has changed.
func TestReadIndexerWithoutAReplica(t *testing.T) {
	stop := make(chan struct{})
	fake := &fakeRaft{term: 5, commit: 42, servers: []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}}}
	ri := newReadIndexer(readIndexerEnv{
		self: "a", electionTimeout: longTimeout, requestTimeout: longTimeout, stop: stop,
		raft: func() leaderRaft { return fake }, lastCommandTerm: func() uint64 { return 5 },
		lastAppend: func() uint64 { return 7 }, heartbeatAfter: func(uint64) {},
		counters: newCounters(), notifyReached: func(Probe) {},
	})
	var wg sync.WaitGroup
	wg.Go(ri.run)
	defer wg.Wait()
	defer close(stop)
	fake.onVerify = func() { go ri.onAppendResponse("b", 5, 8) }
	index, err := ri.readIndex(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 42, index)
	fake.onVerify = func() {
		fake.mu.Lock()
		fake.term++
		fake.mu.Unlock()
		go ri.onAppendResponse("c", 5, 9)
	}
	_, err = ri.readIndex(t.Context())
	require.ErrorIs(t, err, ErrNoLeader)
}

// A forwarded command returns its result once the entry is applied locally.
func TestForwarderWithoutAReplica(t *testing.T) {
	network := transporttest.NewMemory()
	ln, err := network.Host("n1").Listen("n1:2380")
	require.NoError(t, err)
	server := newPeerServer(peerServerEnv{
		isMember: func(net.Conn) bool { return true },
		submit: func(p proposal) error {
			p.done(ProposeResult{LogIndex: 9, Term: 2}, nil)
			return nil
		},
		counters: newCounters(), logf: t.Logf,
	}, ln)
	defer server.close()
	stop := make(chan struct{})
	defer close(stop)
	s := newState(stop)
	f := newForwarder(forwarderEnv{
		leader:      func() string { return "n1:2380" },
		dial:        func(ctx context.Context, addr string) (net.Conn, error) { return network.Host("n0").Dial(ctx, addr) },
		dialTimeout: longTimeout, state: s, counters: newCounters(), notifyReached: func(Probe) {},
		onCommitted: func(index kernel.LogIndex, _ uint64) { // simulate applying the entry immediately
			s.appliedIndex.Store(uint64(index))
			s.waiters.wake(index)
		},
	})
	defer f.close()
	result, err := f.propose(t.Context(), encoded(set("/k", "v")))
	require.NoError(t, err)
	require.EqualValues(t, 9, result.LogIndex)
}
