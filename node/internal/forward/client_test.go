package forward

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/request"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/link/linktest"
	"holdfast/transport/transporttest"
)

const (
	leaderAddr  = "n1:2380"
	testTimeout = 30 * time.Second
)

// fakeLeader reports every command as applied at index 9.
type fakeLeader struct{}

func (fakeLeader) LastCommandTerm() uint64       { return 2 }
func (fakeLeader) RequestTimeout() time.Duration { return testTimeout }

func (fakeLeader) ReadIndex(context.Context, *link.Link, uint64) (kernel.LogIndex, error) {
	return 9, nil
}

func (fakeLeader) Submit(_ request.ID, _ []byte, done func(request.Receipt, error)) error {
	done(request.Receipt{LogIndex: 9, Term: 2}, nil)
	return nil
}

// fakeFollower follows the leader at leaderAddr, until setLeader is called.
type fakeFollower struct {
	mu      sync.Mutex
	leader  string
	changed chan struct{}
}

func (*fakeFollower) ElectionTimeout() time.Duration { return testTimeout }
func (*fakeFollower) Term() uint64                   { return 2 }
func (*fakeFollower) AppliedIndex() uint64           { return 0 }

func (f *fakeFollower) LeaderAddr() (string, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leader, false
}

func (f *fakeFollower) NextLeaderChange() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func (f *fakeFollower) setLeader(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leader = addr
	close(f.changed)
	f.changed = make(chan struct{})
}

// testClient is a client on host n0 that has a link to a server on host n1.
type testClient struct {
	*Client
	*fakeFollower
	network *transporttest.Memory
	server  *Server
	link    *link.Link
}

func newTestClient(t *testing.T, leader Leader) *testClient {
	c := &testClient{
		fakeFollower: &fakeFollower{leader: leaderAddr, changed: make(chan struct{})},
		network:      transporttest.NewMemory(),
	}
	leaderLinks, _ := linktest.NewManager(t, c.network, "n1", "n1", transport.ClusterIdentity{})
	c.server = NewServer(leader, leaderLinks)
	leaderLinks.Start()
	links, _ := linktest.NewManager(t, c.network, "n0", "n0", transport.ClusterIdentity{})
	c.Client = NewClient(c.fakeFollower, links, NewCommitNotices(c.fakeFollower, nil, nil), 0)
	links.Start()

	var err error
	c.link, err = links.Get(t.Context(), leaderAddr)
	require.NoError(t, err)
	synctest.Wait()
	return c
}

func encodedSet(t testing.TB) []byte {
	command, err := kernel.AppendCommand(nil, &kernel.KeyCommand{Op: kernel.OpSet, Path: "/k", Value: "v"})
	require.NoError(t, err)
	return command
}

// The leader's receipt also tells the follower that the entry is committed.
func TestProposeReturnsReceipt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, fakeLeader{})
		receipt, err := client.Propose(t.Context(), 1, encodedSet(t))
		require.NoError(t, err)
		require.EqualValues(t, 9, receipt.LogIndex)
		require.EqualValues(t, 9, client.notices.index)
	})
}

// slowLeader leaves it to the test to complete each command, and blocks reads until they time out.
type slowLeader struct {
	fakeLeader
	submitted chan func(request.Receipt, error)
}

func (l slowLeader) Submit(_ request.ID, _ []byte, done func(request.Receipt, error)) error {
	l.submitted <- done
	return nil
}

func (slowLeader) ReadIndex(ctx context.Context, _ *link.Link, _ uint64) (kernel.LogIndex, error) {
	<-ctx.Done()
	return 0, request.ErrNoLeader
}

// A command that is outstanding when the leader changes still gets the former leader's response.
func TestCommandOutlivesLeaderChange(t *testing.T) {
	for _, row := range []struct {
		name     string
		age      time.Duration // of the command when the leader changes
		responds bool
		closes   bool // the link is closed
		want     error
		wantWait time.Duration
	}{
		{name: "applied", responds: true},
		{name: "rejected", responds: true, want: request.ErrNoLeader},
		{name: "no response", age: time.Second, want: request.ErrUnknown, wantWait: testTimeout - time.Second},
		{name: "no response during a whole election", age: testTimeout, want: request.ErrUnknown},
		{name: "closed", closes: true, want: request.ErrUnknown},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader := slowLeader{submitted: make(chan func(request.Receipt, error))}
				client := newTestClient(t, leader)
				command := encodedSet(t)
				outcome := make(chan error)
				go func() {
					_, err := client.Propose(t.Context(), 1, command)
					outcome <- err
				}()
				done := <-leader.submitted
				time.Sleep(row.age)

				changedAt := time.Now()
				client.setLeader("n2:2380")
				synctest.Wait()
				if row.responds {
					done(request.Receipt{LogIndex: 9, Term: 2}, row.want)
				}
				if row.closes {
					client.links.Close()
				}
				require.ErrorIs(t, <-outcome, row.want)
				require.Equal(t, row.wantWait, time.Since(changedAt))
			})
		})
	}
}

func TestReadDoesNotWaitForFormerLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, slowLeader{})
		time.AfterFunc(time.Second, func() { client.setLeader("n2:2380") })
		began := time.Now()
		_, err := client.ReadIndex(t.Context())
		require.ErrorIs(t, err, request.ErrNoLeader)
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestForwardingFailsWithTooManyOutstandingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, fakeLeader{})
		require.Equal(t, metric.Gauge{Limit: maxLeaderRequests}, client.Stats().Waiting)
		client.waiting.Store(maxLeaderRequests)
		_, err := client.Propose(t.Context(), 1, encodedSet(t))
		require.ErrorIs(t, err, request.ErrBusy)
		full := metric.Gauge{Now: maxLeaderRequests, Limit: maxLeaderRequests, Rejected: 1}
		require.Equal(t, full, client.Stats().Waiting)
		require.Zero(t, client.Stats().Sent)
	})
}

// When the forwarding queue is full, commands are rejected, but reads are not, and the link stays open.
func TestFullQueueKeepsLinkOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, fakeLeader{})
		client.network.Cut("n0", "n1")
		filler := make([]byte, link.MaxPayloadBytes)
		client.link.Notify(link.KindChunk, filler[:2*transporttest.BufferSize])
		synctest.Wait() // the write blocks
		client.bufferShift = 5
		for client.link.UnsentBytes() <= 3*maxUnsentBytes>>client.bufferShift {
			client.link.Notify(link.KindChunk, filler)
		}

		_, err := client.Propose(t.Context(), 1, filler[:request.SmallBytes+1])
		require.Equal(t, request.ErrBusy, err)
		require.EqualValues(t, 1, client.Stats().Unsent.Rejected)
		time.AfterFunc(time.Millisecond, client.network.HealAll)
		_, err = client.ReadIndex(t.Context())
		require.NoError(t, err, "reads do not wait behind commands")
	})
}

// A command that was sent has an unknown outcome if the link fails. One that was not sent can be sent again.
func TestOutcomeOfCommandWithoutLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, fakeLeader{})
		client.network.CutOneWay("n1", "n0")
		_, err := client.Propose(t.Context(), 1, encodedSet(t))
		require.ErrorIs(t, err, request.ErrUnknown)
		require.ErrorIs(t, err, ErrConnectionLost)
		require.NotErrorIs(t, err, request.ErrNoLeader)
		_, err = client.Propose(t.Context(), 2, encodedSet(t))
		require.Equal(t, request.ErrNoLeader, err)

		client.network.HealAll()
		_, err = client.links.Get(t.Context(), leaderAddr)
		require.NoError(t, err)
		_, err = client.Propose(t.Context(), 3, encodedSet(t))
		require.NoError(t, err)
	})
}
