package httpd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// requireNoLeaks waits until the server has no connections and no watches.
func (f *fixture) requireNoLeaks() {
	f.eventually("all is given up", func() bool {
		f.server.mu.Lock()
		defer f.server.mu.Unlock()
		return f.server.clientPort.conns.Total() == 0 && f.server.hijacked == 0
	})
	require.Zero(f.t, f.watchers())
	stats := f.server.Stats()
	require.Zero(f.t, stats.LongPolls+stats.Streams)
}

// putMany sets a key n times. The writes are concurrent, so that they share fsyncs.
func (f *fixture) putMany(key, value string, n int) {
	var writers sync.WaitGroup
	for range n {
		writers.Go(func() { f.put(key, value) })
	}
	writers.Wait()
}

// watchFrom returns a request for the events of a key from an index on.
func watchFrom(key string, index tree.Index, headers ...string) string {
	return request("GET", fmt.Sprintf("/v2/keys%s?wait=true&waitIndex=%d", key, index), "", headers...)
}

// The next requests may arrive at any moment around an event: before it, while it is written, and
// after it. Each is served, in order, whether it is a watch or not.
func TestRequestsRacingWithWatchEventAreServedInOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		const clients, rounds = 8, 100
		var group sync.WaitGroup
		for n := range clients {
			key := fmt.Sprintf("/k%d", n)
			c := f.dial()
			index := f.put(key, "before")
			puts := make(chan int, rounds)
			group.Go(func() {
				for i := range puts {
					f.put(key, strconv.Itoa(i))
				}
			})
			group.Go(func() {
				defer close(puts)
				c.send(watchFrom(key, index+1))
				for i := range rounds {
					resp := c.readHeader("GET")
					puts <- i
					c.send(request("GET", "/v2/keys"+key, ""))
					body, err := io.ReadAll(resp.Body)
					assert.NoError(t, err)
					e := parseEvent(t, string(body))
					assert.Equal(t, strconv.Itoa(i), e.Node.Value)
					_, text := c.readResponse("GET")
					assert.Contains(t, text, fmt.Sprintf(`"value":"%d"`, i))
					c.send(watchFrom(key, tree.Index(e.Node.ModifiedIndex+1)))
				}
				assert.NoError(t, c.Close())
			})
		}
		group.Wait()
		f.requireNoLeaks()
	})
}

// Clients that hang up while events are sent leave nothing behind.
func TestDisconnectDuringDeliveryLeaksNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		stop := make(chan struct{})
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
					f.put("/k", fmt.Sprint(i))
				}
			}
		})
		for _, query := range []string{"wait=true", "wait=true&stream=true", "wait=true&stream=true&waitIndex=4"} {
			var clients sync.WaitGroup
			for range 8 {
				clients.Go(func() {
					for range 50 {
						c := f.dial()
						c.send(request("GET", "/v2/keys/k?"+query, ""))
						c.readHeader("GET")
						assert.NoError(t, c.Close())
					}
				})
			}
			clients.Wait()
		}
		close(stop)
		writer.Wait()
		f.requireNoLeaks()
	})
}

// A client that begins to read late gets every event complete and once, although not all of them
// fit into the buffers in between.
func TestSlowStreamGetsAllEvents(t *testing.T) {
	for name, over := range map[string]networks{"plain": plain, "TLS": withTLS} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { slowStreamGetsAllEvents(t, newFixtureOver(t, Limits{}, over)) })
		})
	}
}

func slowStreamGetsAllEvents(t *testing.T, f *fixture) {
	c := f.dial()
	c.send(request("GET", "/v2/keys/k?wait=true&stream=true", ""))
	lines := bufio.NewReader(c.readHeader("GET").Body)
	const events = 100
	padding := strings.Repeat("x", 5000)
	for i := range events {
		f.put("/k", fmt.Sprint(i, padding))
	}
	for i := range events {
		line, err := lines.ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(i, padding), parseEvent(t, line).Node.Value)
	}
	require.Equal(t, 1, f.watchers())
}

// A client that does not read delays no other client. The memory for its events is limited, for
// each version of HTTP and any length of events.
func TestSlowStreamsDoNotDelayOthers(t *testing.T) {
	for _, row := range []struct {
		version       string
		bytes, events int
		tls           bool
	}{
		{version: "1.1", bytes: 1000, events: 3 * kernel.DefaultHistoryEvents / 2},
		{version: "1.0", bytes: 1000, events: 3 * kernel.DefaultHistoryEvents / 2},
		{version: "1.1", bytes: 300_000, events: 5},
		{version: "1.0", bytes: 300_000, events: 5},
		{version: "1.1", bytes: 1000, events: 3 * kernel.DefaultHistoryEvents / 2, tls: true},
		{version: "1.1", bytes: 300_000, events: 5, tls: true},
	} {
		t.Run(fmt.Sprint(row.version, " ", row.bytes, " ", row.tls), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				over := plain
				if row.tls {
					over = withTLS
				}
				f := newFixtureOver(t, Limits{WriteTimeout: time.Hour}, over)
				stream := func(version string) (*conn, *http.Response) {
					c := f.dial()
					c.send("GET /v2/keys/k?wait=true&stream=true HTTP/" + version + "\r\nHost: x\r\n\r\n")
					return c, c.readHeader("GET")
				}
				var slow []*conn
				for range 20 {
					c, _ := stream(row.version)
					slow = append(slow, c)
				}
				_, resp := stream("1.1")
				lines := bufio.NewReader(resp.Body)
				value := strings.Repeat("x", row.bytes)
				batch := row.events / 5
				for i := range row.events {
					if i%batch == 0 {
						f.putMany("/k", value, batch)
					}
					line, err := lines.ReadString('\n')
					require.NoError(t, err)
					require.Equal(t, value, parseEvent(t, line).Node.Value)
				}
				if row.events > kernel.DefaultHistoryEvents {
					require.EqualValues(t, len(slow), f.member.Metrics().WatchersLagged, "only the slow ones fell behind the history")
				}
				for _, c := range slow {
					require.NoError(t, c.Close())
				}
				f.eventually("the connections of the slow are gone", func() bool { return f.server.Stats().Client.Conns == 1 })
			})
		})
	}
}

// If a shutdown comes while events are sent, each body ends after a complete event.
func TestShutdownEndsStreamsAfterCompleteEvent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		var clients, writer sync.WaitGroup
		for i := range 50 {
			c := f.dial()
			query := []string{"wait=true", "wait=true&stream=true"}[i%2]
			c.send(request("GET", "/v2/keys/k?"+query, ""))
			resp := c.readHeader("GET")
			clients.Go(func() {
				body, err := io.ReadAll(resp.Body)
				assert.NoError(t, err)
				for _, line := range strings.SplitAfter(strings.TrimSuffix(string(body), "\n"), "\n") {
					if line != "" {
						parseEvent(t, line)
					}
				}
				assert.True(t, c.closed())
			})
		}
		began := make(chan struct{})
		writer.Go(func() {
			for i := range 40 { // an endless loop would keep virtual time from advancing
				f.put("/k", fmt.Sprint(i))
				if i == 20 {
					close(began)
				}
			}
		})
		<-began
		require.NoError(t, f.server.Shutdown(context.Background()), "nothing had to be cut off")
		clients.Wait()
		writer.Wait()
		f.requireNoLeaks()
	})
}

// A request that follows a watch gets the same response as on a new connection.
func TestWatchDoesNotAffectLaterRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.putMany("/old", "v", kernel.DefaultHistoryEvents+10)
		long := "X-Long: " + strings.Repeat("l", 3000)
		for _, row := range []struct {
			name, method, text string
			again              bool // the connection serves further requests
		}{
			{name: "a read", method: "GET", text: request("GET", "/v2/keys/old", ""), again: true},
			{name: "a read with wait and quorum", method: "GET", text: request("GET", "/v2/keys/old?wait=true&quorum=true", ""), again: true},
			{name: "a write", method: "PUT", text: request("PUT", "/v2/keys/new", "value=x"), again: true},
			{name: "a watch of the past", method: "GET", text: watchFrom("/old", 1000), again: true},
			{
				name:   "a watch of the past with escapes",
				method: "GET",
				text:   request("GET", "/v2/keys/%6fld?wait=%74rue&waitIndex=1000", ""),
				again:  true,
			},
			{name: "a watch with a long head", method: "GET", text: watchFrom("/old", 1000, long), again: true},
			{name: "a watch, the last", method: "GET", text: watchFrom("/old", 1000, "Connection: close")},
			{name: "a watch over HTTP/1.0", method: "GET", text: strings.Replace(watchFrom("/old", 1000), "HTTP/1.1", "HTTP/1.0", 1)},
			{
				name:   "a watch with a body",
				method: "GET",
				text:   strings.Replace(watchFrom("/old", 1000, "Content-Length: 3"), "\r\n\r\n", "\r\n\r\nabc", 1),
				again:  true,
			},
			{name: "a watch that expects", method: "GET", text: watchFrom("/old", 1000, "Expect: nothing")},
			{name: "a watch of what is outdated", method: "GET", text: watchFrom("/old", 5), again: true},
			{name: "a faulty watch", method: "GET", text: request("GET", "/v2/keys/old?wait=maybe", ""), again: true},
			{name: "a watch with a faulty index", method: "GET", text: request("GET", "/v2/keys/old?wait=true&waitIndex=x", ""), again: true},
			{name: "a watch of a path that is not clean", method: "GET", text: request("GET", "/v2/keys//old?wait=true", ""), again: true},
			{name: "another path", method: "GET", text: request("GET", "/v2/keysold?wait=true", ""), again: true},
			{name: "no request", method: "GET", text: "GET /v2/keys/old?wait=true\r\n\r\n"},
		} {
			t.Log(row.name)
			fresh := f.dial()
			fresh.send(row.text)
			want, wantBody := fresh.readResponse(row.method)
			if row.method == "PUT" {
				fresh.send(row.text) // the second response differs
				want, wantBody = fresh.readResponse(row.method)
			}
			for _, split := range []int{0, 1, 20, len(row.text) - 1} {
				c := f.dial()
				c.send(request("GET", "/v2/keys/w?wait=true", ""))
				resp := c.readHeader("GET")
				f.put("/w", "x")
				_, err := io.ReadAll(resp.Body)
				require.NoError(t, err)
				c.send(row.text[:split])
				c.send(row.text[split:])
				got, body := c.readResponse(row.method)
				require.Equal(t, want.StatusCode, got.StatusCode)
				require.Equal(t, want.Proto, got.Proto)
				require.Equal(t, want.TransferEncoding, got.TransferEncoding)
				require.Equal(t, steady(want.Header), steady(got.Header))
				if row.method != "PUT" && !strings.Contains(wantBody, `"errorCode"`) {
					require.Equal(t, wantBody, body)
				}
				if row.again {
					_, text := c.roundTrip("GET", "/v2/keys/w", "")
					require.Contains(t, text, `"action":"get"`)
				} else {
					require.True(t, c.closed())
				}
			}
		}
	})
}

// steady returns headers without the values that change over time.
func steady(h http.Header) http.Header {
	h = h.Clone()
	for _, name := range []string{"X-Etcd-Index", "X-Raft-Index", "Date"} {
		if h.Get(name) != "" {
			h.Set(name, "a value")
		}
	}
	return h
}

// Each watch counts as a request, also those that follow another one.
func TestConsecutiveWatchesAreCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		index := f.put("/k", "v")
		c := f.dial()
		for range 10 {
			c.send(watchFrom("/k", index))
			c.readResponse("GET")
		}
		require.EqualValues(t, 10, f.server.Stats().Client.Requests[0][1])
	})
}

// During a watch the idle timeout does not apply. It begins with the end of the watch.
func TestIdleTimeoutStartsWhenWatchEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const idle = 2 * time.Second
		f := newFixture(t, Limits{IdleTimeout: idle, HeadTimeout: idle / 2, WriteTimeout: idle / 2})
		c := f.dial()
		c.send(request("GET", "/v2/keys/k?wait=true", ""))
		time.Sleep(2 * idle)
		f.put("/k", "v")
		_, body := c.readResponse("GET")
		require.Equal(t, "v", parseEvent(t, body).Node.Value)
		ended := time.Now()
		require.True(t, c.closed())
		require.Equal(t, idle, time.Since(ended))
	})
}

// After a panic in a feed, only its connection is closed.
func TestPanicDuringDeliveryClosesOneConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		polled := false
		feed := busyFeed(func() ([]Chunk, bool) {
			if polled {
				panic("injected")
			}
			polled = true
			return nil, false
		})
		f := newFixture(t, Limits{}, feed.mount)
		other := f.dial()
		other.send(request("GET", "/v2/keys/k?wait=true", ""))
		resp := other.readHeader("GET")

		c := f.dial()
		c.send(request("GET", "/feed", ""))
		_, err := io.ReadAll(c.readHeader("GET").Body)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.Contains(t, <-f.logged, "panic while serving a request")
		require.Zero(t, f.server.Stats().Streams)

		f.put("/k", "v")
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, "v", parseEvent(t, string(body)).Node.Value)
	})
}
