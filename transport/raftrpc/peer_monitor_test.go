package raftrpc

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// When an unresponsive peer recovers, earlier AppendEntries requests are aborted. Later requests and requests to other
// peers stay in flight.
func TestPeerRecoveryAbortsStaleRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agree)
		request := func(peer raft.ServerID) (*rpcConn, net.Conn) {
			local, remote := net.Pipe()
			t.Cleanup(func() { local.Close(); remote.Close() })
			rc := newRPCConn(local)
			rc.class = ClassAppend
			rc.peer = peer
			p.caller.monitor.onRequest(rc, time.Now())
			return rc, remote
		}
		waits := func(c net.Conn) bool {
			_ = c.SetReadDeadline(time.Now().Add(time.Second)) // fails if the pipe is closed; then Read fails, too
			_, err := c.Read(make([]byte, 1))
			var late net.Error
			return errors.As(err, &late) && late.Timeout()
		}
		_, before := request("s2")
		_, otherPeer := request("s3")
		time.Sleep(time.Second)
		p.caller.monitor.onHeartbeatDone("s2", time.Now(), errors.New("no response"))
		time.Sleep(time.Second)
		later, after := request("s2")
		require.True(t, waits(before), "the peer may merely be slow")
		p.caller.monitor.onHeartbeatDone("s2", time.Now(), nil)
		require.False(t, waits(before))
		require.True(t, waits(after))
		require.True(t, waits(otherPeer))

		p.caller.monitor.onHeartbeatDone("s2", time.Now(), nil)
		require.True(t, waits(after), "the peer has stayed responsive")

		// Requests are not aborted twice in a row, so the next one gets its full timeout.
		missHeartbeat := func() {
			time.Sleep(time.Second)
			p.caller.monitor.onHeartbeatDone("s2", time.Now(), errors.New("no response"))
			p.caller.monitor.onHeartbeatDone("s2", time.Now(), nil)
		}
		missHeartbeat()
		require.True(t, waits(after))
		require.True(t, p.caller.monitor.onRequestDone(later, time.Now(), nil), "it was not closed")
		require.Len(t, p.caller.monitor.appends, 1, "a completed request is removed")
		last, stale := request("s2")
		missHeartbeat()
		require.False(t, waits(stale))
		require.False(t, p.caller.monitor.onRequestDone(last, time.Now(), nil), "a closed connection must not be used again")
	})
}

// A dial started while the peer was down is canceled when the peer recovers, because TCP could take seconds to retry.
func TestPeerRecoveryAbortsStaleDials(t *testing.T) {
	for name, respond := range map[string]func(*pair){
		"a heartbeat": func(p *pair) { p.caller.monitor.onHeartbeatDone("s2", time.Now(), nil) },
		"its start":   func(p *pair) { p.caller.onPeerStarted("s2") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, nil, agree)
				p.network.Cut("s1", "s2")
				result := make(chan error, 1)
				go func() {
					result <- p.h.AppendEntries("s2", "s2:2380", entries(4, 7, "a"), new(raft.AppendEntriesResponse))
				}()
				time.Sleep(time.Second)
				p.caller.monitor.onHeartbeatDone("s2", time.Now(), errors.New("no response"))
				time.Sleep(time.Second)
				require.Empty(t, result)
				p.network.HealAll()
				respond(p)
				synctest.Wait()
				require.Len(t, result, 1, "without a wait")
				require.Error(t, <-result)
				require.Empty(t, p.caller.monitor.dials)
				require.NoError(t, p.h.AppendEntries("s2", "s2:2380", entries(4, 7, "a"), new(raft.AppendEntriesResponse)))
			})
		})
	}
}
