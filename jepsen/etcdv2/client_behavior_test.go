package etcdv2_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/suite"
	"holdfast/transport/transporttest"
)

// testServer is a test server that responds to the n-th complete request, counting from 0, with respond(n). It closes the
// connection after an empty response.
type testServer struct {
	requests atomic.Int32 // complete requests received
	open     atomic.Int32 // open connections
	respond  func(n int) string
}

func (s *testServer) serve(c net.Conn) {
	s.open.Add(1)
	defer func() { _ = c.Close(); s.open.Add(-1) }()
	for in := bufio.NewReader(c); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			return
		}
		text := s.respond(int(s.requests.Add(1)) - 1)
		say(c, text)
		if text == "" {
			return
		}
	}
}

// newMisbehavior returns a client connected to s over an in-memory network, for use in a synctest bubble. Its timeout is
// shorter than its pauses.
func newMisbehavior(t *testing.T, s *testServer, seed uint64) *etcdv2.Client {
	start := time.Now()
	cl := &etcdv2.Client{
		Process:  3,
		Endpoint: "http://m:1",
		Timeout:  50 * time.Millisecond,
		Now:      func() int64 { return int64(time.Since(start)) },
		Dial:     s.listen(t),
		Rand:     rand.New(rand.NewPCG(seed, 0)),
		Unread:   new(jepsen.UnreadConns),
	}
	t.Cleanup(func() {
		cl.Close()
		cl.Unread.Close()
	})
	return cl
}

// listen starts the server and returns its dial function.
func (s *testServer) listen(t *testing.T) func(context.Context, string) (net.Conn, error) {
	network := transporttest.NewMemory()
	ln, err := network.Host("m").Listen("m:1")
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go s.serve(c)
		}
	}()
	return network.Host("c").Dial
}

// With every Behavior, the client classifies the outcome of a write correctly, and the next operation is unaffected.
func TestMisbehavingClientRecordsCorrectWriteOutcome(t *testing.T) {
	const seeds = 200
	for _, c := range []struct {
		conduct jepsen.Behavior
		want    []jepsen.Outcome // each outcome must occur
		carried int32            // requests that reach the server
	}{
		{"", []jepsen.Outcome{jepsen.OK}, 1},
		{jepsen.SendsInPieces, []jepsen.Outcome{jepsen.OK}, 1},
		{jepsen.ReadsSlowly, []jepsen.Outcome{jepsen.OK}, 1},
		{jepsen.Pauses, []jepsen.Outcome{jepsen.OK}, 1},
		{jepsen.NeverReads, []jepsen.Outcome{jepsen.Unknown}, 1},
		{jepsen.TruncatesRequest, []jepsen.Outcome{jepsen.Fail}, 0},
		{jepsen.AbandonsResponse, []jepsen.Outcome{jepsen.OK, jepsen.Unknown}, 1},
	} {
		t.Run(string(c.conduct), func(t *testing.T) {
			seen := map[jepsen.Outcome]bool{}
			for seed := range uint64(seeds) {
				synctest.Test(t, func(t *testing.T) {
					s := &testServer{respond: func(int) string { return whole }}
					cl := newMisbehavior(t, s, seed)
					o := cl.Do(t.Context(), jepsen.Operation{
						Op:       jepsen.Write,
						Key:      "/k",
						Arg:      strings.Repeat("v", 100),
						Delivery: jepsen.Delivery{Behavior: c.conduct},
					})
					synctest.Wait()
					require.Contains(t, c.want, o.Outcome, o.Error)
					require.Equal(t, c.carried, s.requests.Load())
					require.Equal(t, c.conduct, o.Behavior)
					seen[o.Outcome] = true
					require.Equal(t, jepsen.OK, cl.Do(t.Context(), jepsen.Operation{Op: jepsen.Read, Key: "/k"}).Outcome)
				})
			}
			assert.Len(t, seen, len(c.want))
		})
	}
}

// resetConn accepts all writes, and has lost its responses to a reset.
type resetConn struct{ net.Conn }

func (resetConn) Write(p []byte) (int, error) { return len(p), nil }
func (resetConn) Read([]byte) (int, error)    { return 0, syscall.ECONNRESET }

// A member that shuts down responds to the first request, and closes the connection while the client is still sending.
func TestSlowPipelineDoesNotBlameMemberForReset(t *testing.T) {
	for behavior, gaveUp := range map[jepsen.Behavior]bool{"": false, jepsen.SendsInPieces: true} {
		synctest.Test(t, func(t *testing.T) {
			cl := newMisbehavior(t, &testServer{}, 1)
			dial := cl.Dial
			cl.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := dial(ctx, addr)
				return resetConn{conn}, err
			}
			write := jepsen.Operation{Op: jepsen.Write, Key: "/k", Arg: "v", Delivery: jepsen.Delivery{Behavior: behavior}}
			ops := []jepsen.Operation{write, write}
			cl.Pipeline(t.Context(), ops)
			assert.Equal(t, jepsen.Unknown, ops[0].Outcome)
			assert.Equal(t, gaveUp, ops[0].GaveUp, behavior)
			assert.False(t, ops[1].GaveUp, "nothing was sent after the last request")
		})
	}
}

// An operation whose context expires during a pause is marked as abandoned.
func TestPausedOperationStopsOnTimeout(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			cl := newMisbehavior(t, &testServer{respond: func(int) string { return whole }}, seed)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			o := cl.Do(ctx, jepsen.Operation{
				Op:       jepsen.Write,
				Key:      "/k",
				Arg:      "v",
				Delivery: jepsen.Delivery{Behavior: jepsen.Pauses},
			})
			require.Equal(t, o.Outcome == jepsen.Unknown, o.GaveUp, o.Error)
		})
	}
}

// An unread connection stays open after the client is closed.
func TestClosingClientLeavesStalledConnectionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &testServer{respond: func(int) string { return whole }}
		cl := newMisbehavior(t, s, 1)
		for _, how := range []jepsen.Behavior{jepsen.NeverReads, ""} {
			cl.Do(t.Context(), jepsen.Operation{Op: jepsen.Read, Key: "/k", Delivery: jepsen.Delivery{Behavior: how}})
		}
		synctest.Wait()
		assert.EqualValues(t, 2, s.open.Load())
		cl.Close()
		synctest.Wait()
		assert.EqualValues(t, 1, s.open.Load())
		cl.Unread.Close()
		synctest.Wait()
		assert.Zero(t, s.open.Load())
	})
}

// A client that reads a stream slowly or pauses receives each event exactly once, including events sent during the
// pause.
func TestSlowStreamReaderGetsEachEventOnce(t *testing.T) {
	const events = 400
	for _, how := range []jepsen.Behavior{jepsen.ReadsSlowly, jepsen.Pauses} {
		for seed := range uint64(100) {
			synctest.Test(t, func(t *testing.T) {
				var all strings.Builder
				for i := range events {
					all.WriteString(chunk(fmt.Sprintf(
						`{"action":"set","node":{"key":"/k","value":"v","modifiedIndex":%d,"createdIndex":%d}}`,
						i, i)))
				}
				cl := newMisbehavior(t, &testServer{respond: func(int) string { return head + all.String() }}, seed)
				o := cl.Do(t.Context(), jepsen.Operation{Op: jepsen.Stream, Key: "/k", Delivery: jepsen.Delivery{Behavior: how}})
				require.Equal(t, jepsen.OK, o.Outcome, o.Error)
				require.Len(t, o.Events, events)
				for i := range o.Events {
					require.EqualValues(t, i, o.Events[i].Index)
				}
			})
		}
	}
}

// Pipelined requests receive their responses in order, each with its own process number.
func TestPipelinedResponsesArriveInOrder(t *testing.T) {
	closing := strings.Replace(whole, "\r\n", "\r\nConnection: close\r\n", 1)
	event := head + chunk(found) + "0\r\n\r\n"
	for _, c := range []struct {
		name      string
		responses []string
		want      []jepsen.Outcome
	}{
		{"all responses received", []string{whole, event, whole}, []jepsen.Outcome{jepsen.OK, jepsen.OK, jepsen.OK}},
		{"closed by a response", []string{closing, "", ""}, []jepsen.Outcome{jepsen.OK, jepsen.Fail, jepsen.Fail}},
		{"broken", []string{whole, "", ""}, []jepsen.Outcome{jepsen.OK, jepsen.Fail, jepsen.Unknown}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := newMisbehavior(t, &testServer{respond: func(n int) string { return c.responses[n] }}, 1)
				ops := []jepsen.Operation{
					{Op: jepsen.Delete, Key: "/k"},
					{Op: jepsen.Watch, Key: "/k"},
					{Op: jepsen.Delete, Key: "/k"},
				}
				cl.Pipeline(t.Context(), ops)
				for i := range ops {
					assert.Equal(t, c.want[i], ops[i].Outcome, ops[i].Error)
					assert.Equal(t, 3+i*jepsen.ProcessStride, ops[i].Process)
					assert.Equal(t, 3, ops[i].Client())
				}
			})
		})
	}
}

// If the client truncates a pipeline, incomplete requests fail, and complete requests have an unknown outcome.
func TestTruncatedPipelineFailsIncompleteRequests(t *testing.T) {
	seen := map[int32]bool{}
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			s := &testServer{respond: func(int) string { return whole }}
			cl := newMisbehavior(t, s, seed)
			ops := slices.Repeat([]jepsen.Operation{{
				Op:       jepsen.Delete,
				Key:      "/k",
				Delivery: jepsen.Delivery{Behavior: jepsen.TruncatesRequest},
			}}, 3)
			cl.Pipeline(t.Context(), ops)
			synctest.Wait()
			for i := range ops {
				want := jepsen.Fail
				if i < int(s.requests.Load()) {
					want = jepsen.Unknown
				}
				require.Equal(t, want, ops[i].Outcome, ops[i].Error)
			}
			seen[s.requests.Load()] = true
		})
	}
	assert.Len(t, seen, 3)
}

// Some clients of a workload use every Behavior, and others use none.
func TestWorkloadUsesEveryClientMisbehavior(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		start := time.Now()
		env := jepsen.Env{
			Clients:    6,
			Operations: 300,
			Endpoints:  []string{"http://m:1"},
			Seed:       1,
			Unread:     new(jepsen.UnreadConns),
			Recorder:   jepsen.NewRecorder(&out),
			Now:        func() int64 { return int64(time.Since(start)) },
			Dial:       (&testServer{respond: func(int) string { return whole }}).listen(t),
		}
		t.Cleanup(env.Unread.Close)
		require.NoError(t, suite.RunWorkload(t.Context(), "register", env))
		h, err := jepsen.ReadHistory(&out)
		require.NoError(t, err)
		seen := map[jepsen.Behavior]bool{}
		rude := map[int]bool{}
		pipelined := 0
		for i := range h {
			seen[h[i].Behavior] = true
			if h[i].Behavior != "" {
				rude[h[i].Client()] = true
			}
			if h[i].Process >= jepsen.ProcessStride {
				pipelined++
			}
		}
		assert.Len(t, seen, 7, "%v", seen)
		assert.Positive(t, pipelined)
		assert.Less(t, len(rude), env.Clients, "some clients never misbehave")
	})
}
