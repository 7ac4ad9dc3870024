//go:build wasip1

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup/archive"
	"holdfast/sim/client"
	"holdfast/sim/internal/note"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// clients runs the clients of the production guest.
func clients(args []string) error {
	cfg, err := client.ParseArgs(args)
	if err != nil {
		return err
	}
	return client.Run(transport.TCP(), cfg, client.Host{History: note.Writer(note.History), Await: note.AwaitInstruction})
}

// toyMember is a store for testing verdicts. The first member keeps all data in one file, and the others forward
// requests to it. The mode selects a bug:
//
//	good       no bug
//	split      each member keeps its own data
//	forgetful  the first member loses its data on restart
//	stuck      all members stop responding after a while
//	crash      the first member exits after a while
type toyMember struct {
	mode  string
	home  string // address to forward to; empty if requests are handled locally
	start time.Time
	http  fasthttp.Client

	mu   sync.Mutex
	Keys map[string]toyKey
	Last uint64 // index of the last change
}

type toyKey struct {
	Value string
	Index uint64
}

const toyFile = "/store"

// member runs a toyMember. Arguments: name, ip, initial cluster, knobs (ignored), mode.
func member(args []string) error {
	name := args[0]
	ip := args[1]
	mode := args[4]
	m := &toyMember{mode: mode, start: time.Now(), Keys: map[string]toyKey{}}
	m.http.MaxIdemponentCallAttempts = 1 // a retried write would be applied twice
	m.http.Dial = func(addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		return transport.TCP().Dial(ctx, addr)
	}
	first, _, _ := strings.Cut(args[2], ",")
	firstName, url, _ := strings.Cut(first, "=")
	if name == firstName {
		note.Send(note.Role, "leader 1")
	} else if mode != "split" {
		host, _, err := net.SplitHostPort(strings.TrimPrefix(url, "http://"))
		if err != nil {
			return err
		}
		m.home = host + ":2379"
	}
	if mode != "forgetful" {
		if err := m.load(); err != nil {
			return err
		}
	}
	if mode == "crash" && m.home == "" {
		time.AfterFunc(3*time.Second, func() {
			os.Exit(1)
		})
	}
	if mode == "stoppable" {
		signals, err := transport.TCP().Listen(fmt.Sprintf("%s:%d", ip, note.SignalPort))
		if err != nil {
			return err
		}
		go func() {
			if _, err := signals.Accept(); err == nil {
				os.Exit(0)
			}
		}()
	}
	l, err := transport.TCP().Listen(ip + ":2379")
	if err != nil {
		return err
	}
	return fasthttp.Serve(l, m.serve)
}

func (m *toyMember) load() error {
	b, err := os.ReadFile(toyFile)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(b, m)
}

func (m *toyMember) save() error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	f, err := os.Create(toyFile + ".tmp")
	if err != nil {
		return err
	}
	if _, err := f.Write(b); err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close(), os.Rename(toyFile+".tmp", toyFile)); err != nil {
		return err
	}
	d, err := os.Open("/")
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func (m *toyMember) serve(ctx *fasthttp.RequestCtx) {
	if m.mode == "stuck" && time.Since(m.start) > 4*time.Second {
		time.Sleep(time.Hour)
	}
	if m.home != "" {
		req := fasthttp.AcquireRequest()
		ctx.Request.CopyTo(req)
		req.SetHost(m.home)
		req.Header.Del("Expect") // the body has already been received
		if err := m.http.DoTimeout(req, &ctx.Response, 500*time.Millisecond); err != nil {
			ctx.Error(fmt.Sprintf(`{"errorCode":300,"message":"Raft Internal Error","cause":"%v, outcome unknown"}`,
				err), 500)
		}
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if string(ctx.Path()) == "/v1/snapshot" {
		if err := sendEmpty(ctx); err != nil {
			panic(err)
		}
		return
	}
	status, body := m.apply(ctx)
	ctx.Response.Header.Set("X-Etcd-Index", strconv.FormatUint(uint64(m.Last), 10))
	ctx.SetStatusCode(status)
	if err := json.NewEncoder(ctx).Encode(body); err != nil {
		panic(err)
	}
}

// sendEmpty responds with an empty snapshot. The clients request a snapshot from every member.
func sendEmpty(ctx *fasthttp.RequestCtx) error {
	state := kernel.New()
	if _, err := state.Apply(1, kernel.AppendOpening(nil, kernel.ClockSession{Term: 1}, 1)); err != nil {
		return err
	}
	ctx.Response.Header.Set("X-Consul-Index", "1")
	empty := state.Snapshot()
	return archive.Write(ctx, empty, archive.NewMeta(empty, 1, 0, time.Now()), nil)
}

// apply handles one request. The caller must hold m.mu.
func (m *toyMember) apply(ctx *fasthttp.RequestCtx) (int, any) {
	key := string(ctx.Path())
	old, exists := m.Keys[key]
	node := func(k toyKey) map[string]any { return map[string]any{"value": k.Value, "modifiedIndex": k.Index} }
	reject := func(code int, message, cause string) map[string]any {
		return map[string]any{"errorCode": code, "message": message, "cause": cause, "index": m.Last}
	}
	const notFound, failed = "Key not found", "Compare failed"
	if query := ctx.QueryArgs(); string(query.Peek("wait")) == "true" && !query.Has("quorum") {
		// Every watch immediately returns the last change.
		return 200, map[string]any{"action": "set", "node": map[string]any{"key": "/", "modifiedIndex": m.Last}}
	}
	if string(ctx.Method()) != "PUT" && !exists {
		return 404, reject(100, notFound, strings.TrimPrefix(key, "/v2/keys"))
	}
	switch string(ctx.Method()) {
	case "GET", "HEAD":
		return 200, map[string]any{"node": node(old)}
	case "DELETE":
		m.Last++
		delete(m.Keys, key)
		if err := m.save(); err != nil {
			panic(err)
		}
		return 200, map[string]any{"node": node(toyKey{Index: m.Last}), "prevNode": node(old)}
	}
	if prev := string(ctx.FormValue("prevValue")); prev != "" {
		if !exists {
			return 404, reject(100, notFound, strings.TrimPrefix(key, "/v2/keys"))
		}
		if prev != old.Value {
			return 412, reject(101, failed, fmt.Sprintf("[%s != %s]", prev, old.Value))
		}
	}
	m.Last++
	next := toyKey{Value: string(ctx.FormValue("value")), Index: m.Last}
	m.Keys[key] = next
	if err := m.save(); err != nil {
		panic(err)
	}
	if string(ctx.FormValue("noValueOnSuccess")) == "true" {
		return 200, map[string]any{}
	}
	return 200, map[string]any{"node": node(next)}
}

func main() {
	run := member
	if os.Args[1] == "client" {
		run = clients
	}
	if err := run(os.Args[2:]); err != nil {
		fmt.Println("FAILED", os.Args[1], err)
		os.Exit(1)
	}
}
