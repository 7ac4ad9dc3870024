package raftrpc

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// The table holds all followers of a cluster, and stays bounded when they are repeatedly replaced.
func TestFollowerProgressTableIsBounded(t *testing.T) {
	var table progressTable
	follower := func(i int) raft.ServerID { return raft.ServerID(fmt.Sprintf("s%d", i)) }
	for i := range MaxProgress {
		table.record(follower(i), "", entries(2, 7, "a"), 1, time.Unix(1, 0))
	}
	require.Len(t, table.peers, MaxProgress)
	require.EqualValues(t, 8, table.peers[follower(0)].Match)
	table.record(follower(MaxProgress), "", entries(2, 7, "a"), 1, time.Unix(1, 0))
	require.Len(t, table.peers, 1)
}

// A follower is caught up once a request brings it to the commit index. A failure does not clear Heard.
func TestProgressRecordsWhenFollowerCaughtUp(t *testing.T) {
	var table progressTable
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	send := func(seconds int64, prev, committed uint64) {
		r := entries(2, prev, "a")
		r.LeaderCommitIndex = committed
		table.record("f", "f:1", r, uint64(seconds), at(seconds))
	}
	send(1, 7, 8)
	send(2, 8, 20) // the follower has 9 of 20 entries
	require.Equal(t, Progress{Term: 2, Addr: "f:1", Match: 9, Responded: at(2), Number: 2, Heard: at(2), CaughtUp: at(1)},
		*table.peers["f"])
	table.record("f", "f:1", heartbeat(2), 3, at(3))
	require.Equal(t, at(1), table.peers["f"].CaughtUp)
	table.fail("f")
	require.Equal(t, Progress{Term: 2, Addr: "f:1", Match: 9, Heard: at(3), CaughtUp: at(1)}, *table.peers["f"])
	send(4, 19, 20)
	require.Equal(t, at(4), table.peers["f"].CaughtUp)
}

// Progress is reset when a peer's address changes.
func TestProgressResetsOnAddressChange(t *testing.T) {
	var table progressTable
	table.record("f", "f:1", entries(2, 7, "a"), 1, time.Unix(1, 0))
	table.record("f", "f:2", heartbeat(2), 2, time.Unix(2, 0))
	require.Equal(t, Progress{Term: 2, Addr: "f:2", Responded: time.Unix(2, 0), Number: 2, Heard: time.Unix(2, 0)},
		*table.peers["f"])
	table.record("f", "f:1", entries(2, 7, "a"), 1, time.Unix(1, 0)) // a delayed response
	require.Equal(t, raft.ServerAddress("f:1"), table.peers["f"].Addr)
}

// Membership changes rely on the progress, so it includes only what the peer has accepted in the latest term.
func TestProgressCountsOnlyAcceptedRequestsOfLatestTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, acceptSome)
		p.mustAppend(entries(2, 20, "a"))
		p.mustAppend(entries(3, 7, "a"))
		want := Progress{Term: 3, Addr: "s2:2380", Match: 8, Responded: time.Now(), Number: 2, Heard: time.Now()}
		time.Sleep(time.Millisecond)
		p.mustAppend(entries(2, 21, "a"))
		p.mustAppend(entries(3, rejectedPrev, "a"))
		p.mustAppend(entries(3, higherTermPrev, "a"))
		require.Equal(t, want, p.caller.Progress("s2"))

		p.called.Retire()
		_, err := p.realHeartbeat(3)
		require.Error(t, err)
		require.Equal(t, Progress{Term: 3, Addr: want.Addr, Match: 8, Heard: want.Heard}, p.caller.Progress("s2"))
	})
}
