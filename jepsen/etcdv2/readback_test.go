package etcdv2_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/suite"
	"holdfast/kernel"
	"holdfast/node/backup/archive"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pipes is a listener for in-process connections, which lets the test control time.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{} }

// ReadBack completes against a member that responds late, slowly or intermittently. It retries requests to an
// unresponsive member, and snapshots rejected by a busy member, for the documented time.
func TestReadBackRetriesSlowMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		now := func() time.Duration { return time.Since(start) }
		listener := make(pipes)
		polls := 0
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("wait") != "" {
				polls++
				if polls > 2 { // the first two polls receive no headers
					w.Header().Set("Content-Type", "application/json")
					w.Header().Set("X-Etcd-Cluster-Id", "1")
					w.Header().Set("X-Etcd-Index", "9")
				}
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done()
				return
			}
			time.Sleep(700 * time.Millisecond)
			if r.URL.Path == "/v1/snapshot" {
				if r.Host == "busy:1" {
					http.Error(w, "503 2 snapshot downloads are already in progress", http.StatusServiceUnavailable)
					return
				}
				state := kernel.New()
				_, _ = state.Apply(1, kernel.AppendOpening(nil, kernel.ClockSession{Term: 1}, 1))
				w.Header().Set("X-Consul-Index", "1")
				_ = archive.Write(w, state.Snapshot(), archive.NewMeta(state.Snapshot(), 1, 0, start), nil)
				return
			}
			_, _ = io.WriteString(w,
				`{"action":"get","node":{"key":"`+strings.TrimPrefix(r.URL.Path, "/v2/keys")+`","dir":true}}`)
		})}
		served := make(chan error)
		go func() { served <- server.Serve(listener) }()

		var out bytes.Buffer
		// Time of the first attempt of each request.
		gone := now()
		firstRequest := map[string]time.Duration{}
		env := jepsen.Env{
			Process:       7,
			Clients:       7,
			Endpoints:     []string{"http://slow:1", "http://gone:1", "http://late:1", "http://busy:1"},
			Timeout:       100 * time.Millisecond,
			Now:           func() int64 { return int64(now()) },
			Recorder:      jepsen.NewRecorder(&out),
			RecoveryLimit: 40 * time.Second,
			Dial: func(_ context.Context, addr string) (net.Conn, error) {
				if _, ok := firstRequest[addr]; !ok {
					firstRequest[addr] = now()
				}
				switch {
				case addr == "gone:1":
					gone = now()
					return nil, errors.New("refused")
				case addr == "late:1" && now() < gone+4*time.Second, addr == "slow:1" && now() < 34*time.Second:
					return nil, errors.New("not yet")
				}
				ours, theirs := net.Pipe()
				listener <- theirs
				return ours, nil
			},
		}
		require.NoError(t, suite.ReadBack(t.Context(), []string{"register", "dirs", "lock"}, env))
		close(listener)
		require.ErrorIs(t, <-served, net.ErrClosed)
		require.NoError(t, server.Close())

		h, err := jepsen.ReadHistory(&out)
		require.NoError(t, err)
		servedBy := map[string][]string{}
		for i := range h {
			assert.Equal(t, 7, h[i].Process)
			if h[i].Outcome == jepsen.OK && (h[i].Op != jepsen.Watch || h[i].EtcdIndex != 0) {
				servedBy[h[i].Member] = append(servedBy[h[i].Member], string(h[i].Op)+" "+h[i].Key)
			}
		}
		all := []string{
			"write /final/0",
			"list /register", "head /register", "read /register/0", "read /register/1", "read /register/2",
			"read /register/3", "list /dirs", "head /dirs",
			"list /lock", "head /lock", "read /lock/0", "save /", "watch /",
		}
		busy := slices.DeleteFunc(slices.Clone(all), func(s string) bool { return s == "save /" })
		assert.Equal(t, map[string][]string{"http://slow:1": all, "http://late:1": all, "http://busy:1": busy}, servedBy)
		assert.Zero(t, firstRequest["slow:1"])
		assert.InDelta(t, 40, (gone - firstRequest["gone:1"]).Seconds(), 0.5)
	})
}
