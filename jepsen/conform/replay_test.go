package conform

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// deviation is a scenario that uses every type of check.
const deviation = `{"name":"x-planted","area":"x","doc":"","tags":[],"steps":[
 {"method":"GET","path":"/stream${root}","background":true,"id":"stream"},
 {"method":"GET","path":"/silent${root}","background":true,"id":"silent"},
 {"await":"silent","quiet_ms":50,"expect":{"pending":true,"status":200}},
 {"method":"PUT","path":"/set${root}","form":{"value":"1"},"capture":{"set":"node"},"expect":{
   "status":201,"transfer":"length","headers":{"X-Etcd-Index":"@+1","Content-Type":"application/json","X-Raft-Term":"@absent"},
   "json":{"action":"set","node":{"key":"${root}/a","value":"1","ttl":"@range(4,5)","expiration":"@time(+5)","modifiedIndex":"@+1"}}}},
 {"method":"GET","path":"/list${root}","expect":{
   "json":{"nodes":[{"key":"${root}/b","modifiedIndex":"@ref(set.modifiedIndex)+1"},{"key":"${root}/a"}]}}},
 {"method":"GET","path":"/sorted${root}","expect":{"ordered":true,"json":{"nodes":[{"key":"a"},{"key":"b"}]}}},
 {"method":"GET","path":"/raw${root}","expect":{"raw":"{\"index\":${@+1}}\n","headers":{"Allow":"@set(GET, PUT)"}}},
 {"await":"stream","stream":true,"quiet_ms":50,"timeout_ms":300,"expect":{"status":200,"transfer":"chunked","events":[{"n":1},{"n":2}]}}]}`

// canned is a fixed response. In its body, ROOT is replaced by the scenario's root and SOON by the time five seconds
// from now.
type canned struct {
	status   int
	header   map[string]string
	body     string
	flush    bool          // flush the headers, so that the body is chunked
	keepOpen bool          // never complete the response
	tardily  time.Duration // delay before the headers
}

// correctResponses returns the responses that the scenario expects.
func correctResponses() map[string]*canned {
	return map[string]*canned{
		"v2":     {status: 200, header: map[string]string{"X-Etcd-Index": "7"}},
		"stream": {status: 200, flush: true, keepOpen: true, body: "{\"n\":1}\n{\"n\":2}\n"},
		"silent": {status: 200, flush: true, keepOpen: true},
		"set": {status: 201, header: map[string]string{"X-Etcd-Index": "8", "Content-Type": "application/json"},
			body: `{"action":"set","node":{"key":"ROOT/a","value":"1","ttl":5,"expiration":"SOON","modifiedIndex":8}}`},
		"list":   {status: 200, body: `{"nodes":[{"key":"ROOT/a"},{"key":"ROOT/b","modifiedIndex":9}]}`},
		"sorted": {status: 200, body: `{"nodes":[{"key":"a"},{"key":"b"}]}`},
		"raw":    {status: 200, body: "{\"index\":8}\n", header: map[string]string{"Allow": "PUT,GET"}},
	}
}

func serve(t *testing.T, responses map[string]*canned) string {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		what, root, _ := strings.Cut(r.URL.Path[1:], "/")
		c := responses[what]
		time.Sleep(c.tardily)
		for k, v := range c.header {
			w.Header().Set(k, v)
		}
		w.WriteHeader(c.status)
		if c.flush {
			w.(http.Flusher).Flush()
		}
		soon := time.Now().Add(5 * time.Second).UTC().Format(time.RFC3339Nano)
		_, _ = io.WriteString(w, strings.NewReplacer("ROOT", "/"+root, "SOON", soon).Replace(c.body))
		if c.keepOpen {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}
	}))
	t.Cleanup(srv.Close)
	return srv.URL
}

func replayDeviation(t *testing.T, responses map[string]*canned) []string {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "x"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "x", "x-planted.json"), []byte(deviation), 0o644))
	all, err := Load(dir)
	require.NoError(t, err)
	server := connect(t, serve(t, responses))
	defer server.Close()
	return server.Replay(t.Context(), all[0])
}

// A conforming server passes, and each injected deviation is reported at the right step.
func TestInjectedDeviationsAreDetected(t *testing.T) {
	assert.Empty(t, replayDeviation(t, correctResponses()))

	in := func(what, old, faulty string) func(map[string]*canned) {
		return func(a map[string]*canned) {
			before := a[what].body
			a[what].body = strings.Replace(before, old, faulty, 1)
			assert.NotEqual(t, before, a[what].body, "the fault must take effect")
		}
	}
	for _, c := range []struct {
		name  string
		fault func(map[string]*canned)
		want  string // substring of the only failure
	}{
		{"status", func(a map[string]*canned) { a["set"].status = 200 }, "status: want 201, got 200"},
		{
			"index header",
			func(a map[string]*canned) { a["set"].header["X-Etcd-Index"] = "9" },
			"X-Etcd-Index: want @+1, got @+2",
		},
		{
			"no index header",
			func(a map[string]*canned) { delete(a["set"].header, "X-Etcd-Index") },
			"X-Etcd-Index: want @+1, got nothing",
		},
		{
			"content type",
			func(a map[string]*canned) { a["set"].header["Content-Type"] = "text/plain" },
			"Content-Type: want",
		},
		{
			"header too many",
			func(a map[string]*canned) { a["set"].header["X-Raft-Term"] = "2" },
			"X-Raft-Term: want @absent",
		},
		{"set header", func(a map[string]*canned) { a["raw"].header["Allow"] = "GET" }, "Allow: want @set(GET, PUT)"},
		{"chunked", func(a map[string]*canned) { a["set"].flush = true }, "transfer: want length, got chunked"},
		{"value", in("set", `"value":"1"`, `"value":"2"`), "body.node.value"},
		{"type", in("set", `"value":"1"`, `"value":1`), "body.node.value"},
		{"index in body", in("set", `"modifiedIndex":8`, `"modifiedIndex":7`), "body.node.modifiedIndex"},
		{"ttl", in("set", `"ttl":5`, `"ttl":6`), "body.node.ttl"},
		{"no ttl", in("set", `"ttl":5,`, ``), "body.node.ttl"},
		{"time", in("set", `SOON`, `2014-01-01T00:00:00Z`), "body.node.expiration"},
		{"time zone", in("set", `SOON`, `2034-01-01T00:00:00+01:00`), "body.node.expiration"},
		{"member too many", in("set", `"ttl":5`, `"ttl":5,"dir":true`), "body.node.dir: want nothing"},
		{"foreign key", in("set", `ROOT/a`, `/a`), "body.node.key"},
		{"not JSON", in("set", `"1"`, `1"`), "want JSON"},
		{"node too many", in("list", `[`, `[{"key":"z"},`), "body.nodes: want 2 elements, got 3"},
		{"captured index", in("list", `9`, `8`), "modifiedIndex"},
		{"order", in("sorted", `[{"key":"a"},{"key":"b"}]`, `[{"key":"b"},{"key":"a"}]`), "body.nodes[0].key"},
		{"raw bytes", in("raw", "\n", ""), "raw body"},
		{"event too few", in("stream", "{\"n\":2}\n", ""), "events: want 2, got 1"},
		{"event too many", in("stream", "{\"n\":2}\n", "{\"n\":2}\n{\"n\":3}\n"), "events: want 2, got 3"},
		{"event", in("stream", "2", "3"), "event 1.n"},
		{
			"premature response",
			func(a map[string]*canned) { a["silent"].body = "{}"; a["silent"].keepOpen = false },
			"response: want none yet",
		},
		{
			"late headers",
			func(a map[string]*canned) { a["silent"].tardily = 2300 * time.Millisecond },
			"headers: they did not arrive immediately",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a := correctResponses()
			c.fault(a)
			failures := replayDeviation(t, a)
			require.NotEmpty(t, failures)
			assert.Contains(t, failures[0], c.want)
			if c.name == "type" || c.name == "value" {
				assert.Len(t, failures, 1)
			}
		})
	}
}

// An allowed difference covers only the listed failures, and is an error if it does not occur.
func TestUnlistedDifferencesAreReported(t *testing.T) {
	failing := map[string][]string{"a/a-b": {"step 1 (GET /): body.state: want x"}}
	list := func(id string, where ...string) []Difference {
		return []Difference{{Scenario: id, Where: where, Reason: "r"}}
	}
	assert.Empty(t, Unexpected(failing, list("a/a-b", "body.state")))
	assert.Len(t, Unexpected(failing, nil), 1)
	assert.Len(t, Unexpected(failing, list("a/a-c", "body.state")), 2, "another scenario: a failure and a stale line")
	assert.Len(t, Unexpected(failing, list("a/a-b", "body.other")), 2)
	assert.Len(t, Unexpected(failing, list("a/a-b", "body.state", "body.other")), 1)
	maybe := list("a/a-b")
	maybe[0].Maybe = []string{"body.state", "body.other"}
	assert.Empty(t, Unexpected(failing, maybe), "what may occur need not")
}

// Invalid scenarios are rejected.
func TestLoadRejectsInvalidScenarios(t *testing.T) {
	for _, c := range []struct{ name, file, want string }{
		{"misspelt", strings.Replace(deviation, `"expect"`, `"expects"`, 1), "expects"},
		{"no steps", `{"name":"n","area":"x","doc":"","steps":[]}`, "missing"},
		{"not JSON", `{`, "EOF"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, os.Mkdir(filepath.Join(dir, "x"), 0o755))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "x", "f.json"), []byte(c.file), 0o644))
			_, err := Load(dir)
			require.ErrorIs(t, err, ErrScenario)
			assert.Contains(t, err.Error(), c.want)
		})
	}
	_, err := Load(t.TempDir())
	assert.ErrorIs(t, err, ErrScenario)
}
