package guard

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport/peer"

	"github.com/hashicorp/raft"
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
		d.query(t.Context(), []string{cfg.Addr()}, time.Second)
		require.False(t, d.confirmed.Load())
		close(respond)
		synctest.Wait()
		require.True(t, d.confirmed.Load())
	})
}

type fakeSource struct {
	members.Source
	state         *kernel.State
	configuration members.Configuration
	err           error
}

func (s *fakeSource) Applied() *kernel.View                      { return s.state.View() }
func (s *fakeSource) Committed() (*members.Configuration, error) { return &s.configuration, s.err }

func TestRemovalIsConfirmedOnlyWhenComplete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		source := &fakeSource{state: kernel.New()}
		d := NewRemovalDetector(newTestPeers(t, &fakeMember{}).cfg, &members.Roster{Source: source}, nil)
		server := peer.NewServer(members.Service, d.cfg.Mux, time.Minute)
		d.Register(server)
		go server.Serve(t.Context())
		confirmed := func() bool { return d.anyConfirmsRemoval(t.Context(), []string{"down:1", d.cfg.Addr()}) }

		require.False(t, confirmed(), "the peer has not applied the addition yet")
		applyCommand(t, source.state, &kernel.RaiseFeatureLevel{Level: 1, Lineage: kernel.Lineage{1}})
		for id := uint64(1); id <= 2; id++ {
			applyCommand(t, source.state, &kernel.AddMember{Member: kernel.Member{ID: id, PeerURLs: []string{"http://" + addrOf(id)}}})
		}
		applyCommand(t, source.state, &kernel.RemoveMember{ID: 1})
		require.True(t, confirmed())
		source.err = context.Canceled
		require.False(t, confirmed(), "the configuration is unknown")
		source.err = nil
		source.configuration.Servers = []raft.Server{{ID: "1", Suffrage: raft.Nonvoter}}
		require.False(t, confirmed(), "still in the configuration")
	})
}
