package link

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

func TestSimultaneousDialsEndWithOneLink(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 10 * time.Millisecond, 700 * time.Millisecond} {
		run(t, roundTrip.String(), func(t *testing.T) {
			network := transporttest.NewMemory()
			network.SetRoundTrip(roundTrip)
			a := newMember(t, network, "a", "a", addrB)
			b := newMember(t, network, "b", "b", addrA)
			failures := make(chan error)
			for m, addr := range map[*member]string{a: addrB, b: addrA} {
				m.Start()
				go func() { failures <- callFor(t.Context(), m, addr, 4*settle) }()
			}
			require.NoError(t, <-failures)
			require.NoError(t, <-failures)

			require.EqualValues(t, 2, a.Stats().InboundConns+b.Stats().InboundConns)
			for _, m := range []*member{a, b} {
				require.Len(t, m.All(), 1)
				require.Empty(t, recorded(m, &m.disconnected))
				require.Empty(t, recorded(m, &m.errs))
			}
		})
	}
}

// callFor calls addr again and again, and returns the first error.
func callFor(ctx context.Context, m *member, addr string, d time.Duration) error {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(tick / 10) {
		l, err := m.Get(ctx, addr)
		if err == nil {
			_, err = l.Call(ctx, bulkKind, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func TestRedundantLinkIsKeptForItsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		call := start(t, p.ba, heldKind, nil)
		require.NoError(t, p.ab.Verify(t.Context(), addrB))
		p.a.mu.Lock()
		p.a.addresses[addrB].dial = nil
		p.a.startDial(addrB)
		p.a.mu.Unlock()
		sleep(time.Minute)
		require.NotSame(t, p.ba, p.b.Established(addrA))

		(<-p.a.held).Respond(nil)
		_, err := call.Wait(t.Context())
		require.NoError(t, err)
		sleep(settle)
		require.True(t, isDone(p.ba.Done()))
	})
}

// The only link to one of Config.Peers is never obsolete, even if it resumes during the decision.
func TestResumingLinkIsNotRedundant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		a := startMember(t, network, "a", addrB)
		startMember(t, network, "b")
		l := a.get(t, addrB)
		sleep(settle) // the link is now unused

		go func() {
			for stalled := true; t.Context().Err() == nil; stalled = !stalled {
				l.lanes[controlLane].stalled.Store(stalled)
			}
		}()
		for range 100_000 {
			require.NoError(t, a.obsolete(l, []string{addrB}))
		}
	})
}

func TestLinkToOtherAddressIsClosedWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		a := startMember(t, network, "a")
		b := startMember(t, network, "b")
		l := a.get(t, addrB)
		require.NoError(t, callFor(t.Context(), a, addrB, 2*idleTicks*tick))
		require.Same(t, l, a.Established(addrB))
		sleep((idleTicks + 2) * tick)
		require.True(t, isDone(l.Done()))
		require.Empty(t, b.All())
		require.Empty(t, a.addresses)
	})
}

func TestGetReportsWhyThereIsNoLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		a := startMember(t, network, "a", addrB)
		for range 10 {
			_, err := a.Get(t.Context(), addrB)
			require.True(t, transport.IsRefused(err), err)
		}
		require.True(t, transport.IsRefused(a.Problem(addrB)))
		require.EqualValues(t, 1, a.lastNumber, "a failed dial is not repeated at once")

		_, err := a.Get(t.Context(), addrA)
		require.ErrorContains(t, err, "this member itself")

		network.Cut("a", "c")
		ctx, cancel := context.WithTimeout(t.Context(), tick)
		defer cancel()
		_, err = a.Get(ctx, "c:2380")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, a.Problem("c:2380"), "the first dial is pending")
		_, err = a.Get(t.Context(), "c:2380")
		require.ErrorIs(t, err, context.DeadlineExceeded)

		startMember(t, network, "b")
		sleep(tick)
		requireWorks(t, a.Established(addrB))
	})
}

func TestCopyOfMemberIsNotUsed(t *testing.T) {
	for _, originalIsUp := range []bool{true, false} {
		run(t, fmt.Sprint(originalIsUp), func(t *testing.T) {
			p := newPair(t)
			if !originalIsUp {
				p.network.Cut("a", "b")
				sleep(settle)
			}
			clone := newMember(t, p.network, "copy", "b", addrA)
			clone.Start()
			clone.get(t, addrA).Notify(heldKind, nil)
			r := <-p.a.held
			r.Respond(nil)
			require.Equal(t, "b", r.Link.MemberID())

			err := r.Link.Verify(t.Context(), addrB)
			if originalIsUp {
				require.ErrorIs(t, err, ErrOtherProcess)
				r.Link.Trust(addrB)
			} else {
				require.ErrorIs(t, err, context.DeadlineExceeded)
			}
			for range 10 {
				require.False(t, r.Link.IsAt(addrB))
				require.NotSame(t, r.Link, p.a.Established(addrB))
				l, err := p.a.Get(t.Context(), addrB)
				require.Equal(t, originalIsUp, err == nil)
				require.NotSame(t, r.Link, l)
				sleep(tick)
			}
		})
	}
}

func TestInboundLinkIsUsedOnlyAfterVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		b := startMember(t, network, "b")
		startMember(t, network, "a").get(t, addrB)
		inbound := b.All()[0]
		require.Nil(t, b.Established(addrA))
		require.NoError(t, inbound.Verify(t.Context(), addrA))
		require.True(t, inbound.IsAt(addrA))
		b.noDials.Store(true)
		sleep(tick)
		require.NoError(t, inbound.Verify(t.Context(), addrA))
	})
}

// After a power loss, nothing closes the connections of the old process.
func TestRestartOfPeerClosesItsOldLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		call := start(t, p.ab, heldKind, nil)
		synctest.Wait()
		p.b.noDials.Store(true)
		require.NoError(t, p.b.cfg.Mux.Close())

		restarted := startMember(t, p.network, "b", addrA)
		synctest.Wait()
		require.True(t, isDone(call.Done()))
		_, err := call.Wait(t.Context())
		require.ErrorIs(t, err, ErrClosed)
		requireWorks(t, p.a.Established(addrB))
		require.NotZero(t, restarted.handled.Load())
	})
}

func TestRepeatedFailuresMeanFlapping(t *testing.T) {
	failures := map[string]func(*Link){
		"closed":  func(l *Link) { l.closeLanes() },
		"stalled": func(l *Link) { l.lanes[bulkLane].conn.(*faultyConn).in.silent.Store(true) },
	}
	for name, fail := range failures {
		run(t, name, func(t *testing.T) {
			p := newPair(t)
			p.b.noDials.Store(true)
			for range flapLosses {
				require.False(t, p.a.IsFlapping(addrB))
				l := p.a.get(t, addrB)
				fail(l)
				<-l.Done()
				sleep(lossInterval)
			}
			require.True(t, p.a.IsFlapping(addrB))
			requireWorks(t, p.a.get(t, addrB))

			sleep(flapWindow)
			require.False(t, p.a.IsFlapping(addrB))
		})
	}
}

func TestBurstOfFailuresIsNotFlapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		for range 2 * flapLosses {
			sleep(2 * retryInterval)
			p.a.get(t, addrB).closeLanes()
		}
		synctest.Wait()
		require.False(t, p.a.IsFlapping(addrB))
	})
}
