package forward

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/request"
	"holdfast/transport"
	"holdfast/transport/transporttest"
)

const (
	leaderAddr  = "n1:2380"
	testTimeout = 30 * time.Second
)

// fakeLeader reports every command as applied at index 9.
type fakeLeader struct{}

func (fakeLeader) IsMember(net.Conn) bool                             { return true }
func (fakeLeader) LastCommandTerm() uint64                            { return 2 }
func (fakeLeader) RequestTimeout() time.Duration                      { return testTimeout }
func (fakeLeader) ReadIndex(context.Context) (kernel.LogIndex, error) { return 9, nil }

func (fakeLeader) Submit(_ request.ID, _ []byte, done func(request.Receipt, error)) error {
	done(request.Receipt{LogIndex: 9, Term: 2}, nil)
	return nil
}

type fakeFollower struct{ transport.Network }

func (fakeFollower) LeaderAddr() string             { return leaderAddr }
func (fakeFollower) ElectionTimeout() time.Duration { return testTimeout }
func (fakeFollower) AppliedIndex() uint64           { return 0 }

// newTestClient starts a server for leader, and returns a client for it.
func newTestClient(t *testing.T, leader Leader) *Client {
	network := transporttest.NewMemory()
	ln, err := network.Host("n1").Listen(leaderAddr)
	require.NoError(t, err)
	server := NewServer(leader, ln, nil)
	t.Cleanup(server.Close)
	follower := fakeFollower{Network: network.Host("n0")}
	client := NewClient(follower, NewCommitNotices(follower, nil, nil))
	t.Cleanup(client.Close)
	return client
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

func (slowLeader) ReadIndex(ctx context.Context) (kernel.LogIndex, error) {
	<-ctx.Done()
	return 0, request.ErrNoLeader
}

// A command that is outstanding when the leader changes still gets the former leader's response. The connection is
// closed afterward.
func TestCommandOutlivesLeaderChange(t *testing.T) {
	for _, row := range []struct {
		name     string
		age      time.Duration // of the command when the leader changes
		responds bool
		closes   bool // the client is closed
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
				conn := client.conn
				time.Sleep(row.age)

				changedAt := time.Now()
				client.SetLeader("n2:2380")
				synctest.Wait()
				if row.responds {
					done(request.Receipt{LogIndex: 9, Term: 2}, row.want)
				}
				if row.closes {
					client.Close()
				}
				require.ErrorIs(t, <-outcome, row.want)
				<-conn.readerDone
				require.Equal(t, row.wantWait, time.Since(changedAt))
			})
		})
	}
}

func TestReadDoesNotWaitForFormerLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, slowLeader{})
		time.AfterFunc(time.Second, func() { client.SetLeader("n2:2380") })
		began := time.Now()
		_, err := client.ReadIndex(t.Context())
		require.ErrorIs(t, err, request.ErrNoLeader)
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestForwardingFailsWithTooManyOutstandingRequests(t *testing.T) {
	var counts clientCounters
	c := &leaderConn{counters: &counts, waiting: map[uint64]chan frame{}}
	for i := range uint64(maxLeaderRequests) {
		c.waiting[i] = nil
	}
	_, err := c.roundTrip(t.Context(), framePropose, nil)
	require.ErrorIs(t, err, request.ErrBusy)
	require.EqualValues(t, 1, counts.forwardsRejected.Load())
	require.Zero(t, counts.forwards.Load(), "the request was not sent")
}

func TestIdleClientStatsIncludeRequestLimit(t *testing.T) {
	require.Equal(t, metric.Gauge{Limit: maxLeaderRequests}, NewClient(nil, nil).Stats().Waiting)
}

// When the forwarding queue is full, only the new request is rejected, and the connection stays open.
func TestFullQueueKeepsConnectionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, leader := net.Pipe()
		defer leader.Close()
		c := newLeaderConn(ours, &clientCounters{}, nil)
		c.out.write(frame{kind: framePropose, id: 1, body: nil})
		synctest.Wait() // the leader does not read it yet
		c.out.write(frame{kind: framePropose, id: 2, body: make([]byte, maxUnsentBytes)})

		_, err := c.roundTrip(t.Context(), framePropose, make([]byte, request.SmallBytes+1))
		require.Equal(t, request.ErrBusy, err)
		require.True(t, c.out.tryWrite(frame{kind: frameReadIndex, id: 3, body: nil}), "small requests still fit")
		require.True(t, c.alive())
		require.Empty(t, c.waiting)
	})
}

func TestClientReconnectsToSameLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, fakeLeader{})
		reachable := client.follower
		client.follower = fakeFollower{Network: transporttest.NewMemory().Host("n0")}
		_, err := client.Propose(t.Context(), 1, encodedSet(t))
		require.ErrorIs(t, err, request.ErrNoLeader)
		client.follower = reachable
		for _, after := range []string{"a failed dial", "a broken connection"} {
			_, err = client.Propose(t.Context(), 1, encodedSet(t))
			require.NoError(t, err, after)
			client.conn.fail(net.ErrClosed)
		}
	})
}
