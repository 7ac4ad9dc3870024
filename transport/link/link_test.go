package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCallsWorkInBothDirections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		require.Equal(t, "b", p.ab.MemberID())
		require.Equal(t, "a", p.ba.MemberID())
		require.Equal(t, addrB, p.ab.RemoteAddr().String())
		require.Same(t, p.ba, p.b.Established(addrA))
		for _, l := range []*Link{p.ab, p.ba} {
			require.NoError(t, l.Echo(t.Context()))
			for _, size := range []int{1, maxControlBytes, maxControlBytes + 1, 2*firstReadBytes + 1} {
				payload := bytes.Repeat([]byte("x"), size)
				call := start(t, l, controlKind, payload)
				clear(payload)
				response, err := call.Wait(t.Context())
				require.NoError(t, err)
				require.Equal(t, size, bytes.Count(response, []byte("x")))
			}
		}
		require.Empty(t, recorded(p.b, &p.b.conns))
	})
}

func TestRequestsArriveInOrderAndResponsesNeedNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.ab.lastCall = math.MaxUint32 - 1 // the numbers wrap around
		sizes := []int{1 << 20, 1, 1 << 10, 2}
		var calls []*Call
		var requests []*Request
		for _, size := range sizes {
			calls = append(calls, start(t, p.ab, heldBulkKind, make([]byte, size)))
		}
		for _, size := range sizes {
			requests = append(requests, <-p.b.held)
			require.Len(t, requests[len(requests)-1].Payload, size)
		}
		for i := len(sizes) - 1; i >= 0; i-- {
			requests[i].Respond([]byte{byte(i)})
			response, err := calls[i].Wait(t.Context())
			require.NoError(t, err)
			require.Equal(t, []byte{byte(i)}, response)
		}
	})
}

func TestLargeWriteBufferIsKeptOnlyDuringBulkTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		spareBytes := func() int {
			ln := p.ab.lanes[bulkLane]
			ln.mu.Lock()
			defer ln.mu.Unlock()
			return cap(ln.queue)
		}
		for range 2 { // a lane alternates between two buffers
			_, err := p.ab.Call(t.Context(), bulkKind, make([]byte, maxSpareBytes))
			require.NoError(t, err)
		}
		require.Greater(t, spareBytes(), maxSpareBytes)

		sleep(settle)
		for range 2 {
			require.LessOrEqual(t, spareBytes(), maxSpareBytes)
			sleep(tick)
		}
	})
}

func TestFailedCallKeepsLinkOpen(t *testing.T) {
	for name, tt := range map[string]struct {
		kind Kind
		end  func(*Call, *Request)
		want error
		text string
	}{
		"no handler":   {kind: KindChunk, want: ErrRemote, text: "unknown request"},
		"unknown kind": {kind: responseBit - 1, want: ErrRemote, text: "unknown request"},
		"long error": {
			end:  func(_ *Call, r *Request) { r.Fail(errors.New(strings.Repeat("e", 1<<20))) },
			want: ErrRemote,
			text: `"` + strings.Repeat("e", maxErrorBytes) + `"`,
		},
		"response too large": {
			end:  func(_ *Call, r *Request) { r.Respond(make([]byte, MaxPayloadBytes+1)) },
			want: ErrRemote,
			text: ErrTooLarge.Error(),
		},
		"response of another kind": {
			end:  func(_ *Call, r *Request) { r.finish(KindCall|responseBit, nil) },
			want: ErrFrame,
		},
		"canceled": {
			end: func(c *Call, r *Request) {
				c.Cancel()
				r.Respond(nil)
			},
			want: context.Canceled,
		},
		"late response": {
			end:  func(_ *Call, r *Request) { time.AfterFunc(time.Minute+time.Second, func() { r.Respond(nil) }) },
			want: context.DeadlineExceeded,
		},
	} {
		run(t, name, func(t *testing.T) {
			p := newPair(t)
			call := start(t, p.ab, max(tt.kind, heldKind), nil)
			if tt.end != nil {
				tt.end(call, <-p.b.held)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := call.Wait(ctx)
			require.ErrorIs(t, err, tt.want)
			require.ErrorContains(t, err, tt.text)
			sleep(settle)
			requireWorks(t, p.ab)
			require.Empty(t, p.ab.calls)
		})
	}
}

func TestNotificationGetsNoResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.ab.Notify(heldKind, []byte("text"))
		r := <-p.b.held
		require.Equal(t, "text", string(r.Payload))
		require.EqualValues(t, requestBytes+len("text"), p.b.Stats().BufferedBytes)
		r.Respond([]byte("ignored"))
		require.False(t, p.ba.lanes[controlLane].sent.Load())
		require.Zero(t, p.b.Stats().BufferedBytes)
	})
}

func TestAnyChangedByteClosesLink(t *testing.T) {
	const payload = "text"
	for lane, kind := range laneKinds {
		for position := range int64(HeaderBytes + len(payload)) {
			for _, inResponse := range []bool{false, true} {
				run(t, fmt.Sprint(lane, position, inResponse), func(t *testing.T) {
					p := newPair(t)
					receiver, direction := p.b, &p.conn(lane).out
					if inResponse {
						receiver, direction = p.a, &p.conn(lane).in
					}
					direction.flipIn.Store(position + 1)
					_, err := p.ab.Call(t.Context(), kind, []byte(payload))
					require.Error(t, err)
					require.NotErrorIs(t, err, ErrRemote)
					require.Equal(t, inResponse, p.b.handled.Load() > 0)

					sleep(settle)
					require.True(t, isDone(p.ab.Done()) && isDone(p.ba.Done()))
					require.EqualValues(t, 1, receiver.Stats().Corrupted)
					require.ErrorIs(t, errors.Join(recorded(receiver, &receiver.errs)...), ErrFrame)
					requireWorks(t, p.a.Established(addrB))
				})
			}
		}
	}
}

func TestPayloadSizeIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		payload := make([]byte, MaxPayloadBytes+1)
		_, err := p.ab.Start(bulkKind, payload)
		require.ErrorIs(t, err, ErrTooLarge)
		response, err := p.ab.Call(t.Context(), bulkKind, payload[1:])
		require.NoError(t, err)
		require.Equal(t, MaxPayloadBytes, len(response))
	})
	for lane, limit := range []uint32{controlLane: maxControlBytes, bulkLane: MaxPayloadBytes} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t)
			_, err := p.conn(lane).Write(claim(limit + 1))
			require.NoError(t, err)
			synctest.Wait()
			require.ErrorIs(t, context.Cause(p.ba.ctx), ErrFrame)
		})
	}
}

// A peer that still receives data on both lanes must not conclude from a response that the link works.
func TestStalledLinkRejectsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.ba.lanes[bulkLane].stalled.Store(true)
		_, err := p.ab.Call(t.Context(), controlKind, nil)
		require.ErrorContains(t, err, errHalfOpen.Error())
		require.Zero(t, p.b.handled.Load())
	})
}

// fill pretends that a link holds n more bytes, until the test ends.
func fill(t *testing.T, l *Link, n int) {
	l.addBuffered(n)
	t.Cleanup(func() { l.addBuffered(-n) })
}

func TestRequestsCountTowardMemoryLimit(t *testing.T) {
	for name, sizes := range map[string][]int{"one large": {4 * requestBytes}, "many empty": {0, 0, 0, 0}} {
		run(t, name, func(t *testing.T) {
			p := newPair(t)
			fill(t, p.ba, MaxBufferedBytes-3*requestBytes)
			for _, size := range sizes {
				p.ab.Notify(heldBulkKind, make([]byte, size))
			}
			synctest.Wait()
			require.Len(t, p.b.held, len(sizes)-1)
			require.ErrorIs(t, context.Cause(p.ba.ctx), errMemory)
		})
	}
}

func TestUnsentFramesCountTowardMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.network.Cut("a", "b")
		fill(t, p.ab, MaxBufferedBytes-2<<20)
		first := start(t, p.ab, bulkKind, make([]byte, 1<<20))
		synctest.Wait() // the write blocks
		p.ab.Notify(bulkKind, nil)
		require.Equal(t, HeaderBytes, p.ab.UnsentBytes())

		p.ab.Notify(bulkKind, make([]byte, 1<<20))
		_, err := first.Wait(t.Context())
		require.ErrorIs(t, err, errMemory)
	})
}

func TestMemoryLimitClosesLargestLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		fill(t, p.ba, MaxBufferedBytes)
		requireWorks(t, startMember(t, p.network, "c").get(t, addrB))
		require.ErrorIs(t, context.Cause(p.ba.ctx), errMemory)
	})
}

func TestCloseDeliversQueuedResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.network.SetRoundTrip(2 * time.Millisecond)
		sizes := map[Kind]int{heldKind: 1, heldBulkKind: 1 << 20}
		calls := map[Kind]*Call{}
		for kind := range sizes {
			calls[kind] = start(t, p.ab, kind, nil)
		}
		sleep(time.Millisecond)
		unanswered := start(t, p.ab, heldKind, nil)
		sleep(time.Millisecond)
		for range sizes {
			r := <-p.b.held
			r.Respond(make([]byte, sizes[r.Kind]))
		}
		p.b.Close()

		for kind, call := range calls {
			response, err := call.Wait(t.Context())
			require.NoError(t, err)
			require.Equal(t, sizes[kind], len(response))
		}
		_, err := unanswered.Wait(t.Context())
		require.Error(t, err)
		require.NotErrorIs(t, err, ErrRemote)
		require.Equal(t, []string{"b"}, recorded(p.a, &p.a.disconnected))
		require.Empty(t, recorded(p.a, &p.a.errs))

		_, err = p.ba.Start(controlKind, nil)
		require.ErrorIs(t, err, ErrClosed)
		_, err = p.b.Get(t.Context(), "c:2380")
		require.ErrorIs(t, err, ErrClosed)
	})
}

// A write to a peer that has closed the link fails before its last response has been read.
func TestFailedWriteDoesNotDiscardResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		call := start(t, p.ab, heldKind, nil)
		r := <-p.b.held
		p.network.SetRoundTrip(10 * time.Millisecond)
		r.Respond(nil)
		p.b.Close()
		p.ab.Notify(controlKind, nil)
		_, err := call.Wait(t.Context())
		require.NoError(t, err)
	})
}

func TestCloseWaitsForHandlersButNotForPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		release := make(chan struct{})
		p.b.Handle(KindCall, func(r *Request) {
			r.Go(func() {
				<-release
				r.Respond(nil)
			})
		})
		p.ab.Notify(KindCall, nil)
		synctest.Wait()
		p.network.Cut("a", "b")
		p.ba.Notify(bulkKind, make([]byte, 1<<20))

		closed := make(chan struct{})
		go func() {
			defer close(closed)
			p.b.Close()
		}()
		sleep(closeTimeout)
		require.True(t, isDone(p.ba.ended))
		require.False(t, isDone(closed))
		close(release)
		<-closed
	})
}

func TestMemberStatsAreBoundedAndKeepConnectedMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		require.NoError(t, p.ab.Echo(t.Context()))
		p.a.Manager.mu.Lock()
		for i := range 3 * MaxInboundConns {
			p.a.countersOf(fmt.Sprint("claimed", i))
		}
		tracked := len(p.a.members)
		p.a.Manager.mu.Unlock()
		require.LessOrEqual(t, tracked, MaxInboundConns)

		stats := p.a.MemberStats("b")
		require.True(t, stats.Connected)
		require.Positive(t, stats.ReceivedBytes)
	})
}
