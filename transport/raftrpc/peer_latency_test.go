package raftrpc

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/link"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A follower sends no requests, so the leader reports the round-trip time to it. Requests with entries do not count.
func TestFollowerLearnsRoundTripTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 600 * time.Millisecond
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			time.Sleep(roundTrip)
			return agree(rpc)
		})
		for range 4 {
			_, err := p.append(entries(1, 0, "a"))
			require.NoError(t, err)
		}
		assert.Zero(t, p.called.SenderLatency())
		for range 4 {
			_, err := p.realHeartbeat(1)
			require.NoError(t, err)
		}
		assert.Equal(t, roundTrip, p.called.SenderLatency())
		assert.Equal(t, roundTrip, p.caller.NetworkLatency("s2"))
	})
}

// A candidate has no measurements yet. It must neither reset its voters' timeouts nor keep an outdated latency alive.
func TestCandidateInheritsLatency(t *testing.T) {
	const inherited = 200 * time.Millisecond
	for _, roundTrip := range []time.Duration{inherited, 0} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, nil, agree)
			p.network.SetRoundTrip(roundTrip)
			time.Sleep(5 * time.Second) // until the link has measured it
			p.caller.latencies.setSenderLatency(inherited)
			require.NoError(t, p.h.RequestVote("s2", "s2:2380",
				&raft.RequestVoteRequest{RPCHeader: headerOf("s1"), Term: 1}, &raft.RequestVoteResponse{}))
			assert.Equal(t, roundTrip, p.called.SenderLatency())
			assert.Equal(t, roundTrip, p.caller.SlowestLatency())

			_, err := p.realHeartbeat(1)
			require.NoError(t, err)
			assert.Equal(t, roundTrip, p.called.SenderLatency())
		})
	}
}

// A vote that arrives after its timeout still shows that the peer is slow. The peer also reports its own latency.
func TestLateVoteResponseIncreasesLatencyEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const late = DefaultVoteTimeout * 3 / 2
		const reported = 100 * time.Millisecond
		p := newPair(t, func(c *Config) { c.LocalLatency = func() time.Duration { return reported } },
			func(rpc raft.RPC) (any, error) {
				time.Sleep(late)
				return agree(rpc)
			})
		vote := func() {
			require.NoError(t, p.h.RequestVote("s2", "s2:2380",
				&raft.RequestVoteRequest{RPCHeader: headerOf("s1"), Term: 1}, &raft.RequestVoteResponse{}))
		}
		vote()
		assert.Equal(t, reported, p.caller.SlowestLatency(), "one slow response is not enough")
		vote()
		assert.Equal(t, late, p.caller.SlowestLatency())
		time.Sleep(time.Minute)
		assert.Zero(t, p.caller.SlowestLatency(), "a silent peer is forgotten")
	})
}

// A server that its peers reject still learns that the network is slow. Otherwise its attempts to rejoin would time
// out.
func TestRejectedRPCsUpdateLatencyEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 600 * time.Millisecond
		p := newPair(t, func(c *Config) {
			c.Admit = func(context.Context, *link.Link, Class, raft.RPCHeader) error {
				time.Sleep(roundTrip)
				return errors.New("not a member")
			}
		}, agree)
		for range 2 {
			err := p.h.RequestPreVote("s2", "s2:2380", &raft.RequestPreVoteRequest{RPCHeader: headerOf("s1"), Term: 1},
				&raft.RequestPreVoteResponse{})
			require.ErrorIs(t, err, link.ErrRemote)
		}
		assert.Equal(t, roundTrip, p.caller.SlowestLatency())
	})
}

// A leader that adds a distant member has held no election that could have measured the network.
func TestHeartbeatsAloneMeasureSlowNetwork(t *testing.T) {
	for _, roundTrip := range []time.Duration{450 * time.Millisecond, 700 * time.Millisecond, 1200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, nil, agree)
			p.network.SetRoundTrip(roundTrip)
			for range 10 {
				_, _ = p.realHeartbeat(1) // some time out, because this transport's timeouts are fixed
			}
			assert.Equal(t, roundTrip, p.caller.SlowestLatency())
		})
	}
}
