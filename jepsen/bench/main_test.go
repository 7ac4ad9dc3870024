package bench

import (
	"bufio"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/jepsen/process"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "holdfast-bench-"); err != nil {
		log.Fatal(err)
	}
	goleak.VerifyTestMain(m,
		goleak.Cleanup(func(code int) {
			_ = os.RemoveAll(buildDir)
			os.Exit(code)
		}),
		// The goroutine that starts daemons never exits.
		goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}

// buildDir holds the daemon, which is built once for all tests.
var buildDir string

var build = sync.OnceValues(func() (process.Program, error) { return process.BuildHoldfast(buildDir) })

func holdfast(t *testing.T) process.Program {
	p, err := build()
	require.NoError(t, err)
	return p
}

func targetAt(address string) Target { return Target{Name: "a", Addresses: []string{address}} }

func serve(t *testing.T, handler http.HandlerFunc) Target {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return targetAt(server.Listener.Addr().String())
}

// startMember starts a single member. index returns its X-Etcd-Index.
func startMember(t *testing.T) (target Target, index func() uint64) {
	address := strings.TrimPrefix(process.TestCluster(t, holdfast(t), 1).Members[0].ClientURL, "http://")
	return targetAt(address), func() uint64 {
		response, err := http.Get("http://" + address + "/v2/keys/")
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		http.DefaultClient.CloseIdleConnections()
		var n uint64
		_, err = fmt.Sscan(response.Header.Get("X-Etcd-Index"), &n)
		require.NoError(t, err)
		return n
	}
}

// serveText starts a server that always sends the same response. It passes each request to the returned channel.
func serveText(t *testing.T, response string) (target Target, requests chan string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	requests = make(chan string, 100)
	var group sync.WaitGroup
	group.Go(func() {
		for {
			raw, err := listener.Accept()
			if err != nil {
				return
			}
			group.Go(func() {
				defer raw.Close()
				in := bufio.NewReader(raw)
				for {
					request, err := http.ReadRequest(in)
					if err != nil {
						return
					}
					var text strings.Builder
					fmt.Fprintf(&text, "%s %s\n", request.Method, request.RequestURI)
					require.NoError(t, request.ParseForm())
					if request.PostForm.Has("value") {
						fmt.Fprintf(&text, "value=%d bytes\n", len(request.PostForm.Get("value")))
					}
					select {
					case requests <- text.String():
					default: // the test is not reading requests
					}
					if _, err := raw.Write([]byte(response)); err != nil {
						return
					}
				}
			})
		}
	})
	t.Cleanup(func() {
		require.NoError(t, listener.Close())
		group.Wait()
	})
	return targetAt(listener.Addr().String()), requests
}

func smallLoad(w Workload) Load {
	return Load{
		Workload: w, Clients: 4, Slices: 2, Slice: 30 * time.Millisecond,
		Timeout: time.Minute, ValueBytes: 20, Keys: 150, Watchers: 5,
	}
}

// flaky is a store that closes watch connections instead of delivering the events at certain indexes.
type flaky struct {
	mu      sync.Mutex
	index   int
	changed chan struct{} // closed by the next change
	cut     map[int]bool  // indices whose events are lost
}

func newFlaky(cut ...int) *flaky {
	f := &flaky{changed: make(chan struct{}), cut: map[int]bool{}}
	for _, index := range cut {
		f.cut[index] = true
	}
	return f
}

func (f *flaky) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !r.URL.Query().Has("wait") {
		f.mu.Lock()
		defer f.mu.Unlock()
		if r.Method == http.MethodPut {
			f.index++
			close(f.changed)
			f.changed = make(chan struct{})
		}
		fmt.Fprintf(w, `{"node":{"modifiedIndex":%d}}`, f.index)
		return
	}
	var from int
	_, _ = fmt.Sscan(r.URL.Query().Get("waitIndex"), &from)
	_ = http.NewResponseController(w).Flush()
	for {
		f.mu.Lock()
		index, changed := f.index, f.changed
		lost := f.cut[from]
		f.mu.Unlock()
		switch {
		case index >= from && lost:
			panic(http.ErrAbortHandler)
		case index >= from:
			fmt.Fprintf(w, `{"node":{"modifiedIndex":%d}}`, from)
			return
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}
