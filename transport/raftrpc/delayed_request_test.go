package raftrpc

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// unresponsivePair is a pair whose server has stopped responding, with the result of an AppendEntries sent to it.
type unresponsivePair struct {
	*pair
	needed   atomic.Bool // the result of Config.Replicates
	request  *raft.AppendEntriesRequest
	response raft.AppendEntriesResponse
	result   chan error
	received atomic.Pointer[raft.AppendEntriesRequest] // the last that s2 received, except for heartbeats
}

func newUnresponsivePair(t *testing.T) *unresponsivePair {
	p := &unresponsivePair{request: entries(4, 7, "a", "b"), result: make(chan error, 1)}
	p.needed.Store(true)
	p.pair = newPair(t, func(c *Config) {
		c.Replicates = func(term uint64, peer raft.ServerID, addr raft.ServerAddress) bool {
			return p.needed.Load() && term == 4 && peer == "s2" && addr == "s2:2380"
		}
	}, func(rpc raft.RPC) (any, error) {
		if r, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && !isHeartbeat(r) {
			p.received.Store(r)
		}
		return agree(rpc)
	})
	_, err := p.append(heartbeat(4))
	require.NoError(t, err)
	p.network.Cut("s1", "s2")
	_, err = p.realHeartbeat(4)
	require.Error(t, err)
	time.Sleep(5 * time.Second) // until the link has stalled
	p.received.Store(nil)
	go func() { p.result <- p.h.AppendEntries("s2", "s2:2380", p.request, &p.response) }()
	time.Sleep(time.Minute)
	require.Empty(t, p.result, "raft would back off after an error")
	require.Zero(t, p.caller.Progress("s2").Number)
	return p
}

// ended waits for the request's result, which must arrive within one pause between attempts.
func (p *unresponsivePair) ended(t *testing.T) error {
	time.Sleep(resendInterval)
	synctest.Wait()
	require.Len(t, p.result, 1)
	return <-p.result
}

// An AppendEntries to an unresponsive peer is sent when the peer is back, and without its entries:
// raft reads them again.
func TestAppendToUnresponsivePeerIsDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newUnresponsivePair(t)
		p.network.HealAll()
		require.NoError(t, p.ended(t))
		require.True(t, p.response.Success)
		require.EqualValues(t, 7, p.received.Load().PrevLogEntry)
		require.Empty(t, p.received.Load().Entries)
		require.Empty(t, p.request.Entries, "raft uses it to update the follower's progress")
		require.Nil(t, p.request.Entries[:1][0], "a delayed request must not keep entries in memory")
	})
}

// A link that becomes available between the check for a link and the wait for one must end that wait.
func TestDelayedRequestDoesNotMissNewLink(t *testing.T) {
	for name, tt := range map[string]struct {
		request any
		poll    int // the call of Config.Replicates during which the peer returns
		want    error
	}{
		"append, before the first wait":   {request: entries(4, 7, "a"), poll: 1},
		"append, between waits":           {request: entries(4, 7, "a"), poll: 3},
		"snapshot, before the first wait": {request: install(4, 9, 2), poll: 1, want: ErrUnresponsive},
		"snapshot, between waits":         {request: install(4, 9, 2), poll: 3, want: ErrUnresponsive},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p *pair
				var returned time.Time
				polls := 0
				replicates := func(uint64, raft.ServerID, raft.ServerAddress) bool {
					polls++
					if polls == tt.poll {
						p.network.HealAll()
						synctest.Wait()
						require.NotNil(t, p.link())
						returned = time.Now()
					}
					return true
				}
				p = newPair(t, func(c *Config) { c.Replicates = replicates }, agree)
				p.network.Cut("s1", "s2")
				eventually(t, "the link stalls", func() bool { return p.link() == nil })

				require.ErrorIs(t, p.replicate(tt.request), tt.want)
				require.Zero(t, time.Since(returned), "virtual time passes only if the request waits for a timer")
			})
		})
	}
}

// A new link to another peer may end some pauses early, but must not turn the retries into a busy loop.
func TestDelayedRequestKeepsPausingAfterUnrelatedLink(t *testing.T) {
	for name, isCut := range map[string]bool{"peer is unreachable": true, "peer has no raft": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p *pair
				var linked time.Time
				polls := 0
				replicates := func(uint64, raft.ServerID, raft.ServerAddress) bool {
					polls++
					if polls == 1 {
						newTransport(t, p.network, "s3", nil)
						synctest.Wait()
						linked = time.Now()
					}
					return polls < 10
				}
				p = newPair(t, func(c *Config) { c.Replicates = replicates }, nil)
				if isCut {
					p.network.Cut("s1", "s2")
				}

				require.Error(t, p.replicate(entries(4, 7, "a")))
				require.GreaterOrEqual(t, time.Since(linked), resendInterval)
			})
		})
	}
}

// An obsolete delayed request fails without a fabricated response.
func TestObsoleteDelayedRequestFails(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *unresponsivePair){
		"the term is over, or the peer removed": func(_ *testing.T, p *unresponsivePair) {
			p.needed.Store(false)
		},
		"raft is retired":         func(_ *testing.T, p *unresponsivePair) { p.caller.Retire() },
		"the transport is closed": func(_ *testing.T, p *unresponsivePair) { p.caller.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newUnresponsivePair(t)
				end(t, p)
				require.Error(t, p.ended(t))
				require.Zero(t, p.response)

				began := time.Now()
				require.Error(t, p.h.AppendEntries("s2", "s2:2380", entries(4, 7, "a"), new(raft.AppendEntriesResponse)))
				require.LessOrEqual(t, time.Since(began), DefaultHeartbeatTimeout,
					"raft may try once more, and that request is not delayed")
			})
		})
	}
}

// A flapping peer causes no failures in raft, which would lengthen its backoff.
func TestDelayedRequestSurvivesFlappingPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newUnresponsivePair(t)
		p.called.Retire()
		for range 5 {
			p.network.HealAll()
			time.Sleep(time.Second)
			p.network.Cut("s1", "s2")
			time.Sleep(2 * DefaultAppendTimeout)
			require.Empty(t, p.result)
		}
		attachFake(t, p.called, agree)
		p.network.HealAll()
		require.NoError(t, p.ended(t))
	})
}

// closedReader is an open snapshot that notes when it is closed.
type closedReader struct {
	io.Reader
	closed atomic.Bool
}

func (r *closedReader) Close() error {
	r.closed.Store(true)
	return nil
}

// A snapshot is not sent to an unresponsive peer, nor kept open: raft sends its newest when the peer
// is back.
func TestInstallSnapshotToUnresponsivePeerIsDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newUnresponsivePair(t)
		snapshot := &closedReader{Reader: strings.NewReader("abc")}
		result := make(chan error, 1)
		go func() {
			result <- p.h.InstallSnapshot("s2", "s2:2380", install(4, 9, 3), new(raft.InstallSnapshotResponse), snapshot)
		}()
		time.Sleep(time.Minute)
		require.Empty(t, result)
		require.True(t, snapshot.closed.Load())
		p.network.HealAll()
		require.ErrorIs(t, <-result, ErrUnresponsive)
		require.NoError(t, p.h.InstallSnapshot("s2", "s2:2380", install(4, 9, 3), new(raft.InstallSnapshotResponse),
			strings.NewReader("abc")))
	})
}

// Delayed requests end when raft removes the unresponsive peer, or steps down.
func TestDelayedRequestsFailOnRemovalOrStepDown(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *cluster, *member, *member){
		"peer removed": func(t *testing.T, _ *cluster, leader, unresponsive *member) {
			require.NoError(t, leader.raft.RemoveServer(raft.ServerID(unresponsive.id), 0, 0).Error())
		},
		"leader deposed": func(t *testing.T, c *cluster, leader, _ *member) {
			for _, f := range c.followers(leader) {
				c.network.Cut(leader.id, f.id)
			}
			eventually(t, "it steps down", func() bool { return leader.raft.State() != raft.Leader })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, nil)
				leader := c.leader(t, nil)
				unresponsive := c.followers(leader)[0]
				c.network.Cut(leader.id, unresponsive.id)
				leader.apply(t, "a")
				time.Sleep(time.Minute)
				require.NotZero(t, leader.polls.Swap(0))
				end(t, c, leader, unresponsive)
				time.Sleep(time.Minute)
				leader.polls.Store(0)
				time.Sleep(time.Minute)
				require.Zero(t, leader.polls.Load())
			})
		})
	}
}
