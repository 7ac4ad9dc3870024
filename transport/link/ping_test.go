package link

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

func TestIdleLinkStaysUpAndMeasuresRoundTrips(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 160 * time.Millisecond, 490 * time.Millisecond, 2 * time.Second} {
		run(t, roundTrip.String(), func(t *testing.T) {
			network := transporttest.NewMemory()
			network.SetRoundTrip(roundTrip)
			b := startMember(t, network, "b", addrA)
			sleep(tick / 3)
			a := startMember(t, network, "a", addrB)
			sleep(time.Minute)
			links := []*Link{a.Established(addrB), b.Established(addrA)}
			for range 100 {
				sleep(tick)
				require.Equal(t, links, []*Link{a.Established(addrB), b.Established(addrA)})
			}
			for _, l := range links {
				require.Equal(t, roundTrip, l.Measure().RoundTrip)
			}
			require.Zero(t, a.Stats().Stalled+b.Stats().Stalled)
		})
	}
}

func TestSilentLaneStallsBothEndsAndIsReplaced(t *testing.T) {
	for lane, kind := range laneKinds {
		for name, direction := range directions {
			run(t, fmt.Sprint(lane, " ", name), func(t *testing.T) {
				p := newPair(t)
				p.a.noDials.Store(true)
				p.b.noDials.Store(true)
				for _, f := range direction(p.conn(lane)) {
					f.silent.Store(true)
				}
				call := start(t, p.ab, kind, nil)
				for range settle / tick { // calls in the direction that works do not hide the fault
					for _, l := range append(p.a.All(), p.b.All()...) {
						l.Notify(kind, nil)
					}
					sleep(tick)
				}
				require.Nil(t, p.a.Established(addrB))
				require.Nil(t, p.b.Established(addrA))
				require.False(t, isDone(call.Done()))

				p.b.noDials.Store(false)
				sleep(2 * tick)
				require.True(t, isDone(p.ab.Done()) && isDone(p.ba.Done()))
				_, err := call.Wait(t.Context())
				require.Error(t, err)
				requireWorks(t, p.a.Established(addrB))
				requireWorks(t, p.b.Established(addrA))
				require.NotZero(t, p.a.Stats().Stalled+p.b.Stats().Stalled)
				require.Empty(t, recorded(p.a, &p.a.disconnected))
			})
		}
	}
}

func TestStalledLinkResumesWhileDialsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.network.Cut("a", "b")
		call := start(t, p.ab, bulkKind, nil)
		sleep((stallTicks + 1) * tick)
		require.ErrorIs(t, p.a.Problem(addrB), ErrStalled)
		require.False(t, p.a.MemberStats("b").Connected)

		p.a.noDials.Store(true)
		p.b.noDials.Store(true)
		sleep(time.Minute)
		_, err := p.a.Get(t.Context(), addrB)
		require.ErrorIs(t, err, errNoDials)
		require.ErrorIs(t, p.a.Problem(addrB), errNoDials)

		changed := p.a.Changed()
		p.network.HealAll()
		_, err = call.Wait(t.Context())
		require.NoError(t, err)
		sleep(settle)
		require.True(t, isDone(changed))
		require.Same(t, p.ab, p.a.Established(addrB))
		require.Same(t, p.ba, p.b.Established(addrA))
		require.NoError(t, p.a.Problem(addrB))
		require.True(t, p.a.MemberStats("b").Connected)
	})
}

// The pings that were delayed by an outage must not make the next outage take longer to detect.
func TestSecondStallIsDetectedAsFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.a.noDials.Store(true)
		p.b.noDials.Store(true)
		for range 2 {
			p.network.Cut("a", "b")
			sleep((stallTicks + 1) * tick)
			require.Nil(t, p.a.Established(addrB))
			require.Nil(t, p.b.Established(addrA))
			sleep(10 * time.Second)
			p.network.HealAll()
			sleep(settle)
			requireWorks(t, p.a.Established(addrB))
		}
	})
}

func TestSlowLargeMessageDelaysOnlyBulkLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.conn(bulkLane).slow.Store(true)
		defer sleep(settle)
		defer p.conn(bulkLane).slow.Store(false)
		call := start(t, p.ab, controlKind, make([]byte, 300<<10))
		rounds := 0
		for ; !isDone(call.Done()); rounds++ {
			for _, l := range []*Link{p.ab, p.ba} {
				require.True(t, l.isUp())
				small := start(t, l, controlKind, nil)
				synctest.Wait()
				require.True(t, isDone(small.Done()))
			}
			sleep(tick)
		}
		require.Greater(t, rounds, 10*stallTicks)
		_, err := call.Wait(t.Context())
		require.NoError(t, err)
	})
}

func (m *member) setLineage(lineage byte) transport.ClusterIdentity {
	id := cluster
	id.Lineage[0] = lineage
	m.cfg.Mux.SetIdentity(id)
	return id
}

func TestLineagePrecedesLaterRequests(t *testing.T) {
	for _, kind := range []Kind{heldKind, heldBulkKind} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t)
			require.Equal(t, cluster, p.ba.Identity())
			want := p.a.setLineage(1)
			p.a.IdentityChanged()
			p.ab.Notify(kind, nil)
			r := <-p.b.held
			require.Equal(t, want, r.Link.Identity())
			r.Respond(nil)

			p.b.setLineage(1)
			p.b.IdentityChanged()
			sleep(settle)
			require.Equal(t, want, p.ab.Identity())
			requireWorks(t, p.ab)
		})
	}
}

func TestOtherLineageClosesLink(t *testing.T) {
	for name, learn := range map[string]func(*pair){
		"from the peer": func(p *pair) {
			p.b.setLineage(2)
			p.a.setLineage(1)
			p.a.IdentityChanged()
		},
		"locally": func(p *pair) {
			p.a.setLineage(1)
			p.a.IdentityChanged()
			synctest.Wait()
			p.b.setLineage(2)
			p.b.IdentityChanged()
		},
	} {
		run(t, name, func(t *testing.T) {
			p := newPair(t)
			learn(p)
			for _, kind := range laneKinds {
				p.ab.Notify(kind, nil)
			}
			synctest.Wait()
			require.True(t, isDone(p.ab.Done()) && isDone(p.ba.Done()))
			require.ErrorIs(t, errors.Join(context.Cause(p.ab.ctx), context.Cause(p.ba.ctx)), transport.ErrForeign)
			sleep(settle)
			require.Zero(t, p.b.handled.Load())
			require.ErrorIs(t, p.a.Problem(addrB), transport.ErrForeign)
		})
	}
}

// Of two lanes, one may deliver a ping without the lineage after the other has delivered one with it.
func TestLineageIsNeverForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		want := p.a.setLineage(1)
		sleep(settle)
		p.a.setLineage(0)
		sleep(settle)
		require.Equal(t, want, p.ba.Identity())
	})
}

func TestLatencyIsKnownAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, disk = 600 * time.Millisecond, 900 * time.Millisecond
		network := transporttest.NewMemory()
		network.SetRoundTrip(roundTrip)
		var local atomic.Int64
		b := newMember(t, network, "b", "b")
		b.cfg.LocalLatency = func() time.Duration { return time.Duration(local.Load()) }
		var sample atomic.Pointer[Sample]
		b.cfg.OnPing = func(_ string, s Sample) { sample.Store(&s) }
		b.Start()
		a := startMember(t, network, "a", addrB)
		ab, err := a.Get(t.Context(), addrB)
		require.NoError(t, err)
		require.Equal(t, roundTrip, ab.Measure().Latency, "the handshake is the first measurement")

		local.Store(int64(disk))
		sleep(settle)
		ab = a.Established(addrB)
		ba := b.All()[0]
		require.Equal(t, disk, ab.Measure().Latency)
		require.Equal(t, roundTrip, ab.Measure().RoundTrip)
		require.Equal(t, roundTrip, ba.Measure().Latency)
		require.Equal(t, &Sample{RoundTrip: roundTrip, MinClockOffset: -roundTrip / 2}, sample.Load())

		local.Store(int64(time.Hour))
		sleep(settle)
		require.Equal(t, latency.Max, ab.Measure().Latency)
	})
}

func TestOneStallDoesNotRaiseLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		sleep(settle)
		p.network.Cut("a", "b")
		sleep(2 * tick)
		p.network.HealAll()
		for range 100 {
			sleep(tick / 10)
			require.Zero(t, p.ab.Measure().Latency+p.ba.Measure().Latency)
		}
	})
}
