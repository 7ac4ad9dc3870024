package members

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/raftrpc"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// idleSource supplies a raft instance that sends no heartbeats of its own.
type idleSource struct{ Source }

func (idleSource) Raft() Raft { return idleRaft{} }

type idleRaft struct{ Raft }

func (idleRaft) VerifyLeader() raft.Future { return nil }

func newTransport(t *testing.T, network *transporttest.Memory, id raft.ServerID) *raftrpc.Transport {
	host := network.Host(string(id))
	addr := string(id) + ":2380"
	listener, err := host.Listen(addr)
	require.NoError(t, err)
	transport, err := raftrpc.New(raftrpc.Config{
		LocalID:      id,
		LocalAddr:    raft.ServerAddress(addr),
		Listener:     listener,
		AppliedIndex: func() uint64 { return 0 },
		Dial:         host.Dial,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, transport.Close()) })
	return transport
}

// The clock of a synctest bubble stands still, so only the order of the requests distinguishes the two responses.
func TestPollIgnoresEarlierResponseAtSameClockReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		roster := Roster{Source: idleSource{}, Self: Peer{ID: 1}, Transport: newTransport(t, network, "1")}
		leader := roster.Transport.Raft()
		follower := newTransport(t, network, "2").Raft()
		heartbeat := func() {
			go func() {
				rpc := <-follower.Consumer()
				rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true}, nil)
			}()
			request := &raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("1"), Addr: []byte("1:2380")},
				Term:      1,
			}
			require.NoError(t, leader.AppendEntries("2", "2:2380", request, new(raft.AppendEntriesResponse)))
		}

		heartbeat()
		responded := roster.Poll()
		require.Equal(t, time.Now(), roster.Progress(2).Responded)
		require.True(t, responded("1"), "the leader itself")
		require.False(t, responded("2"))
		heartbeat()
		require.True(t, responded("2"))
	})
}
