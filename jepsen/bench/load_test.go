//go:build gate

package bench

import (
	"context"
	"net"
	"net/http"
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
	for _, w := range []Workload{Put, Get, QuorumGet, Watch, WatchStream} {
		t.Run(string(w), func(t *testing.T) {
			l := smallLoad(w)
			g := newGenerator(target)
			before := index()
			slices, sum, err := measureOne(t, l, g)
			require.NoError(t, err)
			require.Len(t, slices, l.Slices)
			assert.Positive(t, sum.count)
			assert.Positive(t, slices[0].p99)
			changes := int64(index() - before)
			if w.needsKeys() {
				changes -= int64(l.Keys)
			}
			switch w {
			case Put:
				assert.Equal(t, sum.requests, changes)
				assert.Equal(t, sum.requests, sum.count)
			case Watch, WatchStream:
				assert.Equal(t, sum.requests+1, changes, "the first write creates the key")
				assert.Equal(t, sum.requests*int64(l.Watchers), sum.count)
			default:
				assert.Zero(t, changes)
			}
		})
	}
}

func TestInterruptedMeasurementReturnsItsResults(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	target := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			cancel()
		}
	})
	l := smallLoad(Get)
	l.Slice = time.Hour
	results, err := measure(ctx, l, newGenerator(target))
	assert.ErrorIs(t, err, context.Canceled)
	assert.Len(t, results[ours], 1)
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
		"connection refused": targetAt(listener.Addr().String()), "status 503: no leader": unavailable,
		"error when reading response headers": foreign, "process 1073741824": exited,
	} {
		_, err := measure(t.Context(), smallLoad(Get), newGenerator(target))
		assert.ErrorContains(t, err, cause)
	}
}

// Failed requests are counted, and the client backs off after each.
func TestFailedRequestsAreCounted(t *testing.T) {
	l := smallLoad(Get)
	l.Clients = 1
	l.Slices = 1
	slices, sum, err := measureOne(t, l, newGenerator(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			http.Error(w, "busy", http.StatusInternalServerError)
		}
	})))
	assert.ErrorContains(t, err, "requests failed, for example: status 500: busy")
	assert.Zero(t, sum.count)
	assert.Positive(t, sum.failures)
	assert.LessOrEqual(t, sum.failures, int64(slices[0].elapsed/errorBackoff))
	assert.Zero(t, slices[0].p99)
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

func TestRateLimitsRequests(t *testing.T) {
	l := smallLoad(Get)
	l.Rate = 200
	l.Slice = 50 * time.Millisecond
	_, sum, err := measureOne(t, l, newGenerator(serve(t, func(http.ResponseWriter, *http.Request) {})))
	require.NoError(t, err)
	assert.EqualValues(t, 10*l.Slices, sum.requests)
}
