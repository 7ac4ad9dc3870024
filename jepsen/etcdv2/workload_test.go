package etcdv2_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/internal/clustertest/apis"
	"holdfast/jepsen"
	"holdfast/jepsen/suite"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeStore is a minimal, correct register store with indexes.
type fakeStore struct {
	mu     sync.Mutex
	values map[string]string
	at     map[string]int
	index  int
	// forget injects a bug: every n-th write is acknowledged but dropped.
	forget, writes int
}

func (s *fakeStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := r.URL.Path[len("/v2/keys"):]
	value, exists := s.values[key]
	refuse := func(status, code int, cause string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"errorCode":%d,"message":"m","cause":%q,"index":%d}`, code, cause, s.index)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Etcd-Cluster-Id", "1")
	w.Header().Set("X-Etcd-Index", fmt.Sprint(s.index))
	change := func() {
		s.index++
		w.Header().Set("X-Etcd-Index", fmt.Sprint(s.index))
	}
	switch {
	case r.FormValue("prevValue") == "" && r.Form.Has("prevValue"):
		// Otherwise a compare-and-swap would be treated as a write.
		refuse(400, 201, "prevValue")
	case r.Method == "GET" && exists:
		fmt.Fprintf(w, `{"action":"get","node":{"value":%q,"modifiedIndex":%d}}`, value, s.at[key])
	case r.Method == "PUT" && r.FormValue("prevValue") == "":
		change()
		s.writes++
		if s.forget == 0 || s.writes%s.forget != 0 {
			s.values[key] = r.FormValue("value")
			s.at[key] = s.index
		}
		fmt.Fprintf(w, `{"action":"set","node":{"value":%q,"modifiedIndex":%d}}`, r.FormValue("value"), s.index)
	case !exists:
		refuse(404, 100, key)
	case r.Method == "PUT" && r.FormValue("prevValue") != value:
		refuse(412, 101, "["+r.FormValue("prevValue")+" != "+value+"]")
	case r.Method == "PUT":
		change()
		s.values[key] = r.FormValue("value")
		s.at[key] = s.index
		fmt.Fprintf(w, `{"action":"compareAndSwap","node":{"value":%q,"modifiedIndex":%d},"prevNode":{"value":%q}}`,
			r.FormValue("value"), s.index, value)
	case r.Method == "DELETE":
		change()
		delete(s.values, key)
		fmt.Fprintf(w, `{"action":"delete","node":{"modifiedIndex":%d},"prevNode":{"value":%q}}`, s.index, value)
	}
}

// serve runs a store on an in-memory network, and returns a function that connects to it, whatever the address.
func serve(t *testing.T, store http.Handler) func(context.Context, string) (net.Conn, error) {
	host := transporttest.NewMemory().Host("a")
	listener, err := host.Listen("a:1")
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: store}}
	server.Start()
	t.Cleanup(server.Close)
	return func(ctx context.Context, _ string) (net.Conn, error) { return host.Dial(ctx, "a:1") }
}

// run runs four clients against a store and returns their history.
func run(t *testing.T, store http.Handler, operations int) jepsen.History {
	var out bytes.Buffer
	rec := jepsen.NewRecorder(&out)
	require.NoError(t, suite.RunWorkload(context.Background(), "register", jepsen.Env{
		Clients: 4, Keys: 3, Operations: operations, Endpoints: []string{"http://a:1"}, Dial: serve(t, store), Seed: 7, Timeout: time.Minute,
		Now: bubble.Clock(), Recorder: rec,
	}))
	h, err := jepsen.ReadHistory(&out)
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(h), 4*operations)
	return h
}

// The history of a correct store is legal, and the history of a store that loses acknowledged writes is illegal.
func TestWorkloadHistoryRevealsLostWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		newStore := func(forget int) *fakeStore {
			return &fakeStore{values: map[string]string{}, at: map[string]int{}, index: 3, forget: forget}
		}
		rep := linearizable(run(t, newStore(0), 150))
		assert.Equal(t, jepsen.Legal, rep.Verdict, rep.Findings)
		assert.Positive(t, rep.Operations)
		assert.Equal(t, jepsen.Illegal, linearizable(run(t, newStore(5), 150)).Verdict)
	})
}

// ring is the number of events that the member retains. It is small so that watches reach evicted events.
const ring = 60

// member starts a real single member.
func member(t *testing.T) (network *transporttest.Memory, endpoint string) {
	c := clustertest.New(t, clustertest.Config{NewServer: apis.All})
	c.Nodes[0].Config.HistoryEvents = ring
	c.Start()
	return c.Network, c.Nodes[0].Endpoint()
}

// ends lists the successful operation kinds and the error codes that a workload must produce.
type ends struct {
	workload string
	kinds    []jepsen.Kind
	codes    []int
	steps    int
}

// recording stores a history. It calls enough once a few seconds have passed and all expected results have occurred.
type recording struct {
	bytes.Buffer
	want   *ends
	seen   map[any]bool // kinds and codes
	until  time.Time
	enough context.CancelFunc
}

// Write implements io.Writer.
func (r *recording) Write(line []byte) (int, error) {
	h, err := jepsen.ReadHistory(bytes.NewReader(line))
	if err != nil {
		return 0, err
	}
	r.seen[h[0].ErrorCode] = true
	if h[0].Outcome == jepsen.OK {
		r.seen[h[0].Op] = true
	}
	isMissing := func(what any) bool { return !r.seen[what] }
	if time.Now().After(r.until) && !slices.ContainsFunc(r.want.kinds, func(k jepsen.Kind) bool { return isMissing(k) }) &&
		!slices.ContainsFunc(r.want.codes, func(code int) bool { return isMissing(code) }) {
		r.enough()
	}
	return r.Buffer.Write(line)
}

// Against a real member, every workload produces all of its expected successes and rejections, its history passes all
// checkers, and its final state can be read back.
func TestEveryWorkloadPassesOnRealMember(t *testing.T) {
	for _, want := range []ends{
		{
			workload: "register",
			kinds:    []jepsen.Kind{jepsen.Read, jepsen.LocalRead, jepsen.Write, jepsen.CAS, jepsen.Delete},
			codes:    []int{100, 101, 209},
			steps:    150,
		},
		{
			workload: "cas",
			kinds: []jepsen.Kind{
				jepsen.Read, jepsen.LocalRead, jepsen.CAS, jepsen.CAD, jepsen.Create, jepsen.Update, jepsen.Delete,
			},
			codes: []int{100, 101, 105},
			steps: 150,
		},
		{
			workload: "queue",
			kinds:    []jepsen.Kind{jepsen.InOrder, jepsen.List, jepsen.LocalList, jepsen.CAD, jepsen.Delete},
			codes:    []int{100},
			steps:    150,
		},
		{
			workload: "dirs",
			kinds: []jepsen.Kind{
				jepsen.MakeDir, jepsen.Write, jepsen.Create, jepsen.Update, jepsen.Delete, jepsen.RemoveDir,
				jepsen.RemoveAll, jepsen.List, jepsen.LocalList, jepsen.Read, jepsen.LocalRead, jepsen.InOrder,
			},
			codes: []int{100, 102, 104, 105, 108},
			steps: 250,
		},
		{
			workload: "ttl",
			kinds: []jepsen.Kind{
				jepsen.Write, jepsen.Create, jepsen.Refresh, jepsen.Update, jepsen.Read, jepsen.List, jepsen.MakeDir,
			},
			codes: []int{100, 105},
		},
		{workload: "lock", kinds: []jepsen.Kind{jepsen.Create, jepsen.Read, jepsen.CAS, jepsen.CAD}, codes: []int{105}},
		{
			workload: "watch",
			kinds:    []jepsen.Kind{jepsen.Watch, jepsen.Stream, jepsen.LocalRead, jepsen.Write, jepsen.Delete},
			codes:    []int{401},
		},
		{
			workload: "mixed",
			kinds: []jepsen.Kind{jepsen.Read, jepsen.LocalRead, jepsen.List, jepsen.LocalList, jepsen.Write, jepsen.Create,
				jepsen.Update, jepsen.CAS, jepsen.Delete, jepsen.InOrder, jepsen.Watch, jepsen.Save, jepsen.StaleSave},
			codes: []int{100, 101, 105},
		},
	} {
		t.Run(want.workload, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network, endpoint := member(t)
				ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
				defer cancel()
				out := &recording{want: &want, seen: map[any]bool{}, until: time.Now().Add(6 * time.Second), enough: cancel}
				env := jepsen.Env{
					Clients:      4,
					Process:      10,
					Ring:         ring,
					Operations:   want.steps,
					Endpoints:    []string{endpoint, endpoint},
					Seed:         1,
					Longest:      want.workload == "register",
					Pause:        5 * time.Millisecond,
					WatchTimeout: 200 * time.Millisecond,
					Timeout:      10 * time.Second,
					Dial:         network.Host("c").Dial,
					Now:          bubble.Clock(),
					Recorder:     jepsen.NewRecorder(out),
				}
				require.NoError(t, suite.RunWorkload(ctx, want.workload, env))
				env.Process = 14
				require.NoError(t, suite.ReadBack(context.Background(), []string{want.workload}, env))
				h, err := jepsen.ReadHistory(&out.Buffer)
				require.NoError(t, err)
				requireEnds(t, &want, h)
				for _, c := range suite.Checkers() {
					res := c.Check(&jepsen.Run{History: h, Complete: true}, jepsen.Limits{})
					assert.NotEqual(t, jepsen.Illegal, res.Verdict, "%s: %+v", c.Name, res.Findings)
				}
			})
		})
	}
}

func requireEnds(t *testing.T, want *ends, h jepsen.History) {
	kinds := map[jepsen.Kind]int{}
	codes := map[int]int{}
	processes := map[int]int{}
	values := map[string]bool{}
	for i := range h {
		o := &h[i]
		assert.True(t, o.Outcome != jepsen.Unknown || o.GaveUp, "%+v", o)
		// A watch may end before its response headers arrive, and a request may time out or exceed a limit.
		if o.Outcome == jepsen.Fail && o.Op != jepsen.Watch && o.Op != jepsen.Stream && !o.GaveUp &&
			o.Status != http.StatusServiceUnavailable {
			assert.NotZero(t, o.ErrorCode, "%+v: %s", o, o.Error)
		}
		if o.Outcome == jepsen.OK {
			kinds[o.Op]++
		}
		codes[o.ErrorCode]++
		processes[o.Process]++
		if o.Arg != "" {
			assert.False(t, values[o.Arg], "%s is written twice", o.Arg)
			assert.True(t, strings.HasPrefix(o.Arg, fmt.Sprintf("c%d", o.Client())), o.Arg)
		}
		values[o.Arg] = true
		if !o.Op.Reads() {
			assert.True(t, strings.HasPrefix(o.Key, "/"+want.workload) || o.Process == 14 && o.Key == "/final/0", o.Key)
		}
	}
	for _, k := range want.kinds {
		assert.Positive(t, kinds[k], "%s: %v", k, kinds)
	}
	for _, c := range want.codes {
		assert.Positive(t, codes[c], "code %d: %v", c, codes)
	}
	assert.Len(t, processes, 5, "four clients, and one that reads back")
	if want.workload == "watch" || want.workload == "mixed" {
		assert.True(t, slices.ContainsFunc(h, func(o jepsen.Operation) bool { return len(o.Events) > 0 }), "no events")
	}
	t.Logf("%d operations: %v, codes %v", len(h), kinds, codes)
}

// The choices of each client depend only on the seed and its process number.
func TestWorkloadIsDeterministic(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		requests := func(seed uint64) (list []string) {
			var out bytes.Buffer
			network := transporttest.NewMemory()
			now := int64(0)
			require.NoError(t, suite.RunWorkload(context.Background(), "mixed", jepsen.Env{
				Clients: 1, Operations: 200, Endpoints: []string{"http://a:1", "http://b:1"}, Seed: seed,
				Dial: network.Host("c").Dial, Now: func() int64 { now++; return now }, Recorder: jepsen.NewRecorder(&out),
			}))
			h, err := jepsen.ReadHistory(&out)
			require.NoError(t, err)
			for i := range h {
				list = append(list, fmt.Sprintf("%s %s %s %s %s", h[i].Op, h[i].Key, h[i].Arg, h[i].Member, h[i].Outcome))
			}
			return list
		}
		first := requests(5)
		assert.Equal(t, first, requests(5))
		assert.NotEqual(t, first, requests(6))
	})
}

// Skipped operations are neither sent nor recorded, and the client continues with the next.
func TestSkippedOperationsAreNeitherSentNorRecorded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		requests := 0
		store := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests++ // safe, because there is only one client
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("X-Etcd-Cluster-Id", "1")
			w.Header().Set("X-Etcd-Index", "1")
			fmt.Fprint(w, `{"action":"get","node":{"value":"x","modifiedIndex":1}}`)
		})
		var out bytes.Buffer
		skipped := 0
		require.NoError(t, suite.RunWorkload(t.Context(), "register", jepsen.Env{
			Clients: 1, Process: 4, Operations: 40, Endpoints: []string{"http://a:1"}, Dial: serve(t, store), Seed: 7, Timeout: time.Minute,
			Now: func() int64 { return 0 }, Recorder: jepsen.NewRecorder(&out),
			Skip: func(process, n int) bool {
				assert.Equal(t, 4, process)
				if n%3 == 0 {
					skipped++
				}
				return n%3 == 0
			},
		}))
		history, err := jepsen.ReadHistory(&out)
		require.NoError(t, err)
		assert.Positive(t, skipped)
		assert.Len(t, history, requests)
		assert.InDelta(t, 2*skipped, requests, 2)
	})
}

// A client that cannot connect to a member switches members immediately.
func TestWorkloadSwitchesMemberAfterConnectionFailure(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		now := int64(0)
		require.NoError(t, suite.RunWorkload(context.Background(), "register", jepsen.Env{
			Clients:    1,
			Operations: 100,
			Endpoints:  []string{"http://a:1", "http://b:1", "http://c:1"},
			Seed:       5,
			Dial:       transporttest.NewMemory().Host("c").Dial,
			Now:        func() int64 { now++; return now },
			Recorder:   jepsen.NewRecorder(&out),
		}))
		h, err := jepsen.ReadHistory(&out)
		require.NoError(t, err)
		require.NotEmpty(t, h)
		stayed := 0 // a random switch may select the same member again
		for i := 1; i < len(h); i++ {
			if h[i].Member == h[i-1].Member {
				stayed++
			}
		}
		assert.Less(t, stayed, len(h)/20)
	})
}

// A client stays with one member for a long time, but eventually switches.
func TestWorkloadRarelySwitchesMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		dial := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"action":"get","node":{"key":"/k"}}`)
		}))
		now := int64(0)
		require.NoError(t, suite.RunWorkload(context.Background(), "dirs", jepsen.Env{
			Clients:    1,
			Operations: 1000,
			Endpoints:  []string{"http://a:1", "http://b:1", "http://c:1"},
			Seed:       5,
			Recorder:   jepsen.NewRecorder(&out),
			Dial:       dial,
			Now:        func() int64 { now++; return now },
		}))
		h, err := jepsen.ReadHistory(&out)
		require.NoError(t, err)
		moves := 0
		members := map[string]int{}
		for i := range h {
			members[h[i].Member]++
			if i > 0 && h[i].Member != h[i-1].Member {
				moves++
			}
		}
		assert.Len(t, members, 3)
		assert.Greater(t, len(h)/moves, 5)
	})
}

// Invalid settings are rejected, and a recorder error stops the workload.
func TestWorkloadStopsOnConfigOrRecorderError(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		good := jepsen.Env{
			Clients:   1,
			Endpoints: []string{"http://a:1"},
			Now:       func() int64 { return 0 },
			Recorder:  jepsen.NewRecorder(io.Discard),
			Dial:      transporttest.NewMemory().Host("c").Dial,
		}
		require.ErrorContains(t, suite.RunWorkload(context.Background(), "leisure", good), "leisure")
		for _, spoil := range []func(*jepsen.Env){
			func(e *jepsen.Env) { e.Endpoints = nil }, func(e *jepsen.Env) { e.Clients = 0 },
			func(e *jepsen.Env) { e.Keys = -1 },
			func(e *jepsen.Env) { e.Now = nil }, func(e *jepsen.Env) { e.Recorder = nil },
		} {
			env := good
			spoil(&env)
			require.Error(t, suite.RunWorkload(context.Background(), "register", env))
		}
		for _, name := range suite.Workloads() {
			env := good
			env.Recorder = jepsen.NewRecorder(fullDisk{})
			require.Error(t, suite.RunWorkload(context.Background(), name, env), name)
			require.Error(t, suite.ReadBack(context.Background(), []string{name}, env), name)
		}
		require.ErrorContains(t, suite.ReadBack(context.Background(), []string{"leisure"}, good), "leisure")
	})
}

// No operation starts after the context is done.
func TestWorkloadStopsWhenContextIsDone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		for _, name := range suite.Workloads() {
			require.NoError(t, suite.RunWorkload(ctx, name, jepsen.Env{
				Clients: 3, Endpoints: []string{"http://a:1"}, Recorder: jepsen.NewRecorder(fullDisk{}),
				Now: func() int64 { return 0 }, Dial: transporttest.NewMemory().Host("c").Dial,
			}))
		}
	})
}

// fullDisk fails every write.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("disk full") }
