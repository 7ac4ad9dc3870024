//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// The newest raft instance receives the RPCs. Without an instance, they fail.
func TestNewestRaftInstanceReceivesRPCs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, nil)
		_, err := p.append(heartbeat(1))
		require.ErrorContains(t, err, ErrNoRaft.Error(), "none attached yet")

		first := p.called.Raft() // attached, but Consumer is not read, as after a shutdown
		begin := time.Now()
		failed := make(chan error, 1)
		go func() {
			_, err := p.append(entries(1, 0, "a"))
			failed <- err
		}()
		synctest.Wait()
		second := attachFake(t, p.called, agree)
		require.ErrorContains(t, <-failed, ErrNoRaft.Error())
		require.Zero(t, time.Since(begin), "RPCs waiting for the first instance fail immediately")

		_, err = p.append(entries(1, 0, "a"))
		require.NoError(t, err)
		select {
		case rpc := <-first.Consumer():
			t.Fatalf("the first instance got a %T", rpc.Command)
		default:
		}
		require.ErrorIs(t, first.AppendEntries("s1", "s1:2380", heartbeat(1), new(raft.AppendEntriesResponse)), ErrNoRaft)

		p.called.Retire()
		require.Error(t, second.ctx.Err())
		_, err = p.realHeartbeat(1)
		require.ErrorContains(t, err, ErrNoRaft.Error())
		require.ErrorIs(t, p.called.HandleLocally(heartbeat(1)), ErrNoRaft)
	})
}

// A retired instance that still reads from its Consumer channel gets no RPC.
func TestStoppedRaftInstanceReceivesNoRPCs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, nil)
		old := p.called.Raft()
		stop := make(chan struct{})
		defer close(stop)
		go func() {
			select {
			case rpc := <-old.Consumer():
				t.Errorf("the old instance got a %T", rpc.Command)
			case <-stop:
			}
		}()
		attachFake(t, p.called, agree)
		for range 50 {
			_, err := p.append(heartbeat(1))
			require.NoError(t, err)
		}
	})
}

// A request that raft does not receive within its sender's timeout never reaches raft.
func TestAbandonedRequestsAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stalled := make(chan struct{})
		var got []any
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			got = append(got, rpc.Command)
			<-stalled
			return agree(rpc)
		})
		done := make(chan error, 1)
		go func() {
			_, err := p.append(entries(1, 0, "a"))
			done <- err
		}()
		synctest.Wait()
		for range 5 { // the leader's heartbeats while the disk stalls
			_, err := p.append(heartbeat(1))
			require.Error(t, err)
		}
		close(stalled)
		require.NoError(t, <-done)
		synctest.Wait()
		require.Len(t, got, 1)
		_, err := p.append(heartbeat(1))
		require.NoError(t, err)
	})
}

// The commit index is lowered to what the request checks or appends. raft would otherwise commit
// its whole log up to the leader's commit index.
func TestCommitIndexIsLimitedToLastEntryOfRequest(t *testing.T) {
	tests := []struct {
		prev, commit, want uint64
		data               []string
	}{
		{prev: 0, commit: 0, want: 0},
		{prev: 0, commit: 9, want: 0},
		{prev: 5, commit: 9, want: 5},
		{prev: 5, commit: 3, want: 3},
		{prev: 5, commit: 9, want: 7, data: []string{"six", "seven"}},
		{prev: 5, commit: 7, want: 7, data: []string{"six", "seven"}},
	}
	synctest.Test(t, func(t *testing.T) {
		var got uint64
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			got = rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex
			return agree(rpc)
		})
		for _, tt := range tests {
			req := entries(1, tt.prev, tt.data...)
			req.LeaderCommitIndex = tt.commit
			_, err := p.append(req)
			require.NoError(t, err)
			require.Equal(t, tt.want, got, "%+v", tt)
			require.Equal(t, tt.commit, req.LeaderCommitIndex, "the caller's request is not modified")
		}
	})
}

func TestHandleLocallyPassesRequestToRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got *raft.AppendEntriesRequest
		respond := func(rpc raft.RPC) (any, error) { return agree(rpc) }
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			got, _ = rpc.Command.(*raft.AppendEntriesRequest)
			return respond(rpc)
		})
		req := entries(3, 7, "a")
		req.LeaderCommitIndex = 8
		require.NoError(t, p.called.HandleLocally(req))
		require.Equal(t, req, got)

		// The request was copied: changing the original has no effect.
		req.Entries[0].Data[0] = 'z'
		req.Leader[0] = 'z'
		req.ID[0] = 'z'
		req.Addr[0] = 'z'
		want := entries(3, 7, "a")
		want.LeaderCommitIndex = 8
		require.Equal(t, want, got)

		got = nil
		unsafe := heartbeat(3) // verifies no entry
		unsafe.LeaderCommitIndex = 1
		require.ErrorIs(t, p.called.HandleLocally(unsafe), ErrUnverifiedCommit)
		require.Nil(t, got, "raft never saw it")

		respond = func(raft.RPC) (any, error) { return &raft.AppendEntriesResponse{Term: 4}, nil }
		require.ErrorIs(t, p.called.HandleLocally(heartbeat(3)), ErrRejected)
		no := errors.New("no")
		respond = func(raft.RPC) (any, error) { return nil, no }
		require.ErrorIs(t, p.called.HandleLocally(heartbeat(3)), no)
		respond = func(raft.RPC) (any, error) { return "?", nil }
		require.ErrorContains(t, p.called.HandleLocally(heartbeat(3)), "string")
		require.Zero(t, p.called.LastRequestNumber(), "a local request is not sent")
	})
}

func TestHandleLocallyFailsIfRaftIsNotRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, nil)
		p.called.Raft()
		begin := time.Now()
		require.ErrorIs(t, p.called.HandleLocally(heartbeat(1)), ErrBusy)
		require.Equal(t, maxRaftWait, time.Since(begin))
		failed := make(chan error)
		go func() { failed <- p.called.HandleLocally(heartbeat(1)) }()
		synctest.Wait()
		p.called.Close()
		require.ErrorIs(t, <-failed, ErrClosed)
	})
}

// Close does not wait for raft to respond to an RPC, and the late response is harmless.
func TestCloseDoesNotWaitForRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			<-free
			return agree(rpc)
		})
		failed := make(chan error, 1)
		go func() {
			_, err := p.append(entries(1, 0, "a"))
			failed <- err
		}()
		synctest.Wait()
		p.called.Close()
		p.called.Close()
		require.Error(t, <-failed)
		close(free)
		_, err := p.append(heartbeat(1))
		require.Error(t, err)
	})
}

// If raft's response has an unexpected type, the peer gets an error.
func TestUnexpectedRaftResponseFailsRPC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, func(raft.RPC) (any, error) { return 42, nil })
		_, err := p.append(heartbeat(1))
		require.ErrorContains(t, err, "unexpected response type int")
	})
}
