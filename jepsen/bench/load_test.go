package bench

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// measureOne applies a load to one store and returns its slices and their sum.
func measureOne(t *testing.T, l Load, g *generator) (slices []slice, sum tally, err error) {
	results, err := measure(t.Context(), l, g)
	require.Len(t, results, 1, "%v", err)
	for _, s := range results[ours] {
		sum.add(s.tally)
	}
	return results[ours], sum, err
}

// The counts agree with the store's index, which counts changes.
func TestReportedWriteCountsMatchStoreIndex(t *testing.T) {
	target, index := startMember(t)
	for _, w := range Workloads {
		t.Run(string(w), func(t *testing.T) {
			l := smallLoad(w)
			g := newGenerator(target)
			before := index()
			slices, sum, err := measureOne(t, l, g)
			require.NoError(t, err)
			require.Len(t, slices, l.Slices)
			assert.Positive(t, sum.count)
			assert.Positive(t, slices[0].p50)
			assert.LessOrEqual(t, slices[0].p999, slices[0].slowest)
			changes := int64(index() - before)
			if w.needsKeys() {
				changes -= int64(l.Keys)
			}
			switch w {
			case Put, TTL, Update:
				assert.Equal(t, sum.requests, changes)
				assert.Equal(t, sum.requests, sum.count)
			case CAS:
				assert.Equal(t, sum.count, changes)
				assert.Less(t, sum.count, sum.requests, "with four clients and two keys, some swaps fail")
			case Watch, WatchStream:
				assert.Equal(t, sum.requests+1, changes, "the first write creates the key")
				assert.Equal(t, sum.requests*int64(l.Watchers), sum.count)
			case Mixed:
				assert.Positive(t, changes)
				assert.Less(t, changes, sum.requests)
			default:
				assert.Zero(t, changes)
			}
			require.NoError(t, g.removeKeys())
			assert.ErrorIs(t,
				target.call(t.Context(), 0, time.Minute, func(s session) error { return s.list([]byte(g.dir)) }),
				errNotFound)
		})
	}
}

func TestFillCreatesOnlyMissingKeys(t *testing.T) {
	target, index := startMember(t)
	g := newGenerator(target)
	l := smallLoad(Get)
	for _, step := range []struct{ keys, changes int }{{150, 150}, {150, 0}, {400, 250}, {100, 0}, {400, 0}} {
		before := index()
		l.Keys = step.keys
		require.NoError(t, g.fill(t.Context(), l))
		assert.EqualValues(t, step.changes, index()-before, "%d keys", step.keys)
	}
}

func TestMeasureComparesTwoStores(t *testing.T) {
	first, index := startMember(t)
	second, _ := startMember(t)
	first.PIDs = []int{os.Getpid()}
	second.Name = "b"
	get := smallLoad(Get)
	before := index()
	get.Warmup = 10 * time.Millisecond
	report, err := Measure(t.Context(), []Load{get, smallLoad(List)}, 1e6, first, second)
	require.NoError(t, err)
	assert.EqualValues(t, get.Keys+1, index()-before, "the keys are created once and removed")
	require.Len(t, report.Rows, 14)
	rate, perCPU := report.Rows[0], report.Rows[1]
	assert.Equal(t, "get/4-clients vs. b", rate.Benchmark+" vs. "+rate.Against)
	assert.Len(t, rate.Samples[theirs], get.Slices)
	assert.ErrorIs(t, rate.Err(), ErrThreshold)
	assert.NotEmpty(t, perCPU.Samples[ours])
	assert.Nil(t, perCPU.Ratio(), "the second store's processes are unknown")
}

// An interrupted measurement returns its results and removes the keys.
func TestInterruptedMeasurementRemovesKeys(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	removed := make(chan bool, 1)
	target := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodPut:
			cancel()
		case http.MethodDelete:
			removed <- true
		}
	})
	l := smallLoad(TTL)
	l.Slice = time.Hour
	report, err := Measure(ctx, []Load{l, l}, 0, target)
	assert.ErrorIs(t, err, context.Canceled)
	require.Len(t, report.Rows, 5)
	assert.Len(t, report.Rows[0].Samples[ours], 1)
	assert.Len(t, removed, 1)
}

func TestMeasureReportsUnusableStore(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, listener.Close())
	unavailable, _ := serveText(t, "HTTP/1.1 503 No\r\nContent-Length: 10\r\n\r\nno\x1bleader\n")
	foreign, _ := serveText(t, "SSH-2.0-OpenSSH_9\r\n\r\n")
	exited, _ := serveText(t, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	exited.PIDs = []int{1 << 30}
	for cause, target := range map[string]Target{
		"connection refused": targetAt(listener.Addr().String()), "a: status 503: no leader": unavailable,
		"error when reading response headers": foreign, "process 1073741824": exited,
	} {
		_, err := Measure(t.Context(), []Load{smallLoad(Get)}, 0, target)
		assert.ErrorContains(t, err, cause)
	}
}

// Failed requests are counted, and the client backs off after each.
func TestFailedRequestsAreCounted(t *testing.T) {
	l := smallLoad(TTL)
	l.Clients = 1
	l.Slices = 1
	slices, sum, err := measureOne(t, l, newGenerator(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			http.Error(w, "busy", http.StatusInternalServerError)
		}
	})))
	assert.ErrorContains(t, err, "requests failed, for example: status 500: busy")
	assert.Zero(t, sum.count)
	assert.Positive(t, sum.failures)
	assert.LessOrEqual(t, sum.failures, int64(slices[0].elapsed/errorBackoff))
	assert.Zero(t, slices[0].slowest)
}

// Disconnected watchers count as a failure. They reconnect, and the measurement continues.
func TestDisconnectedWatchersReconnect(t *testing.T) {
	l := smallLoad(Watch)
	l.Slices = 3
	// 1 creates the key, 2 is the first round.
	_, sum, err := measureOne(t, l, newGenerator(serve(t, newFlaky(3).ServeHTTP)))
	assert.ErrorContains(t, err, "the server closed the connection")
	assert.EqualValues(t, 1, sum.failures)
	assert.Greater(t, sum.requests, int64(1))
	assert.GreaterOrEqual(t, sum.count, sum.requests*int64(l.Watchers))
}

func TestWatcherTimeoutsAreReported(t *testing.T) {
	l := smallLoad(Watch)
	// It also limits the requests that must succeed.
	l.Slices = 1
	l.Timeout = 2 * time.Second
	_, sum, err := measureOne(t, l, newGenerator(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("wait") {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	})))
	assert.ErrorContains(t, err, "5 of 5 watchers timed out after 2s")
	assert.Zero(t, sum.count)
}

// At a fixed rate, each request is sent once, and latency includes the time that it was overdue.
func TestFixedRateLatencyIncludesOverdueTime(t *testing.T) {
	target, index := startMember(t)
	l := smallLoad(TTL)
	before := index()
	l.Rate = 1000
	l.Slice = 100 * time.Millisecond
	_, sum, err := measureOne(t, l, newGenerator(target))
	require.NoError(t, err)
	assert.EqualValues(t, 200, sum.requests)
	assert.EqualValues(t, 200, index()-before)

	const delay = 20 * time.Millisecond
	slow := newGenerator(serve(t, func(http.ResponseWriter, *http.Request) { time.Sleep(delay) }))
	l.Clients = 1
	l.Slices = 1
	l.Rate = 200
	slices, sum, err := measureOne(t, l, slow)
	require.NoError(t, err)
	assert.EqualValues(t, 20, sum.requests)
	assert.GreaterOrEqual(t, slices[0].slowest, 19*milliseconds(delay)-95, "the last request was due after 95 ms")

	// There is time for half of the requests.
	l.Timeout = 100 * delay
	l.Rate = 2000
	_, sum, err = measureOne(t, l, slow)
	assert.ErrorContains(t, err, "cannot sustain 2000 requests per second")
	assert.Less(t, sum.requests, int64(200))
}

func TestLoadUsesTLSAndCredentials(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "Basic YTpiPQ==", r.Header.Get("Authorization"))
	}))
	defer server.Close()
	target, err := ParseTarget("https://a:b=@"+server.Listener.Addr().String(), func() (*tls.Config, error) {
		return &tls.Config{InsecureSkipVerify: true}, nil
	})
	require.NoError(t, err)
	assert.NoError(t, target.tryWrite(t.Context(), 0))
}
