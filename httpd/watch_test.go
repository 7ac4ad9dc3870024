package httpd

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

type sentEvent struct {
	Action string
	Node   struct {
		Key, Value    string
		ModifiedIndex uint64
	}
}

func parseEvent(t *testing.T, line string) sentEvent {
	var e sentEvent
	require.NoError(t, json.Unmarshal([]byte(line), &e), line)
	return e
}

// The head of a long poll is sent before any event. The poll ends with the first event. Then the
// connection serves the next request, any number of times.
func TestConsecutiveLongPollsReuseConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		for i := range 50 {
			c.send(request("GET", "/v2/keys/k?wait=true", ""))
			resp := c.readHeader("GET")
			require.Equal(t, 200, resp.StatusCode)
			require.Equal(t, strconv.Itoa(3+i), resp.Header.Get("X-Etcd-Index"))
			require.Equal(t, "1bc669b7828a210d", resp.Header.Get("X-Etcd-Cluster-Id"))
			require.Equal(t, "*", resp.Header.Get("Access-Control-Allow-Origin"))
			require.NotEmpty(t, resp.Header.Get("X-Raft-Index"))
			require.NotEmpty(t, resp.Header.Get("X-Raft-Term"))
			require.Equal(t, "application/json", resp.Header.Get("Content-Type"))
			require.Equal(t, []string{"chunked"}, resp.TransferEncoding)
			require.Equal(t, 1, f.watchers())
			index := f.put("/k", fmt.Sprint(i))
			body, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			e := parseEvent(t, string(body))
			require.Equal(t, uint64(index), e.Node.ModifiedIndex)
			require.Equal(t, fmt.Sprint(i), e.Node.Value)
			require.Equal(t, 0, f.watchers())
			_, text := c.roundTrip("GET", "/v2/keys/k", "")
			require.Contains(t, text, fmt.Sprintf(`"value":"%d"`, i))
		}
	})
}

// Past events are sent at once. Several long polls can be pipelined. Requests after a long poll
// wait for its end, and none is lost.
func TestPipelinedLongPollsAreServedInOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		first := f.put("/k", "0")
		f.put("/k", "1")
		c := f.dial()
		c.send(request("GET", "/v2/keys/k", "") +
			request("GET", fmt.Sprintf("/v2/keys/k?wait=true&waitIndex=%d", first), "") +
			request("GET", fmt.Sprintf("/v2/keys/k?wait=true&waitIndex=%d", first+1), "") +
			request("GET", "/v2/keys/k?wait=true", "") +
			request("PUT", "/v2/keys/other", "value=x") +
			request("GET", "/v2/keys/other", ""))
		_, body := c.readResponse("GET")
		require.Contains(t, body, `"get"`)
		for _, want := range []string{"0", "1"} {
			_, body = c.readResponse("GET")
			require.Equal(t, want, parseEvent(t, body).Node.Value)
		}
		resp := c.readHeader("GET")
		view, err := f.member.Linearizable(context.Background())
		require.NoError(t, err)
		_, refused := view.Get("/other")
		require.NotNil(t, refused, "a request after a long poll waits for it")
		f.put("/k", "2")
		poll, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, "2", parseEvent(t, string(poll)).Node.Value)
		resp, _ = c.readResponse("PUT")
		require.Equal(t, 201, resp.StatusCode)
		_, body = c.readResponse("GET")
		require.Contains(t, body, `"value":"x"`)
	})
}

// When a client hangs up, its watcher is removed, although there is no event for it.
func TestDisconnectEndsWatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		for _, query := range []string{"wait=true", "wait=true&stream=true", "wait=true&recursive=true&waitIndex=1000"} {
			var conns []*conn
			for range 20 {
				c := f.dial()
				c.send(request("GET", "/v2/keys/k?"+query, ""))
				c.readHeader("GET")
				conns = append(conns, c)
			}
			require.Equal(t, 20, f.watchers())
			for i, c := range conns {
				require.NoError(t, c.Close())
				f.eventually("the watcher is gone", func() bool { return f.watchers() == 19-i })
			}
		}
	})
}

// A stream with an old waitIndex first gets the past events and then the new ones, without a gap or
// a duplicate.
func TestStreamingWatchSendsPastThenNewEvents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		first := f.put("/d/k", "0")
		const replayed, total = 20, 200
		for i := 1; i < replayed; i++ {
			f.put("/d/k", fmt.Sprint(i))
			f.put("/elsewhere", "x")
		}
		c := f.dial()
		c.send(request("GET", fmt.Sprintf("/v2/keys/d?wait=true&stream=true&recursive=true&waitIndex=%d", first), ""))
		resp := c.readHeader("GET")
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			for i := replayed; i < total; i++ {
				f.put("/d/k", fmt.Sprint(i))
			}
		})
		lines := bufio.NewScanner(resp.Body)
		for i := range total {
			require.True(t, lines.Scan())
			require.Equal(t, fmt.Sprint(i), parseEvent(t, lines.Text()).Node.Value)
		}
		require.Equal(t, 1, f.watchers())
	})
}

// As in etcd, a GET with quorum and wait is a read.
func TestQuorumParameterOverridesWaitParameter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.put("/k", "v")
		_, body := f.dial().roundTrip("GET", "/v2/keys/k?quorum=true&wait=true", "")
		require.Contains(t, body, `"action":"get"`)
	})
}

func TestLongPollWorksOverHTTP10(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		c.send("GET /v2/keys/k?wait=true HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
		resp := c.readHeader("GET")
		require.Empty(t, resp.TransferEncoding)
		f.put("/k", "v")
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err, "the end of the connection ends the response")
		require.Equal(t, "v", parseEvent(t, string(body)).Node.Value)
	})
}

func TestLongPollHonorsConnectionCloseHeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		c.send(request("GET", "/v2/keys/k?wait=true", "", "Connection: close"))
		resp := c.readHeader("GET")
		require.True(t, resp.Close)
		f.put("/k", "v")
		_, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.True(t, c.closed())
	})
}

// A client that stops reading is disconnected after the write timeout.
func TestStalledWatchClientIsDisconnected(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{WriteTimeout: 100 * time.Millisecond})
		c := f.dial()
		c.send(request("GET", "/v2/keys/k?wait=true&stream=true", ""))
		c.readHeader("GET")
		value := strings.Repeat("x", 10_000)
		f.eventually("the watcher is gone", func() bool {
			f.put("/k", value)
			return f.watchers() == 0
		})
		f.eventually("its connection is gone", func() bool {
			f.server.mu.Lock()
			defer f.server.mu.Unlock()
			return f.server.clientPort.conns.Total() == 0 && f.server.hijacked == 0
		})
		require.Zero(t, f.server.Stats().Streams)
	})
}

// busyFeed is a stream that is always ready. Poll calls the function.
type busyFeed func() (chunks []Chunk, ended bool)

func (busyFeed) Streams() bool                   { return true }
func (busyFeed) AppendHeaders(dst []byte) []byte { return dst }
func (f busyFeed) Poll() ([]Chunk, bool)         { return f() }
func (busyFeed) Close()                          {}

func (busyFeed) Ready() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

// mount serves the feed at /feed.
func (f busyFeed) mount(s *Server) {
	serve := func(ctx *fasthttp.RequestCtx, r *Request) { r.ServeFeed(ctx, f) }
	s.Mount(&API{Routes: []Route{{Path: "/feed", Read: node.Public, Write: node.Public, Serve: serve}}})
}

func textChunk(text string) Chunk {
	return NewChunk(func(dst []byte) []byte { return append(dst, text...) })
}

// Stalled streams share the large event that they are writing, and hold none of the events that follow it.
func TestStalledStreamsHoldOneEvent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		const valueBytes = 300_000
		first := f.put("/d/0", strings.Repeat("v", valueBytes))
		f.put("/d/1", strings.Repeat("v", valueBytes))
		for range 10 {
			c := f.dial()
			c.send(request("GET", fmt.Sprintf("/v2/keys/d?wait=true&stream=true&recursive=true&waitIndex=%d", first), ""))
			c.readHeader("GET")
		}
		synctest.Wait()
		require.InDelta(t, valueBytes, f.server.clientMemory.load().Now, 1000)
	})
}

// A shutdown completes the write in progress, and then ends the response even if the feed has more to send.
func TestShutdownEndsFeedAfterCurrentWrite(t *testing.T) {
	for _, ended := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			text := strings.Repeat("v", transporttest.BufferSize)
			feed := busyFeed(func() ([]Chunk, bool) { return []Chunk{textChunk(text), textChunk("end")}, ended })
			f := newFixture(t, Limits{}, feed.mount)
			c := f.dial()
			c.send(request("GET", "/feed", ""))
			synctest.Wait()
			f.server.beginStop()
			_, body := c.readResponse("GET")
			require.Equal(t, text+"end", body)
			require.True(t, c.closed())
		})
	}
}

// As in etcd, a client that half-closes its connection ends its watch. Its pipelined requests are still served.
func TestHalfCloseCompletesWatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		c.send(request("GET", "/v2/keys/k?wait=true", "") + request("PUT", "/v2/keys/k", "value=v"))
		require.NoError(t, c.Conn.(interface{ CloseWrite() error }).CloseWrite())
		_, body := c.readResponse("GET")
		require.Empty(t, body)
		resp, _ := c.readResponse("PUT")
		require.Equal(t, 201, resp.StatusCode)
		f.requireNoLeaks()
	})
}

// A client may send only a limited amount of data while its watch has not ended.
func TestPipelinedInputIsLimitedDuringWatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		c.send(request("GET", "/v2/keys/k?wait=true", ""))
		c.readHeader("GET")
		for range 2 * maxPipelined / 1000 {
			if _, err := io.WriteString(c, strings.Repeat("x", 1000)); err != nil {
				break // the connection is closed already
			}
		}
		f.eventually("the watcher is gone", func() bool { return f.watchers() == 0 })
		require.True(t, c.closed())
	})
}

// A shutdown ends watches with a complete response, empty if nothing happened, and lets a request
// finish.
func TestShutdownEndsWatches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		var heads []*http.Response
		var conns []*conn
		for _, query := range []string{"wait=true", "wait=true&stream=true"} {
			for range 5 {
				c := f.dial()
				c.send(request("GET", "/v2/keys/k?"+query, ""))
				heads = append(heads, c.readHeader("GET"))
				conns = append(conns, c)
			}
		}
		silent := f.dial()
		idle := f.dial()
		idleAfterPoll := f.dial()
		idle.roundTrip("GET", "/v2/keys/", "")
		idleAfterPoll.send(request("GET", "/v2/keys/other?wait=true", ""))
		resp := idleAfterPoll.readHeader("GET")
		f.put("/other", "x")
		_, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		began := time.Now()
		require.NoError(t, f.server.Shutdown(context.Background()), "nothing had to be cut off")
		require.Less(t, time.Since(began), ShutdownTimeout)
		for i, resp := range heads {
			body, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			require.Empty(t, body)
			require.True(t, conns[i].closed())
		}
		for _, c := range []*conn{silent, idle, idleAfterPoll} {
			require.True(t, c.closed())
		}
		require.Equal(t, 0, f.watchers())
		_, err = f.network.Host("client").Dial(context.Background(), clientAddr)
		require.Error(t, err, "the listener is closed")
	})
}

// When the replica is closed, watches end as in a shutdown.
func TestWatchesEndWhenReplicaStops(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		c.send(request("GET", "/v2/keys/k?wait=true&stream=true", ""))
		resp := c.readHeader("GET")
		require.NoError(t, f.node.Close())
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Empty(t, body)
		resp, text := c.roundTrip("GET", "/v2/keys/k", "")
		require.Equal(t, 500, resp.StatusCode)
		require.Equal(t,
			`{"errorCode":300,"message":"Raft Internal Error","cause":"member is stopping: the request was not processed","index":0}`+"\n", text)
		resp, text = c.roundTrip("PUT", "/v2/keys/k", "value=x")
		require.Equal(t, 500, resp.StatusCode)
		require.Contains(t, text, `"errorCode":300`)
	})
}

// If fasthttp closes a connection before it runs the hijack handler, no watcher is left.
func TestCanceledHijackLeavesNoWatcher(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		watcher, err := f.member.Watch(node.Caller{}, node.WatchQuery{Query: node.Query{Path: "/k"}})
		require.NoError(t, err)
		f.server.beginHijack()
		cancel := func() {
			watcher.Close()
			f.server.endHijack()
		}
		near := f.dial()
		far := f.dial()
		c := &fasthttpConn{serverConn: f.server.newConn(near, fair.Client{}, &f.server.clientPort)}
		c.cancelHijack.Store(&cancel)
		require.Equal(t, 1, f.watchers())
		require.NoError(t, c.Close())
		require.Equal(t, 0, f.watchers())
		require.Equal(t, 0, f.server.hijacked)
		require.NoError(t, far.Close())
	})
}

func TestWatchFromCompactedIndexFails(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.putMany("/k", "v", kernel.DefaultHistoryEvents+10)
		resp, body := f.dial().roundTrip("GET", "/v2/keys/k?wait=true&waitIndex=5", "")
		require.Equal(t, 400, resp.StatusCode)
		require.Equal(t, "1013", resp.Header.Get("X-Etcd-Index"))
		require.Equal(t, `{"errorCode":401,"message":"The event in requested index is outdated and cleared",`+
			`"cause":"the requested history has been cleared [14/5]","index":1013}`+"\n", body)
	})
}

// An event is encoded once, and each kind of response sends a part of that encoding.
func TestWatchResponsesShareOneEventEncoding(t *testing.T) {
	for _, value := range []string{"", strings.Repeat("v", 70_000)} {
		want := "7 " + value + "\n"
		e := textChunk(want)
		require.Equal(t, want, string(e.payload()))
		require.Equal(t, fmt.Sprintf("%x\r\n%s\r\n", len(want), want), string(e.framed()))
		require.Equal(t, string(e.framed())+lastChunk, string(e.withEnd()))
	}
}
