package raftrpc

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/link/linktest"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestMalformedResponseIsRejected(t *testing.T) {
	yes := appendAppendResponse(nil, &raft.AppendEntriesResponse{Term: 1, Success: true})
	for name, tt := range map[string]struct {
		response []byte
		want     error
	}{
		"valid":         {response: yes},
		"trailing byte": {response: append(slices.Clone(yes), 0), want: ErrMalformed},
		"cut short":     {response: yes[:len(yes)-1], want: ErrMalformed},
		"empty":         {want: ErrMalformed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := transporttest.NewMemory()
				s2, _ := linktest.NewManager(t, network, "s2", "s2", transport.ClusterIdentity{})
				s2.Handle(link.KindHeartbeat, func(r *link.Request) { r.Respond(tt.response) })
				s2.Start()
				var resp raft.AppendEntriesResponse
				err := newTransport(t, network, "s1", nil).Raft().AppendEntries("s2", "s2:2380", heartbeat(1), &resp)
				require.ErrorIs(t, err, tt.want)
				require.Equal(t, tt.want == nil, resp.Success)
			})
		})
	}
}

func TestRejectedPeerReceivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rejected := errors.New("rejected")
		p := newPair(t, func(c *Config) { c.CheckPeer = func(*link.Link) error { return rejected } }, agree)
		for _, req := range []any{entries(2, 0, "a"), install(2, 100, 2), heartbeat(2)} {
			require.ErrorIs(t, p.replicate(req), rejected)
		}
		require.Zero(t, p.called.Stats().Traffic)
	})
}

// Close, Retire and a new raft instance abort all outbound RPCs, including those still dialing. Later RPCs also fail.
func TestCloseAbortsOutboundRPCs(t *testing.T) {
	for name, end := range map[string]func(*Transport){
		"close":  func(tr *Transport) { tr.Close() },
		"retire": func(tr *Transport) { tr.Retire() },
		"raft":   func(tr *Transport) { tr.Raft() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
					time.Sleep(2 * time.Minute)
					return agree(rpc)
				})
				p.network.Cut("s1", "s4")
				want := ErrNoRaft
				if name == "close" {
					want = ErrClosed
				}
				failed := make(chan error, 3)
				go func() {
					_, err := p.append(entries(1, 0, "a"))
					failed <- err
				}()
				synctest.Wait() // so that raft does not read the snapshot
				go func() {
					failed <- p.h.AppendEntries("s4", "s4:2380", heartbeat(1), new(raft.AppendEntriesResponse))
				}()
				go func() {
					failed <- p.h.InstallSnapshot("s2", "s2:2380", install(1, 9, 1<<30),
						new(raft.InstallSnapshotResponse), zeros{})
				}()
				synctest.Wait()
				begin := time.Now()
				end(p.caller)
				errs := []error{<-failed, <-failed, <-failed}
				require.Zero(t, time.Since(begin))
				for _, err := range errs {
					require.ErrorIs(t, err, want)
				}
				_, err := p.append(heartbeat(1))
				require.ErrorIs(t, err, want)
			})
		})
	}
}

// zeros is an endless snapshot.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
