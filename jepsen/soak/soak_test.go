//go:build linux && gate

package soak

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holdfast/jepsen/process"
)

func TestMain(m *testing.M) {
	// The thread that starts daemons exists as long as the process.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}

// testWriter writes progress to the log of the test.
type testWriter struct{ t *testing.T }

func (w testWriter) Write(b []byte) (int, error) {
	w.t.Log(strings.TrimSuffix(string(b), "\n"))
	return len(b), nil
}

// A small run with real daemons loses nothing while members are stopped, and samples and draws all
// of them. Values that need more than some seconds to settle are not checked here. With clients
// that never disconnect growth is detected. For the full run see holdfast-jepsen soak.
func TestSmallSoak(t *testing.T) {
	program := process.TestProgram(t)
	run := func(t *testing.T, beside func(context.Context, *process.Cluster)) *Report {
		cfg := Config{
			Program: program, Dir: t.TempDir(), For: 8 * time.Second, Load: 0.5, Seed: 1, Progress: testWriter{t},
			rate: 200, beside: beside,
		}
		for ; ; cfg.For, cfg.Dir = 2*cfg.For, t.TempDir() { // a busy machine takes longer for the samples that a verdict needs
			r, err := Run(t.Context(), cfg)
			require.NoError(t, err)
			var shown bytes.Buffer
			r.Show(&shown)
			t.Log(shown.String())
			assert.Empty(t, r.Wrong)
			if !slices.ContainsFunc(r.Verdicts, func(v Verdict) bool { return v.Member == "n1" && strings.Contains(v.Wrong, "too few") }) {
				return r
			}
			require.Less(t, cfg.For, time.Minute, "too few samples of n1")
		}
	}
	grows := func(r *Report) (which []string) {
		for _, v := range r.Verdicts {
			if n := v.Quantity.Name; v.Wrong != "" && v.Member == "n1" && (n == "goroutines" || n == "descriptors") {
				which = append(which, n)
			}
		}
		return which
	}
	t.Run("holdfast", func(t *testing.T) {
		r := run(t, nil)
		assert.Empty(t, grows(r))
		assert.NotEmpty(t, r.Upheavals)
		assert.Positive(t, r.Acknowledged)
		assert.Positive(t, r.Watches)
		assert.Len(t, r.Verdicts, 3*len(Quantities()))
		var picture bytes.Buffer
		require.NoError(t, r.WritePicture(&picture))
		assert.Equal(t, 3*len(Quantities()), strings.Count(picture.String(), `<path class="line c`), "a line for each series")
		for decoder := xml.NewDecoder(&picture); ; {
			if _, err := decoder.Token(); errors.Is(err, io.EOF) {
				break
			} else {
				require.NoError(t, err)
			}
		}
	})
	t.Run("planted", func(t *testing.T) {
		r := run(t, leakConnections)
		assert.Equal(t, []string{"goroutines", "descriptors"}, grows(r))
		assert.ErrorIs(t, r.Err(), ErrNotFlat)
	})
}

// leakConnections opens connections and keeps them.
func leakConnections(ctx context.Context, c *process.Cluster) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	addr := strings.TrimPrefix(c.Members[0].ClientURL, "http://")
	for ctx.Err() == nil {
		if conn, err := net.Dial("tcp", addr); err == nil {
			defer conn.Close() //nolint:gocritic // at the end, all of them
			_, _ = conn.Write([]byte("GET /version HTTP/1.1\r\nHost: x\r\n\r\n"))
		}
		<-tick.C
	}
}

// Members whose histories differ at the index of the first one are reported.
func TestCompareHashes(t *testing.T) {
	member := func(hash string) *process.Member {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if at := r.URL.Query().Get("index"); at != "" && at != "7" {
				http.NotFound(w, r)
				return
			}
			fmt.Fprintf(w, `{"index":7,"history_hash":%q}`, hash)
		}))
		t.Cleanup(s.Close)
		return &process.Member{Name: hash, OpsURL: s.URL}
	}
	for _, hashes := range [][]string{{"a", "a", "a"}, {"a", "a", "b"}} {
		r := &run{cluster: &process.Cluster{}}
		for _, hash := range hashes {
			r.cluster.Members = append(r.cluster.Members, member(hash))
		}
		require.NoError(t, r.compareHashes(t.Context()))
		assert.Equal(t, hashes[2] == "b", len(r.wrong) == 1, r.wrong)
	}
}
