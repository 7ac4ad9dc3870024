//go:build gate

package bench

import (
	"encoding/binary"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// serveV3 serves HTTP/2 without TLS, like etcd, and returns a client, which disconnects before the
// server closes.
func serveV3(t *testing.T, h http.HandlerFunc) session {
	s := httptest.NewUnstartedServer(h)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	c := Target{Protocol: EtcdV3, Addresses: []string{s.Listener.Addr().String()}}.session(0, time.Minute)
	t.Cleanup(c.close)
	return c
}

func frameOf(message string) string {
	return string(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))) + message
}

// respond returns a handler that sends frames and a status in the trailer, "" for none.
func respond(frames, status, text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/grpc")
		_, _ = io.WriteString(w, frames)
		if status != "" {
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", status)
			w.Header().Set(http.TrailerPrefix+"Grpc-Message", text)
		}
	}
}

// A put is encoded exactly as etcd's own client encodes it.
func TestPutOnTheWire(t *testing.T) {
	var path, kind, body string
	a := serveV3(t, func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		path, kind, body = r.URL.Path, r.Header.Get("Content-Type"), hex.EncodeToString(b)
		respond(frameOf(""), "0", "")(w, r)
	})
	require.NoError(t, a.put([]byte("/k"), []byte("vw"), 0))
	assert.Equal(t, "/etcdserverpb.KV/Put", path)
	assert.Equal(t, "application/grpc", kind)
	assert.Equal(t, "0000000008"+"0a022f6b"+"12027677", body)
}

// Only a complete response with status 0 acknowledges a write.
func TestGRPCErrors(t *testing.T) {
	for _, c := range []struct {
		name    string
		respond http.HandlerFunc
		want    string
	}{
		{"status in the trailer", respond("", "14", "etcdserver: no leader"), `gRPC status "14": etcdserver: no leader`},
		{"status in the header", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Grpc-Status", "14")
			w.Header().Set("Grpc-Message", "raft proposal%20dropped")
		}, `gRPC status "14": raft proposal dropped`},
		{"no status", respond(frameOf(""), "", ""), `gRPC status ""`},
		{"no gRPC", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotFound) }, "HTTP status 404"},
		{"cut in the head", respond("\x00\x00", "0", ""), "unexpected EOF"},
		{"cut in the message", respond(frameOf("abc")[:6], "0", ""), "unexpected EOF"},
		{"compressed", respond("\x01\x00\x00\x00\x00", "0", ""), "compressed"},
		{"too long", respond("\x00\xff\xff\xff\xff", "0", ""), "exceeds the limit"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := serveV3(t, c.respond)
			err := a.put([]byte("/k"), []byte("v"), 0)
			require.Error(t, err)
			assert.Contains(t, err.Error(), c.want)
		})
	}
}

// A snapshot is the concatenation of its blobs, and must be complete.
func TestSnapshotOfEtcd(t *testing.T) {
	blob := func(content string) string { return frameOf(string(appendField(nil, 3, []byte(content)))) }
	page, sum := strings.Repeat("p", snapshotPageBytes), strings.Repeat("s", snapshotSumBytes)
	for _, c := range []struct {
		name, frames, status string
		fails                bool
	}{
		{"whole", blob(page+page) + blob(sum), "0", false},
		{"without its sum", blob(page + page), "0", true},
		{"nothing", "", "0", true},
		{"broken off", blob(page) + blob(sum), "13", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := serveV3(t, respond(c.frames, c.status, ""))
			var out strings.Builder
			err := a.snapshot(&out)
			if assert.Equal(t, c.fails, err != nil, "%v", err); !c.fails {
				assert.Equal(t, page+page+sum, out.String())
			}
		})
	}
}

func TestEtcdV3(t *testing.T) {
	etcd := process.TestEtcd(t)
	etcd.V3 = true
	s := &store{Cluster: process.TestCluster(t, etcd, 1), Program: etcd}
	leader, _, err := s.roles(t.Context())
	require.NoError(t, err)
	g := newGenerator(s.target(leader))
	for _, w := range []Workload{Put, Get, QuorumGet, List} {
		_, sum, err := measureOne(t, smallLoad(w), g)
		require.NoError(t, err)
		assert.Positive(t, sum.count)
	}
	require.NoError(t, g.removeKeys())
	c := g.client(0, smallLoad(Get))
	defer c.close()
	assert.ErrorIs(t, c.get(c.key(0), true), errNotFound)
}
