package replica

import (
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// When the forwarding queue is full, only the new request is rejected, and the connection stays open.
func TestFullQueueRefusesOnlyTheNewRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, leader := net.Pipe()
		defer leader.Close()
		c := newPeerConn(ours, &counters{}, nil)
		c.out.write(frame{kind: framePropose, id: 1, body: nil})
		synctest.Wait() // the leader does not read it yet
		c.out.write(frame{kind: framePropose, id: 2, body: make([]byte, maxUnsentBytes)})

		_, err := c.request(t.Context(), framePropose, make([]byte, smallBytes+1))
		require.Equal(t, ErrBusy, err)
		require.True(t, c.out.tryWrite(frame{kind: frameReadIndex, id: 3, body: nil}), "small requests still fit")
		require.True(t, c.alive())
		require.Empty(t, c.waiting)
	})
}
