package raftrpc

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// A heartbeat is skipped if the peer has just accepted a replication request. It is sent if that request is too
// old, belongs to another term, was rejected, or preceded ForceHeartbeats.
func TestRedundantHeartbeatsAreNotSent(t *testing.T) {
	const window = DefaultHeartbeatTimeout / suppressDivisor
	for _, c := range []struct {
		name       string
		before     func(p *pair)
		term       uint64
		suppressed bool
	}{
		{name: "only a heartbeat was acknowledged", before: func(p *pair) { p.mustAppend(heartbeat(4)) }, term: 4},
		{
			name:       "just accepted entries",
			before:     func(p *pair) { p.mustAppend(committing(4, 3, "a")) },
			term:       4,
			suppressed: true,
		},
		{
			name:       "accepted a request without entries",
			before:     func(p *pair) { p.mustAppend(committing(4, 3)) },
			term:       4,
			suppressed: true,
		},
		{name: "accepted entries just recently enough", before: func(p *pair) {
			p.mustAppend(committing(4, 3, "a"))
			time.Sleep(window - 1)
		}, term: 4, suppressed: true},
		{name: "accepted entries too long ago", before: func(p *pair) {
			p.mustAppend(committing(4, 3, "a"))
			time.Sleep(window)
		}, term: 4},
		{name: "a request failed since", before: func(p *pair) {
			p.mustAppend(committing(4, 3, "a"))
			p.caller.progress.fail("s2")
		}, term: 4},
		{name: "accepted entries in an earlier term", before: func(p *pair) { p.mustAppend(committing(3, 2, "a")) }, term: 4},
		{name: "rejected the entries", before: func(p *pair) { p.mustAppend(committing(4, rejectedPrev, "a")) }, term: 4},
		{
			name:   "responded with a higher term",
			before: func(p *pair) { p.mustAppend(committing(4, higherTermPrev, "a")) },
			term:   4,
		},
		{name: "forced since", before: func(p *pair) {
			p.mustAppend(committing(4, 3, "a"))
			p.caller.ForceHeartbeats(p.caller.LastRequestNumber())
		}, term: 4},
		{name: "forced before, and accepted entries since", before: func(p *pair) {
			p.caller.ForceHeartbeats(p.caller.LastRequestNumber())
			p.mustAppend(committing(4, 3, "a"))
		}, term: 4, suppressed: true},
		{name: "forced for an older number since", before: func(p *pair) {
			p.caller.ForceHeartbeats(p.caller.LastRequestNumber())
			p.mustAppend(committing(4, 3, "a"))
			p.caller.ForceHeartbeats(0)
		}, term: 4, suppressed: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var heartbeats atomic.Int64
				p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
					if isHeartbeat(rpc.Command.(*raft.AppendEntriesRequest)) {
						heartbeats.Add(1)
					}
					return acceptSome(rpc)
				})
				c.before(p)
				already := heartbeats.Load()
				started := p.caller.LastRequestNumber()
				resp, err := p.append(heartbeat(c.term))
				require.NoError(t, err)
				require.True(t, resp.Success)
				require.Equal(t, c.term, resp.Term)
				if c.suppressed {
					require.Equal(t, already, heartbeats.Load())
					require.Equal(t, started, p.caller.LastRequestNumber(),
						"a suppressed heartbeat gets no number")
				} else {
					require.Equal(t, already+1, heartbeats.Load())
				}
			})
		})
	}
}

// A retired raft instance gets an error, also for a heartbeat that would have been suppressed.
func TestHeartbeatFromStoppedRaftInstanceFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		p.mustAppend(heartbeat(4))
		p.mustAppend(committing(4, 3, "a"))
		p.caller.Retire()
		_, err := p.append(heartbeat(4))
		require.ErrorIs(t, err, ErrNoRaft)
	})
}

// Requests that acceptSome rejects, by their previous index.
const (
	rejectedPrev   = 90
	higherTermPrev = 91
)

func acceptSome(rpc raft.RPC) (any, error) {
	r := rpc.Command.(*raft.AppendEntriesRequest)
	switch r.PrevLogEntry {
	case rejectedPrev:
		return &raft.AppendEntriesResponse{RPCHeader: headerOf("s2"), Term: r.Term, LastLog: 2}, nil
	case higherTermPrev:
		return &raft.AppendEntriesResponse{RPCHeader: headerOf("s2"), Term: r.Term + 1, LastLog: 2, Success: true}, nil
	}
	return agree(rpc)
}

// committing is like entries, but the request also commits the preceding entries.
func committing(term, prev uint64, data ...string) *raft.AppendEntriesRequest {
	req := entries(term, prev, data...)
	req.LeaderCommitIndex = prev
	return req
}

// mustAppend sends a request and fails the test if there is no response.
func (p *pair) mustAppend(req *raft.AppendEntriesRequest) {
	if _, err := p.append(req); err != nil {
		panic(err)
	}
}
