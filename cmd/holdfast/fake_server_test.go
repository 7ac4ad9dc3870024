//go:build gate

package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"holdfast/jepsen/script"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestCommandScripts runs commands and compares their output and the requests that they send. The
// server is a fake that each script defines.
func TestCommandScripts(t *testing.T) {
	testscript.Run(t, script.WithVerbs(testscript.Params{
		Dir: "testdata/scripts",
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOLDFAST_TIMEOUT", "30s")
			return nil
		},
		Cmds: script.Cmds{
			"certificate": certificateCommand,
			"serve":       serveCommand,
			"served":      servedCommand,
			"archive":     archiveCommand,
		},
		RequireUniqueNames: true,
	}))
}

// fakeServer expects requests in a given order and sends a prepared response to each. Its text
// is a list of exchanges:
//
//	> METHOD /path?query form
//	< STATUS INDEX
//	body
//
// STATUS may be "drop", which closes the connection after the request was read, or "hang",
// which sends no response until the client disconnects. SERVER in a body is replaced by the
// server's URL. The body "@FILE" is the content of that file. With "@FILE BYTES" the connection
// breaks after that many bytes of it.
type fakeServer struct {
	server *httptest.Server
	file   func(name string) string

	mu         sync.Mutex
	left       []exchange
	unexpected []string
}

type exchange struct {
	request string // in the format of formatRequest
	status  string
	index   string
	body    string
}

// serveCommand is "serve FILE [VARIABLE]". It starts a server with the exchanges in FILE and
// puts its URL into VARIABLE. Default: HOLDFAST_ENDPOINTS.
func serveCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 1 || len(args) > 2 {
		ts.Fatalf("usage: serve FILE [VARIABLE]")
	}
	p := &fakeServer{left: parseExchanges(ts, ts.ReadFile(args[0])), file: ts.ReadFile}
	p.server = httptest.NewServer(p)
	variable := "HOLDFAST_ENDPOINTS"
	if len(args) == 2 {
		variable = args[1]
	}
	ts.Setenv(variable, p.server.URL)
	fakeServers.Store(ts.Getenv("WORK")+variable, p)
	ts.Defer(func() {
		p.server.CloseClientConnections() // abort hanging requests
		p.server.Close()
		fakeServers.Delete(ts.Getenv("WORK") + variable)
	})
}

// fakeServers holds the running servers, keyed by working directory and variable.
var fakeServers sync.Map

// servedCommand is "served [VARIABLE]". It fails unless the server received exactly the
// expected requests.
func servedCommand(ts *testscript.TestScript, neg bool, args []string) {
	variable := "HOLDFAST_ENDPOINTS"
	if len(args) == 1 {
		variable = args[0]
	}
	found, ok := fakeServers.Load(ts.Getenv("WORK") + variable)
	if neg || len(args) > 1 || !ok {
		ts.Fatalf("usage: served [VARIABLE], after serve")
	}
	p := found.(*fakeServer)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, request := range p.unexpected {
		ts.Logf("unexpected: %s", request)
	}
	for _, e := range p.left {
		ts.Logf("missing: %s", e.request)
	}
	if len(p.unexpected)+len(p.left) > 0 {
		ts.Fatalf("the requests are not the expected ones")
	}
}

func parseExchanges(ts *testscript.TestScript, text string) []exchange {
	var list []exchange
	for _, block := range strings.Split("\n"+text, "\n> ")[1:] {
		lines := strings.SplitN(block, "\n", 3)
		response, ok := strings.CutPrefix(lines[1], "< ")
		if !ok {
			ts.Fatalf("exchanges: no response to %q", lines[0])
		}
		e := exchange{request: lines[0]}
		e.status, e.index, _ = strings.Cut(response, " ")
		if len(lines) == 3 {
			e.body = lines[2]
		}
		list = append(list, e)
	}
	return list
}

// formatRequest formats a request in one line. Query and form are sorted and decoded.
func formatRequest(r *http.Request, body string) string {
	text := r.Method + " " + r.URL.EscapedPath()
	if len(r.URL.Query()) > 0 {
		text += "?" + plainValues(r.URL.Query())
	}
	isArchive := r.Header.Get("Content-Type") == "application/octet-stream"
	if form, err := url.ParseQuery(body); err == nil && len(form) > 0 && !isArchive {
		text += " " + plainValues(form)
	}
	return text
}

func plainValues(values url.Values) string {
	encoded := values.Encode() // Encode sorts by key
	decoded, err := url.QueryUnescape(encoded)
	if err != nil {
		return encoded
	}
	return strings.ReplaceAll(decoded, "\n", `\n`)
}

func (p *fakeServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client disconnected
	}
	e, ok := p.next(formatRequest(r, string(body)))
	if !ok {
		http.Error(w, "unexpected request", http.StatusTeapot)
		return
	}
	switch e.status {
	case "hang":
		<-r.Context().Done()
	case "drop":
		panic(http.ErrAbortHandler)
	default:
		var status int
		if _, err := fmt.Sscan(e.status, &status); err != nil {
			panic(fmt.Sprintf("exchanges: status %q", e.status))
		}
		if e.index != "" {
			w.Header().Set("X-Etcd-Index", e.index)
		}
		w.WriteHeader(status)
		if name, ok := strings.CutPrefix(strings.TrimSuffix(e.body, "\n"), "@"); ok {
			p.sendFile(w, strings.Fields(name))
			return
		}
		fmt.Fprint(w, strings.ReplaceAll(e.body, "SERVER", "http://"+r.Host))
	}
}

// sendFile sends a file, or its beginning, in chunks.
func (p *fakeServer) sendFile(w http.ResponseWriter, words []string) {
	content := p.file(words[0])
	size := 0
	if len(words) < 2 {
		fmt.Fprint(w, content)
		return
	}
	if _, err := fmt.Sscan(words[1], &size); err != nil {
		panic(fmt.Sprintf("exchanges: size %q", words[1]))
	}
	fmt.Fprint(w, content[:size])
	if err := http.NewResponseController(w).Flush(); err != nil {
		panic(fmt.Sprintf("exchanges: flush: %v", err))
	}
	panic(http.ErrAbortHandler)
}

func (p *fakeServer) next(request string) (exchange, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.left) == 0 || p.left[0].request != request {
		p.unexpected = append(p.unexpected, request)
		return exchange{}, false
	}
	e := p.left[0]
	p.left = p.left[1:]
	return e, true
}
