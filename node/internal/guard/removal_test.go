package guard

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/internal/members"
	"holdfast/transport/peer"

	"github.com/stretchr/testify/require"
)

// On a slow network, every response to a removal query can take longer than the election timeout.
func TestLateResponseConfirmsRemoval(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		cfg := newTestPeers(t, &fakeMember{}).cfg
		cfg.RequestTimeout = time.Minute
		respond := make(chan struct{})
		server := peer.NewServer(members.Service, cfg.Mux, time.Minute)
		removalMethod.Handle(server, func(context.Context, peer.Caller, uint64) (Removal, error) {
			<-respond
			return Removed, nil
		})
		go server.Serve(t.Context())

		d := &RemovalDetector{cfg: cfg}
		d.query(t.Context(), []string{cfg.Addr}, time.Second)
		require.False(t, d.confirmed.Load())
		close(respond)
		synctest.Wait()
		require.True(t, d.confirmed.Load())
	})
}
