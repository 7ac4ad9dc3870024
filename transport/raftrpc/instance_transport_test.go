//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/link"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// Heartbeats come out of Consumer and never reach the heartbeat handler, which is not safe
// (hashicorp/raft#695).
func TestHeartbeatsDoNotUseRaftFastPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var consumed atomic.Int64
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			consumed.Add(1)
			return agree(rpc)
		})
		p.called.current.Load().SetHeartbeatHandler(func(raft.RPC) { t.Error("the fast path was used") })
		for range 3 {
			resp, err := p.realHeartbeat(4)
			require.NoError(t, err)
			require.True(t, resp.Success)
		}
		require.EqualValues(t, 3, consumed.Load())
	})
}

func TestTransportExposesOnlySupportedRaftInterfaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		var h raft.Transport = p.called.Raft()
		_, closes := h.(raft.WithClose)
		require.False(t, closes, "raft would close the transport for the next instance")
		_, preVotes := h.(raft.WithPreVote)
		require.True(t, preVotes)
		_, err := h.AppendEntriesPipeline("s1", "s1:2380")
		require.ErrorIs(t, err, raft.ErrPipelineReplicationNotSupported)
		require.Equal(t, raft.ServerAddress("s2:2380"), h.LocalAddr())
		require.Equal(t, raft.ServerAddress("s9:1"), h.DecodePeer(h.EncodePeer("s9", "s9:1")))
	})
}

// Every RPC reaches raft with all its fields, and the response is returned.
func TestRPCRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen any
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			seen = rpc.Command
			return agree(rpc)
		})
		h := headerOf("s1")

		want := entries(7, 3, "a", "b")
		want.LeaderCommitIndex = 4
		resp, err := p.append(want)
		require.NoError(t, err)
		require.Equal(t, want, seen)
		require.Equal(t, raft.AppendEntriesResponse{RPCHeader: headerOf("s2"), Term: 7, LastLog: 5, Success: true}, resp)

		vote := &raft.RequestVoteRequest{
			RPCHeader:          h,
			Term:               8,
			Candidate:          []byte("s1:2380"),
			LastLogIndex:       5,
			LastLogTerm:        7,
			LeadershipTransfer: true,
		}
		var voted raft.RequestVoteResponse
		require.NoError(t, p.h.RequestVote("s2", "s2:2380", vote, &voted))
		vote.Addr = []byte("s1:2380/s1") // raft stores the vote under this name
		require.Equal(t, vote, seen)
		require.Equal(t, raft.RequestVoteResponse{RPCHeader: headerOf("s2"), Term: 8, Granted: true}, voted)

		preVote := &raft.RequestPreVoteRequest{RPCHeader: h, Term: 9, LastLogIndex: 5, LastLogTerm: 7}
		var preVoted raft.RequestPreVoteResponse
		require.NoError(t, p.h.RequestPreVote("s2", "s2:2380", preVote, &preVoted))
		require.Equal(t, preVote, seen)
		require.True(t, preVoted.Granted)

		transfer := &raft.TimeoutNowRequest{RPCHeader: h}
		var transferred raft.TimeoutNowResponse
		require.NoError(t, p.h.TimeoutNow("s2", "s2:2380", transfer, &transferred))
		require.Equal(t, transfer, seen)
		require.Equal(t, headerOf("s2"), transferred.RPCHeader)
	})
}

// Error text is preserved, because raft matches one of its errors by text.
func TestRemoteErrorTextIsPreserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, func(raft.RPC) (any, error) {
			return nil, context.DeadlineExceeded
		})
		_, err := p.append(heartbeat(1))
		require.ErrorIs(t, err, link.ErrRemote)
		require.ErrorContains(t, err, context.DeadlineExceeded.Error())
		require.ErrorContains(t, err, "heartbeat to s2 at s2:2380")
	})
}

// Heartbeats get through while a large AppendEntries is still on its way.
func TestHeartbeatsOvertakeLargeAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		p.network.SetRoundTrip(10 * time.Millisecond) // a connection carries one buffer per delay
		appended := make(chan error, 1)
		go func() {
			_, err := p.append(entries(1, 0, strings.Repeat("x", 20*transporttest.BufferSize)))
			appended <- err
		}()
		synctest.Wait()
		for range 5 {
			_, err := p.append(heartbeat(1))
			require.NoError(t, err)
		}
		require.Empty(t, appended)
		require.NoError(t, <-appended)
	})
}

// Heartbeats and other AppendEntries each fail after their own timeout.
func TestHeartbeatsAndAppendsHaveSeparateTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		_, err := p.append(heartbeat(1))
		require.NoError(t, err)
		_, err = p.append(entries(1, 0, "a"))
		require.NoError(t, err)
		p.network.Cut("s1", "s2")

		begin := time.Now()
		_, err = p.realHeartbeat(1)
		require.Error(t, err)
		require.InDelta(t, DefaultHeartbeatTimeout, time.Since(begin), float64(10*time.Millisecond))

		begin = time.Now()
		_, err = p.append(entries(1, 1, "b"))
		require.Error(t, err)
		require.InDelta(t, DefaultAppendTimeout, time.Since(begin), float64(10*time.Millisecond))

		begin = time.Now()
		_, err = p.append(entries(1, 1, "b"))
		require.Error(t, err)
		require.Equal(t, DefaultHeartbeatTimeout, time.Since(begin), "the wait for a link is short")
	})
}

func TestAppendTimeoutScalesWithSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			time.Sleep(2 * time.Minute)
			return agree(rpc)
		})
		begin := time.Now()
		_, err := p.append(entries(1, 0, strings.Repeat("x", 2<<20)))
		require.Error(t, err)
		require.InDelta(t, DefaultAppendTimeout+64*time.Second, time.Since(begin), float64(100*time.Millisecond))
	})
}

// A request gets its number before it is sent.
// Progress is recorded only for success in the request's term.
func TestRequestIsNumberedBeforeItIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		called := newTransport(t, network, "s2", nil)
		response := raft.AppendEntriesResponse{Success: true}
		attachFake(t, called, func(raft.RPC) (any, error) {
			a := response
			return &a, nil
		})
		var caller *Transport
		var startedAtSend uint64
		caller = newTransport(t, network, "s1", func(c *Config) {
			c.CheckPeer = func(*link.Link) error {
				startedAtSend = caller.LastRequestNumber()
				return nil
			}
		})
		it := attachFake(t, caller, agree)
		send := func(r *raft.AppendEntriesRequest) error {
			return it.AppendEntries("s2", "s2:2380", r, new(raft.AppendEntriesResponse))
		}

		require.Zero(t, caller.LastRequestNumber())
		response.Term = 5
		require.NoError(t, send(heartbeat(5)))
		require.EqualValues(t, 1, startedAtSend)
		require.NoError(t, send(entries(5, 0, "a")))
		require.EqualValues(t, 2, startedAtSend)
		require.EqualValues(t, 2, caller.Progress("s2").Number)

		caller.ForceHeartbeats(caller.LastRequestNumber()) // so that heartbeats are sent
		response = raft.AppendEntriesResponse{Term: 5}     // rejected
		require.NoError(t, send(heartbeat(5)))
		response = raft.AppendEntriesResponse{Term: 6, Success: true} // a higher term
		require.NoError(t, send(heartbeat(5)))
		require.EqualValues(t, 2, caller.Progress("s2").Number)
		network.Cut("s1", "s2") // no response
		require.Error(t, send(heartbeat(5)))
		require.Zero(t, caller.Progress("s2").Number)
		require.EqualValues(t, 5, caller.LastRequestNumber(), "failed requests are numbered too")
		require.Zero(t, called.LastRequestNumber())
	})
}

// If not all entries fit into one request, some are sent, and args.Entries afterwards contains only
// those: raft relies on it.
func TestLargeAppendIsTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got *raft.AppendEntriesRequest
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			got = rpc.Command.(*raft.AppendEntriesRequest)
			return agree(rpc)
		})
		quarter := strings.Repeat("x", appendSoftBytes/4)
		req := entries(1, 10, quarter, quarter, quarter, quarter, quarter, quarter)
		resp, err := p.append(req)
		require.NoError(t, err)
		require.Len(t, req.Entries, 3)
		require.Len(t, got.Entries, 3)
		require.EqualValues(t, 13, resp.LastLog)

		req = entries(1, 10, strings.Repeat("y", MaxReplicatedEntryBytes), "z")
		_, err = p.append(req)
		require.NoError(t, err, "the largest entry is sent alone")
		require.Len(t, req.Entries, 1)
		require.Len(t, got.Entries[0].Data, MaxReplicatedEntryBytes)

		_, err = p.append(entries(1, 10, strings.Repeat("y", link.MaxPayloadBytes)))
		require.ErrorIs(t, err, link.ErrTooLarge)
	})
}

// A request of any kind for another server is rejected: the address may have been given to another
// server.
func TestRPCForWrongMemberIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			t.Errorf("raft got a %T for another server", rpc.Command)
			return agree(rpc)
		})
		var a raft.AppendEntriesResponse
		err := p.h.AppendEntries("s3", "s2:2380", heartbeat(1), &a)
		require.ErrorIs(t, err, ErrWrongServer)
		var v raft.RequestVoteResponse
		err = p.h.RequestVote("s3", "s2:2380", &raft.RequestVoteRequest{RPCHeader: headerOf("s1"), Term: 1}, &v)
		require.ErrorContains(t, err, "its ID is s2")
		var i raft.InstallSnapshotResponse
		err = p.h.InstallSnapshot("s3", "s2:2380", install(1, 9, 3), &i, strings.NewReader("abc"))
		require.ErrorIs(t, err, ErrWrongServer)
		require.Zero(t, p.called.Stats().Traffic)
	})
}

// If CheckCampaign returns an error, no votes and no pre-votes are requested.
func TestRejectedCampaignRequestsNoVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		behind := errors.New("behind")
		p := newPair(t, func(c *Config) {
			c.CheckCampaign = func(index, term uint64) error {
				if index < 7 || term < 3 {
					return behind
				}
				return nil
			}
		}, agree)
		for _, tt := range []struct {
			index, term uint64
			want        error
		}{{6, 3, behind}, {7, 2, behind}, {7, 3, nil}} {
			var vote raft.RequestVoteResponse
			var preVote raft.RequestPreVoteResponse
			require.ErrorIs(t, p.h.RequestVote("s2", "s2:2380", &raft.RequestVoteRequest{
				RPCHeader:    headerOf("s1"),
				Term:         4,
				LastLogIndex: tt.index,
				LastLogTerm:  tt.term,
			}, &vote), tt.want)
			require.ErrorIs(t, p.h.RequestPreVote("s2", "s2:2380", &raft.RequestPreVoteRequest{
				RPCHeader:    headerOf("s1"),
				Term:         4,
				LastLogIndex: tt.index,
				LastLogTerm:  tt.term,
			}, &preVote), tt.want)
			require.Equal(t, tt.want == nil, vote.Granted && preVote.Granted)
		}
	})
}
