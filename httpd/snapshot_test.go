package httpd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node"
	"holdfast/node/backup/archive"

	"github.com/stretchr/testify/require"
)

// fillLarge writes so much data that no buffer between server and client can contain a whole
// archive.
func (f *fixture) fillLarge() {
	random := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, tree.MaxValueBytes)
	for i := range value {
		value[i] = byte(random.Uint32())
	}
	for i := range 8 {
		f.put(fmt.Sprintf("/large/%d", i), string(value))
	}
}

// restore loads an archive into a state.
func restore(t testing.TB, r io.Reader) (archive.Meta, *kernel.State) {
	var state *kernel.State
	about, err := archive.Read(r, func(_ archive.Meta, in io.Reader) (err error) {
		state, err = kernel.LoadSnapshot(in)
		return err
	})
	require.NoError(t, err)
	return about, state
}

// A snapshot includes every write that was acknowledged before it was requested. Its headers describe
// its state. The connection can be used for the next request.
func TestSnapshotIncludesAcknowledgedWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.fillLarge()
		c := f.dial()
		for _, query := range []string{"", "?consistent", "?stale", "?stale=false", "?dc=dc1"} {
			index := f.put("/k", query)
			resp, body := c.roundTrip("GET", "/v1/snapshot"+query, "")
			require.Equal(t, http.StatusOK, resp.StatusCode)
			require.Equal(t, "application/x-gzip", resp.Header.Get("Content-Type"))
			require.Equal(t, "true", resp.Header.Get("X-Consul-KnownLeader"))
			require.Equal(t, "0", resp.Header.Get("X-Consul-LastContact"))
			require.Equal(t, []string{"10", "0", "0"}, []string{
				resp.Header.Get("X-Holdfast-Nodes"), resp.Header.Get("X-Holdfast-Secrets"),
				resp.Header.Get("X-Holdfast-Access"),
			}, "/k, /large and what is in it")
			about, state := restore(t, bytes.NewReader([]byte(body)))
			require.Equal(t, strconv.FormatUint(uint64(about.Index), 10), resp.Header.Get("X-Consul-Index"))
			require.Equal(t, about.Index, state.AppliedIndex())
			require.Equal(t, index, about.StoreIndex)
			require.Equal(t, "1bc669b7828a210d", about.ClusterID)
			require.Equal(t, f.member.Status().Term, about.Term)
			require.WithinDuration(t, time.Now(), about.Time, time.Minute)
			node, refused := state.View().Get("/k")
			require.Nil(t, refused)
			require.Equal(t, query, node.Value)
			require.Len(t, state.Members(), 1)
		}
		require.Equal(t, uint64(0), f.server.Stats().Snapshots.Now)
	})
}

// Refusals say what to do instead.
func TestInvalidSnapshotRequestErrorsSuggestFix(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		for _, c := range []struct {
			method, target string
			status         int
			want           string
		}{
			{method: "PUT", target: "/v1/snapshot?stale", status: 400, want: "stale not allowed for restore\n"},
			{method: "POST", target: "/v1/snapshot", status: 405, want: "Method Not Allowed\n"},
			{method: "HEAD", target: "/v1/snapshot", status: 405, want: ""},
			{
				method: "GET",
				target: "/v1/snapshot?stale&consistent",
				status: 400,
				want:   "Cannot specify ?stale with ?consistent, conflicting semantics.\n",
			},
			{method: "GET", target: "/v1/snapshot?dc=east", status: 500, want: "No path to datacenter\n"},
			{method: "PUT", target: "/v1/snapshot?dc=east", status: 500, want: "No path to datacenter\n"},
			{method: "GET", target: "/v1/snapshots", status: 404, want: "404 page not found\n"},
			{method: "GET", target: "/v1", status: 404, want: "404 page not found\n"},
		} {
			resp, body := f.dial().roundTrip(c.method, c.target, "")
			require.Equal(t, c.status, resp.StatusCode, "%s %s", c.method, c.target)
			require.Equal(t, c.want, body)
			if c.status == 405 {
				require.Equal(t, "GET,PUT", resp.Header.Get("Allow"))
			}
		}
		c := f.dial()
		c.send("GET /v1/snapshot HTTP/1.0\r\n\r\n")
		resp, body := c.readResponse("GET")
		require.Equal(t, http.StatusHTTPVersionNotSupported, resp.StatusCode)
		require.Contains(t, body, "use HTTP/1.1")
		require.Zero(t, f.server.Stats().Snapshots.Now+f.server.Stats().Snapshots.Rejected)

		require.NoError(t, f.node.Close())
		for query, advice := range map[string]string{"": "or add ?stale", "?stale": "or use another member"} {
			resp, body := f.dial().roundTrip("GET", "/v1/snapshot"+query, "")
			require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
			require.Contains(t, body, "503 member is stopping: the request was not processed; try again, "+advice)
		}
		require.Zero(t, f.server.Stats().Snapshots.Now, "a refusal gives its place back")
	})
}

// The number of snapshots sent at a time is limited. Further requests are refused and counted.
// Writes continue meanwhile, and a client that hangs up frees its slot.
func TestConcurrentSnapshotDownloadsAreLimited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.fillLarge()
		var stuck []*conn
		var last *http.Response
		for range node.MaxSnapshots {
			c := f.dial()
			c.send(request("GET", "/v1/snapshot", ""))
			last = c.readHeader("GET")
			require.Equal(t, http.StatusOK, last.StatusCode)
			stuck = append(stuck, c)
		}
		resp, body := f.dial().roundTrip("GET", "/v1/snapshot", "")
		require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
		require.Equal(t, "503 2 snapshot downloads are already in progress; try again later, or use another member\n", body)
		stats := f.server.Stats().Snapshots
		require.Equal(t, [3]uint64{node.MaxSnapshots, node.MaxSnapshots, 1}, [3]uint64{stats.Now, stats.Limit, stats.Rejected})
		index := f.put("/beside", "v")

		require.NoError(t, stuck[0].Close())
		f.eventually("a place", func() bool { return f.server.Stats().Snapshots.Now == node.MaxSnapshots-1 })
		_, body = f.dial().roundTrip("GET", "/v1/snapshot", "")
		about, _ := restore(t, bytes.NewReader([]byte(body)))
		require.Equal(t, index, about.StoreIndex)

		// The snapshot that was blocked does not include that write.
		about, state := restore(t, last.Body)
		require.Equal(t, index-1, about.StoreIndex)
		_, refused := state.View().Get("/beside")
		require.NotNil(t, refused)
	})
}

// A snapshot that ends early, because the member stops or the client does not read, does not look
// complete.
func TestClientCanDetectTruncatedSnapshot(t *testing.T) {
	for name, cut := range map[string]func(f *fixture){
		"server stops": func(f *fixture) { _ = f.server.Shutdown(context.Background()) },
		"member stops": func(f *fixture) { require.NoError(f.t, f.node.Close()) },
		"too slow":     func(f *fixture) {},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				limits := Limits{WriteTimeout: time.Second} // the head must arrive within it
				if name != "too slow" {
					limits = Limits{}
				}
				f := newFixture(t, limits)
				f.fillLarge()
				c := f.dial()
				c.send(request("GET", "/v1/snapshot", ""))
				resp := c.readHeader("GET")
				require.Equal(t, http.StatusOK, resp.StatusCode)
				cut(f)
				if name == "too slow" {
					f.eventually("given up", func() bool { return f.server.Stats().Snapshots.Now == 0 })
				}
				whole, err := io.ReadAll(resp.Body)
				require.ErrorIs(t, err, io.ErrUnexpectedEOF, "chunks without an end")
				_, _, err = archive.Verify(bytes.NewReader(whole))
				require.ErrorIs(t, err, archive.ErrDamaged)
				f.eventually("place given back", func() bool { return f.server.Stats().Snapshots.Now == 0 })
			})
		})
	}
}

// Snapshots taken during writes are consistent: each includes the last write only together with all
// earlier ones.
func TestSnapshotsDuringWritesAreConsistent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 200 {
				f.put("/first", fmt.Sprint(i))
				f.put("/second", fmt.Sprint(i))
			}
		}()
		c := f.dial()
		for writing := true; writing; {
			select {
			case <-done:
				writing = false
			default:
			}
			_, body := c.roundTrip("GET", "/v1/snapshot", "")
			about, state := restore(t, bytes.NewReader([]byte(body)))
			require.Equal(t, about.StoreIndex, state.Index())
			first, refused := state.View().Get("/first")
			if refused != nil {
				continue
			}
			before, err := strconv.Atoi(first.Value)
			require.NoError(t, err)
			after := -1
			if second, refused := state.View().Get("/second"); refused == nil {
				after, err = strconv.Atoi(second.Value)
				require.NoError(t, err)
			}
			require.Contains(t, []int{before, before - 1}, after)
		}
	})
}
