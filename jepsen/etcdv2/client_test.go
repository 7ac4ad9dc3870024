package etcdv2_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/transport/transporttest"
)

// newClient returns a client for endpoint, and closes the client when the test ends.
func newClient(t *testing.T, endpoint string) *etcdv2.Client {
	now := int64(0)
	c := &etcdv2.Client{
		Process: 3, Dial: loopback.Dial, Endpoint: endpoint, Timeout: time.Minute, Now: func() int64 { now++; return now },
	}
	t.Cleanup(c.Close)
	return c
}

// loopback connects the clients and servers of tests that wait for no timeout. It must not be used in a bubble.
var loopback = transporttest.NewMemory().Host("127.0.0.1")

// newServer starts an HTTP server on loopback.
func newServer(t *testing.T, handler http.Handler) *httptest.Server {
	ln, err := loopback.Listen(":0")
	require.NoError(t, err)
	server := &httptest.Server{Listener: ln, Config: &http.Server{Handler: handler}}
	server.Start()
	return server
}

// Each kind of operation sends its documented request, for any key and value.
func TestOperationsSendDocumentedRequests(t *testing.T) {
	const get, put, del = "GET /v2/keys/k", "PUT /v2/keys/k", "DELETE /v2/keys/k"
	for _, c := range []struct {
		o    jepsen.Operation
		line string
		body string
	}{
		{jepsen.Operation{Op: jepsen.Read}, get + "?quorum=true", ""},
		{jepsen.Operation{Op: jepsen.LocalRead}, get, ""},
		{jepsen.Operation{Op: jepsen.List}, get + "?quorum=true&recursive=true&sorted=true", ""},
		{jepsen.Operation{Op: jepsen.LocalList}, get + "?recursive=true&sorted=true", ""},
		{jepsen.Operation{Op: jepsen.Write, Arg: "a b&c=é"}, put, "value=a+b%26c%3D%C3%A9"},
		{jepsen.Operation{Op: jepsen.Write, Arg: "v", TTL: 5}, put, "value=v&ttl=5"},
		{jepsen.Operation{Op: jepsen.Create, Arg: "v", TTL: 5}, put, "value=v&prevExist=false&ttl=5"},
		{jepsen.Operation{Op: jepsen.Update, Arg: "v"}, put, "value=v&prevExist=true"},
		{jepsen.Operation{Op: jepsen.CAS, Arg: "v", Condition: jepsen.Condition{Prev: "u"}}, put, "value=v&prevValue=u"},
		{jepsen.Operation{
			Op:        jepsen.CAS,
			Arg:       "v",
			Condition: jepsen.Condition{Prev: "u", PrevIndex: 7},
		}, put, "value=v&prevValue=u&prevIndex=7"},
		{jepsen.Operation{Op: jepsen.Refresh, TTL: 3}, put, "refresh=true&prevExist=true&ttl=3"},
		{jepsen.Operation{Op: jepsen.Delete}, del, ""},
		{jepsen.Operation{Op: jepsen.CAD, Condition: jepsen.Condition{Prev: "u"}}, del + "?prevValue=u", ""},
		{jepsen.Operation{Op: jepsen.CAD, Condition: jepsen.Condition{PrevIndex: 7}}, del + "?prevIndex=7", ""},
		{jepsen.Operation{Op: jepsen.InOrder, Arg: "v"}, "POST /v2/keys/k", "value=v"},
		{jepsen.Operation{Op: jepsen.MakeDir, TTL: 2}, put, "dir=true&prevExist=false&ttl=2"},
		{jepsen.Operation{Op: jepsen.RemoveDir}, del + "?dir=true", ""},
		{jepsen.Operation{Op: jepsen.RemoveAll}, del + "?recursive=true", ""},
		{jepsen.Operation{Op: jepsen.Watch}, get + "?wait=true", ""},
		{jepsen.Operation{
			Op:           jepsen.Watch,
			WatchOptions: jepsen.WatchOptions{WaitIndex: 9, Recursive: true},
		}, get + "?wait=true&recursive=true&waitIndex=9", ""},
		{jepsen.Operation{
			Op:           jepsen.Stream,
			WatchOptions: jepsen.WatchOptions{WaitIndex: 9},
		}, get + "?wait=true&stream=true&waitIndex=9", ""},
		{jepsen.Operation{Op: jepsen.Read, Key: "/é x?y"}, "GET /v2/keys/%C3%A9%20x%3Fy?quorum=true", ""},
	} {
		var line, body, host string
		srv := newServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			b, _ := io.ReadAll(r.Body)
			line = r.Method + " " + r.RequestURI
			body = string(b)
			host = r.Host
			_, _ = io.WriteString(w, `{"action":"x","node":{"key":"/k"}}`)
		}))
		if c.o.Key == "" {
			c.o.Key = "/k"
		}
		cl := newClient(t, srv.URL+"/")
		o := cl.Do(context.Background(), c.o)
		cl.Close()
		srv.Close()
		assert.Equal(t, jepsen.OK, o.Outcome, o.Error)
		assert.Equal(t, c.line, line)
		assert.Equal(t, c.body, body)
		assert.Equal(t, strings.TrimPrefix(srv.URL, "http://"), host)
		assert.Equal(t, 3, o.Process)
		assert.Equal(t, srv.URL+"/", o.Member)
	}
}

// Invalid operations are not sent.
func TestInvalidOperationsAreNotSent(t *testing.T) {
	for _, c := range []struct {
		endpoint string
		o        jepsen.Operation
	}{
		{"http://127.0.0.1:1", jepsen.Operation{Op: "jump", Key: "/k"}},
		{"http://127.0.0.1:1", jepsen.Operation{Op: jepsen.CAS, Key: "/k", Arg: "v"}},
		{"http://127.0.0.1:1", jepsen.Operation{Op: jepsen.CAD, Key: "/k"}},
		{"http://127.0.0.1:1", jepsen.Operation{Op: jepsen.Write, Key: "k"}},
		{"https://127.0.0.1:1", jepsen.Operation{Op: jepsen.Write, Key: "/k"}},
		{"http://", jepsen.Operation{Op: jepsen.Write, Key: "/k"}},
		{"http://127.0.0.1:1/v2", jepsen.Operation{Op: jepsen.Write, Key: "/k"}},
	} {
		cl := newClient(t, c.endpoint)
		cl.Dial = func(context.Context, string) (net.Conn, error) {
			t.Errorf("%+v: dials", c.o)
			return nil, io.EOF
		}
		o := cl.Do(context.Background(), c.o)
		assert.Equal(t, jepsen.Fail, o.Outcome)
		assert.NotEmpty(t, o.Error)
	}
}

func text(s string) *string { return &s }

// All response fields are recorded, including for rejections.
func TestResponseFieldsAreRecorded(t *testing.T) {
	type op = jepsen.Operation
	const node = `"node":{"key":"/k","value":"v","modifiedIndex":7,"createdIndex":5,"ttl":3,"expiration":"1970-01-01T00:00:01.000000002Z"}`
	const prev = `,"prevNode":{"key":"/k","value":"u","modifiedIndex":6,"createdIndex":4,"ttl":1,"expiration":"1970-01-01T00:00:00.5Z"}`
	alone := jepsen.Details{Expires: 1e9 + 2}
	both := jepsen.Details{Expires: 1e9 + 2, PrevCreated: 4, PrevTTL: 1, PrevExpires: 5e8}
	for _, c := range []struct {
		name    string
		status  int
		body    string
		request op
		want    op
	}{
		{name: "read", status: 200, body: `{"action":"get",` + node + `}`, request: op{Op: jepsen.Read},
			want: op{
				Outcome: jepsen.OK,
				Result:  "v",
				NodeResult: jepsen.NodeResult{
					Action:        "get",
					ModifiedIndex: 7,
					CreatedIndex:  5,
					TTLLeft:       3,
					Details:       alone,
				},
				Response: jepsen.Response{EtcdIndex: 9},
			}},
		{
			name:    "read of a directory",
			status:  200,
			body:    `{"action":"get","node":{"key":"/k","dir":true,"nodes":[{"key":"/k/a"}],"modifiedIndex":7,"createdIndex":7}}`,
			request: op{Op: jepsen.Read},
			want: op{
				Outcome:    jepsen.OK,
				NodeResult: jepsen.NodeResult{Action: "get", Dir: true, ModifiedIndex: 7, CreatedIndex: 7},
				Response:   jepsen.Response{EtcdIndex: 9},
				Contents:   jepsen.Contents{Nodes: []jepsen.ListedNode{{Key: "/k/a"}}},
			},
		},
		{
			name:    "absent",
			status:  404,
			body:    `{"errorCode":100,"message":"Key not found","cause":"/k","index":9}`,
			request: op{Op: jepsen.LocalRead},
			want: op{
				Outcome:    jepsen.OK,
				NodeResult: jepsen.NodeResult{Missing: true},
				Response:   jepsen.Response{ErrorCode: 100, EtcdIndex: 9},
			},
		},
		{
			name:   "list",
			status: 200,
			body: `{"action":"get","node":{"dir":true,"nodes":[{"key":"/a","dir":true,"nodes":[{"key":"/a/z","value":"1","modifiedIndex":8,"createdIndex":4,"ttl":2}],` +
				`"modifiedIndex":4,"createdIndex":4},{"key":"/a!","value":"2","modifiedIndex":6,"createdIndex":6}]}}`,
			request: op{Op: jepsen.List, Key: "/"},
			want: op{
				Outcome:    jepsen.OK,
				NodeResult: jepsen.NodeResult{Action: "get", Dir: true},
				Response:   jepsen.Response{EtcdIndex: 9},
				Contents: jepsen.Contents{
					Nodes: []jepsen.ListedNode{
						{Key: "/a", Dir: true, ModifiedIndex: 4, CreatedIndex: 4},
						{Key: "/a!", Value: "2", ModifiedIndex: 6, CreatedIndex: 6},
						{Key: "/a/z", Value: "1", ModifiedIndex: 8, CreatedIndex: 4, TTLLeft: 2},
					},
				},
			},
		},
		{
			name:    "list that is not sorted",
			status:  200,
			body:    `{"action":"get","node":{"dir":true,"nodes":[{"key":"/a","dir":true,"nodes":[{"key":"/a/z"},{"key":"/a/y"}]},{"key":"/b"}]}}`,
			request: op{Op: jepsen.List, Key: "/"},
			want: op{
				Outcome:    jepsen.OK,
				NodeResult: jepsen.NodeResult{Action: "get", Dir: true},
				Response:   jepsen.Response{EtcdIndex: 9},
				Contents: jepsen.Contents{
					Unsorted: true,
					Nodes: []jepsen.ListedNode{
						{Key: "/a", Dir: true}, {Key: "/a/y"}, {Key: "/a/z"}, {Key: "/b"}},
				},
			},
		},
		{name: "list of a key", status: 200, body: `{"action":"get",` + node + `}`, request: op{Op: jepsen.LocalList},
			want: op{
				Outcome: jepsen.OK,
				Result:  "v",
				NodeResult: jepsen.NodeResult{
					Action:        "get",
					ModifiedIndex: 7,
					CreatedIndex:  5,
					TTLLeft:       3,
					Details:       alone,
				},
				Response: jepsen.Response{EtcdIndex: 9},
			}},
		{name: "write", status: 200, body: `{"action":"set",` + node + prev + `}`, request: op{Op: jepsen.Write, Arg: "v"},
			want: op{
				Outcome: jepsen.OK,
				Result:  "u",
				NodeResult: jepsen.NodeResult{
					Action:        "set",
					ModifiedIndex: 7,
					CreatedIndex:  5,
					PrevModified:  6,
					TTLLeft:       3,
					Details:       both,
				},
				Response: jepsen.Response{EtcdIndex: 9},
			}},
		{name: "swap", status: 200, body: `{"action":"compareAndSwap",` + node + prev + `}`, request: op{
			Op:        jepsen.CAS,
			Arg:       "v",
			Condition: jepsen.Condition{Prev: "u"},
		},
			want: op{
				Outcome: jepsen.OK,
				Result:  "u",
				NodeResult: jepsen.NodeResult{
					Action:        "compareAndSwap",
					ModifiedIndex: 7,
					CreatedIndex:  5,
					PrevModified:  6,
					TTLLeft:       3,
					Details:       both,
				},
				Response: jepsen.Response{EtcdIndex: 9},
			}},
		{
			name:   "refresh",
			status: 200,
			body: `{"action":"update","node":{"key":"/k","value":"u","modifiedIndex":7,"createdIndex":5,"ttl":3}` +
				prev + `}`,
			request: op{Op: jepsen.Refresh, TTL: 3},
			want: op{
				Outcome: jepsen.OK,
				Result:  "u",
				NodeResult: jepsen.NodeResult{
					Action:        "update",
					ModifiedIndex: 7,
					CreatedIndex:  5,
					PrevModified:  6,
					TTLLeft:       3,
					Details:       jepsen.Details{PrevCreated: 4, PrevTTL: 1, PrevExpires: 5e8},
				},
				Response: jepsen.Response{EtcdIndex: 9},
			},
		},
		{
			name:    "a refresh changes the value",
			status:  200,
			body:    `{"action":"update",` + node + prev + `}`,
			request: op{Op: jepsen.Refresh, TTL: 3},
			want: op{
				Outcome: jepsen.OK,
				Result:  "u",
				NodeResult: jepsen.NodeResult{
					Action:        "update",
					Echoed:        text("v"),
					ModifiedIndex: 7,
					CreatedIndex:  5,
					PrevModified:  6,
					TTLLeft:       3,
					Details:       both,
				},
				Response: jepsen.Response{EtcdIndex: 9},
			},
		},
		{
			name:    "another value",
			status:  200,
			body:    `{"action":"compareAndSwap",` + node + prev + `}`,
			request: op{Op: jepsen.CAS, Arg: "w", Condition: jepsen.Condition{Prev: "u"}},
			want: op{
				Outcome: jepsen.OK,
				Result:  "u",
				NodeResult: jepsen.NodeResult{
					Action:        "compareAndSwap",
					Echoed:        text("v"),
					ModifiedIndex: 7,
					CreatedIndex:  5,
					PrevModified:  6,
					TTLLeft:       3,
					Details:       both,
				},
				Response: jepsen.Response{EtcdIndex: 9},
			},
		},
		{
			name:    "no value, no key",
			status:  201,
			body:    `{"action":"create","node":{"modifiedIndex":7}}`,
			request: op{Op: jepsen.Create, Arg: "w"},
			want: op{
				Outcome:    jepsen.OK,
				NodeResult: jepsen.NodeResult{Action: "create", Echoed: text(""), Node: "/", ModifiedIndex: 7},
				Response:   jepsen.Response{EtcdIndex: 9},
			},
		},
		{name: "a deleted node has a value", status: 200, body: `{"action":"delete",` + node + prev + `}`, request: op{Op: jepsen.Delete},
			want: op{
				Outcome: jepsen.OK,
				Result:  "u",
				NodeResult: jepsen.NodeResult{
					Action:        "delete",
					Echoed:        text("v"),
					ModifiedIndex: 7,
					CreatedIndex:  5,
					PrevModified:  6,
					TTLLeft:       3,
					Details:       both,
				},
				Response: jepsen.Response{EtcdIndex: 9},
			}},
		{
			name:    "created, but with a prevNode",
			status:  200,
			body:    `{"action":"create","node":{"key":"/k","value":"w","modifiedIndex":7}}`,
			request: op{Op: jepsen.Create, Arg: "w"},
			want: op{
				Outcome:    jepsen.OK,
				Response:   jepsen.Response{Status: 200, EtcdIndex: 9},
				NodeResult: jepsen.NodeResult{Action: "create", ModifiedIndex: 7},
			},
		},
		{
			name:    "replaced, but without a prevNode",
			status:  201,
			body:    `{"action":"set",` + node + prev + `}`,
			request: op{Op: jepsen.Write, Arg: "v"},
			want: op{
				Outcome:  jepsen.OK,
				Result:   "u",
				Response: jepsen.Response{Status: 201, EtcdIndex: 9},
				NodeResult: jepsen.NodeResult{
					Action:        "set",
					ModifiedIndex: 7,
					CreatedIndex:  5,
					PrevModified:  6,
					TTLLeft:       3,
					Details:       both,
				},
			},
		},
		{
			name:    "absent, and forbidden",
			status:  403,
			body:    `{"errorCode":100,"message":"Key not found","cause":"/k","index":9}`,
			request: op{Op: jepsen.Read},
			want: op{
				Outcome:    jepsen.OK,
				Response:   jepsen.Response{Status: 403, ErrorCode: 100, EtcdIndex: 9},
				NodeResult: jepsen.NodeResult{Missing: true},
			},
		},
		{
			name:    "in order",
			status:  201,
			body:    `{"action":"create","node":{"key":"/k/00007","value":"v","modifiedIndex":7,"createdIndex":7}}`,
			request: op{Op: jepsen.InOrder, Arg: "v"},
			want: op{
				Outcome: jepsen.OK,
				NodeResult: jepsen.NodeResult{
					Action:        "create",
					Node:          "/k/00007",
					ModifiedIndex: 7,
					CreatedIndex:  7,
				},
				Response: jepsen.Response{EtcdIndex: 9},
			},
		},
		{
			name:    "delete",
			status:  200,
			body:    `{"action":"delete","node":{"key":"/k","dir":true,"modifiedIndex":7,"createdIndex":5},"prevNode":{"key":"/k","dir":true,"modifiedIndex":5,"createdIndex":5}}`,
			request: op{Op: jepsen.RemoveAll},
			want: op{
				Outcome: jepsen.OK,
				NodeResult: jepsen.NodeResult{
					Action:        "delete",
					Dir:           true,
					ModifiedIndex: 7,
					CreatedIndex:  5,
					PrevModified:  5,
					Details:       jepsen.Details{PrevDir: true, PrevCreated: 5},
				},
				Response: jepsen.Response{EtcdIndex: 9},
			},
		},
		{
			name:    "value mismatch",
			status:  412,
			body:    `{"errorCode":101,"message":"Compare failed","cause":"[u != w]","index":9}`,
			request: op{Op: jepsen.CAD, Condition: jepsen.Condition{Prev: "u"}},
			want: op{
				Outcome:  jepsen.Fail,
				Error:    "Compare failed",
				Result:   "w",
				Response: jepsen.Response{ErrorCode: 101, EtcdIndex: 9},
			},
		},
		{
			name:    "index mismatch",
			status:  412,
			body:    `{"errorCode":101,"message":"Compare failed","cause":"[4 != 6]","index":9}`,
			request: op{Op: jepsen.CAS, Arg: "v", Condition: jepsen.Condition{PrevIndex: 4}},
			want: op{
				Outcome:    jepsen.Fail,
				Error:      "Compare failed",
				Response:   jepsen.Response{ErrorCode: 101, EtcdIndex: 9},
				NodeResult: jepsen.NodeResult{PrevModified: 6},
			},
		},
		{
			name:    "value and index mismatch",
			status:  412,
			body:    `{"errorCode":101,"message":"Compare failed","cause":"[u != w] [4 != 6]","index":9}`,
			request: op{Op: jepsen.CAS, Arg: "v", Condition: jepsen.Condition{Prev: "u", PrevIndex: 4}},
			want: op{
				Outcome:    jepsen.Fail,
				Error:      "Compare failed",
				Result:     "w",
				Response:   jepsen.Response{ErrorCode: 101, EtcdIndex: 9},
				NodeResult: jepsen.NodeResult{PrevModified: 6},
			},
		},
		{
			name:    "both compared, value mismatch",
			status:  412,
			body:    `{"errorCode":101,"message":"Compare failed","cause":"[u != w]","index":9}`,
			request: op{Op: jepsen.CAD, Condition: jepsen.Condition{Prev: "u", PrevIndex: 4}},
			want: op{
				Outcome:  jepsen.Fail,
				Error:    "Compare failed",
				Result:   "w",
				Response: jepsen.Response{ErrorCode: 101, EtcdIndex: 9},
			},
		},
		{
			name:    "both compared, index mismatch",
			status:  412,
			body:    `{"errorCode":101,"message":"Compare failed","cause":"[4 != 6]","index":9}`,
			request: op{Op: jepsen.CAD, Condition: jepsen.Condition{Prev: "u", PrevIndex: 4}},
			want: op{
				Outcome:    jepsen.Fail,
				Error:      "Compare failed",
				Response:   jepsen.Response{ErrorCode: 101, EtcdIndex: 9},
				NodeResult: jepsen.NodeResult{PrevModified: 6},
			},
		},
		{
			name:    "exists",
			status:  412,
			body:    `{"errorCode":105,"message":"Key already exists","cause":"/k","index":9}`,
			request: op{Op: jepsen.Create, Arg: "v"},
			want:    op{Outcome: jepsen.Fail, Error: "Key already exists", Response: jepsen.Response{ErrorCode: 105, EtcdIndex: 9}},
		},
		{
			name:    "missing",
			status:  404,
			body:    `{"errorCode":100,"message":"Key not found","cause":"/k","index":9}`,
			request: op{Op: jepsen.Refresh, TTL: 1},
			want: op{
				Outcome:    jepsen.Fail,
				Error:      "Key not found",
				NodeResult: jepsen.NodeResult{Missing: true},
				Response:   jepsen.Response{ErrorCode: 100, EtcdIndex: 9},
			},
		},
		{
			name:    "history cleared",
			status:  400,
			body:    `{"errorCode":401,"message":"The event in requested index is outdated and cleared","cause":"the requested history has been cleared [5/2]","index":9}`,
			request: op{Op: jepsen.Watch, WatchOptions: jepsen.WatchOptions{WaitIndex: 2}},
			want: op{
				Outcome:    jepsen.Fail,
				Error:      "The event in requested index is outdated and cleared",
				Response:   jepsen.Response{ErrorCode: 401, EtcdIndex: 9},
				NodeResult: jepsen.NodeResult{PrevModified: 5},
			},
		},
		{
			name:    "a directory is missing",
			status:  404,
			body:    `{"errorCode":100,"message":"Key not found","cause":"/a","index":9}`,
			request: op{Op: jepsen.Read, Key: "/a/b"},
			want: op{
				Outcome:    jepsen.OK,
				NodeResult: jepsen.NodeResult{Missing: true, Node: "/a"},
				Response:   jepsen.Response{ErrorCode: 100, EtcdIndex: 9},
			},
		},
		{name: "polled", status: 200, body: `{"action":"set",` + node + prev + `}`, request: op{
			Op:           jepsen.Watch,
			WatchOptions: jepsen.WatchOptions{WaitIndex: 2},
		},
			want: op{
				Outcome:  jepsen.OK,
				Response: jepsen.Response{EtcdIndex: 9},
				Contents: jepsen.Contents{
					Events: []jepsen.Event{
						{Index: 7, Action: "set", Key: "/k", Value: "v", CreatedIndex: 5, PrevIndex: 6, PrevValue: "u", TTLLeft: 3, Details: both}},
				},
			}},
		{name: "poll ended", status: 200, body: ``, request: op{
			Op:           jepsen.Watch,
			WatchOptions: jepsen.WatchOptions{WaitIndex: 2},
		}, want: op{
			Outcome:  jepsen.OK,
			Response: jepsen.Response{EtcdIndex: 9},
		}},
		{
			name:    "too many watchers",
			status:  200,
			body:    `{"action":"set",` + node + `}{"action":"expire","node":{"key":"/k","dir":true,"modifiedIndex":8}}`,
			request: op{Op: jepsen.Watch},
			want: op{
				Outcome:  jepsen.OK,
				Response: jepsen.Response{EtcdIndex: 9},
				Contents: jepsen.Contents{
					Events: []jepsen.Event{
						{Index: 7, Action: "set", Key: "/k", Value: "v", CreatedIndex: 5, TTLLeft: 3, Details: alone},
						{Index: 8, Action: "expire", Key: "/k", Dir: true},
					},
				},
			},
		},
	} {
		for _, header := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s %t", c.name, header), func(t *testing.T) {
				srv := newServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("X-Raft-Index", "30")
					w.Header().Set("X-Raft-Term", "2")
					if header {
						w.Header().Set("X-Etcd-Index", "9")
					}
					w.Header().Set("Content-Type", "application/json")
					w.Header().Set("X-Etcd-Cluster-Id", "1")
					w.WriteHeader(c.status)
					_, _ = io.WriteString(w, c.body)
				}))
				defer srv.Close()
				if c.request.Key == "" {
					c.request.Key = "/k"
				}
				cl := newClient(t, srv.URL)
				got := cl.Do(context.Background(), c.request)
				want := c.want
				if !header && c.status >= 400 {
					want.Malformed = "the index in the body is 9, but X-Etcd-Index is 0"
				}
				want.Process = 3
				want.Call = 1
				want.Return = 2
				want.Member = srv.URL
				want.RaftIndex = 30
				want.RaftTerm = 2
				if !header && c.status < 400 {
					want.EtcdIndex = 0
				}
				want.Op = c.request.Op
				want.Key = c.request.Key
				want.Arg = c.request.Arg
				want.Prev = c.request.Prev
				want.PrevIndex = c.request.PrevIndex
				want.TTL = c.request.TTL
				want.WaitIndex = c.request.WaitIndex
				assert.Equal(t, want, got)
			})
		}
	}
}

// An operation fails only if it definitely had no effect.
func TestOperationIsRecordedAsFailedOnlyIfItHadNoEffect(t *testing.T) {
	respond := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}
	hangUpAfter := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = io.WriteString(w, body)
		}
	}
	hangUp := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	silence := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // otherwise the server would not notice that the client has disconnected
		<-r.Context().Done()
	})
	const ok = `{"action":"update","node":{"value":"v","modifiedIndex":7}}`
	for _, c := range []struct {
		name               string
		h                  http.HandlerFunc
		write, read, watch jepsen.Outcome
		code, status       int
	}{
		{name: "no listener", write: jepsen.Fail, read: jepsen.Fail, watch: jepsen.Fail},
		{name: "done", h: respond(200, ok), write: jepsen.OK, read: jepsen.OK, watch: jepsen.OK},
		{name: "cut off", h: hangUpAfter(ok[:20]), write: jepsen.Unknown, read: jepsen.Fail, watch: jepsen.Fail},
		{name: "truncated response", h: respond(200, ok[:20]), write: jepsen.Unknown, read: jepsen.Fail, watch: jepsen.Fail, status: 200},
		{
			name:  "in time",
			h:     respond(500, `{"errorCode":300,"cause":"request timed out, outcome unknown"}`),
			write: jepsen.Unknown,
			read:  jepsen.Fail,
			watch: jepsen.Fail,
			code:  300,
		},
		{name: "a panic", h: respond(500, "internal error\n"), write: jepsen.Unknown, read: jepsen.Fail, watch: jepsen.Fail, status: 500},
		{
			name:  "no leader",
			h:     respond(500, `{"errorCode":300,"message":"Raft Internal Error"}`),
			write: jepsen.Fail,
			read:  jepsen.Fail,
			watch: jepsen.Fail,
			code:  300,
		},
		{
			name:   "no place",
			h:      respond(503, "too many connections; try again later\n"),
			write:  jepsen.Fail,
			read:   jepsen.Fail,
			watch:  jepsen.Fail,
			status: 503,
		},
		{
			name:   "not the API",
			h:      respond(404, "404 page not found\n"),
			write:  jepsen.Fail,
			read:   jepsen.Fail,
			watch:  jepsen.Fail,
			status: 404,
		},
		{name: "nothing", h: respond(204, ""), write: jepsen.Unknown, read: jepsen.Fail, watch: jepsen.Fail, status: 204},
		{name: "no node", h: respond(200, `{}`), write: jepsen.Unknown, read: jepsen.Fail, watch: jepsen.Fail, status: 200},
		{name: "no JSON", h: respond(200, `set`), write: jepsen.Unknown, read: jepsen.Fail, watch: jepsen.Fail, status: 200},
		{
			name:  "too long",
			h:     respond(200, `{"action":"`+strings.Repeat("x", 33<<20)),
			write: jepsen.Unknown,
			read:  jepsen.Fail,
			watch: jepsen.OK,
		},
		{
			name:  "absent",
			h:     respond(404, `{"errorCode":100,"message":"Key not found"}`),
			write: jepsen.Fail,
			read:  jepsen.OK,
			watch: jepsen.Fail,
			code:  100,
		},
		{
			name:  "refused",
			h:     respond(403, `{"errorCode":102,"message":"Not a file"}`),
			write: jepsen.Fail,
			read:  jepsen.Fail,
			watch: jepsen.Fail,
			code:  102,
		},
		{name: "hung up", h: hangUp, write: jepsen.Unknown, read: jepsen.Fail, watch: jepsen.Fail},
		{name: "no response", h: silence, write: jepsen.Unknown, read: jepsen.Fail, watch: jepsen.Fail},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := transporttest.NewMemory()
				if c.h != nil {
					ln, err := network.Host("m").Listen("m:1")
					require.NoError(t, err)
					srv := &http.Server{Handler: c.h}
					go func() { _ = srv.Serve(ln) }()
					defer srv.Close()
				}
				cl := newClient(t, "http://m:1")
				cl.Dial = network.Host("c").Dial
				var h jepsen.History
				for _, k := range []jepsen.Kind{
					jepsen.Write, jepsen.Create, jepsen.Update, jepsen.CAS, jepsen.Refresh, jepsen.Delete, jepsen.CAD,
					jepsen.InOrder, jepsen.MakeDir, jepsen.RemoveDir, jepsen.RemoveAll,
					jepsen.Read, jepsen.LocalRead, jepsen.List, jepsen.LocalList, jepsen.Watch, jepsen.Stream,
				} {
					if slow := c.name == "no response" || c.name == "too long"; slow && k != jepsen.Write &&
						k != jepsen.Read && k != jepsen.Watch {
						continue
					}
					o := cl.Do(context.Background(), jepsen.Operation{Op: k, Key: "/k", Arg: "v", Condition: jepsen.Condition{Prev: "u"}})
					want := c.read
					if !k.Reads() {
						want = c.write
					} else if k == jepsen.Watch || k == jepsen.Stream {
						want = c.watch
					}
					assert.Equal(t, want, o.Outcome, "%s: %s", k, o.Error)
					assert.Equal(t, c.code, o.ErrorCode)
					assert.Equal(t, c.name == "no response", o.GaveUp)
					if k != jepsen.Watch && k != jepsen.Stream || c.name != "truncated response" {
						// A watch may end this way normally.
						assert.Equal(t, c.status, o.Status, k)
					}
					h = append(h, o)
				}
				assert.NoError(t, h.Validate())
			})
		})
	}
}

// script is a server with handwritten responses.
type script struct {
	url      string
	accepted atomic.Int32
}

// newScript calls f for each connection and then closes it.
func newScript(t *testing.T, f func(c net.Conn, number int)) *script {
	ln, err := loopback.Listen(":0")
	require.NoError(t, err)
	s := &script{url: "http://" + ln.Addr().String()}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			f(c, int(s.accepted.Add(1)))
			_ = c.Close()
		}
	}()
	t.Cleanup(func() {
		_ = ln.Close()
		<-done
	})
	return s
}

// newPipeClient returns a client for use in a synctest bubble. For each connection, it reads a request, calls serve,
// and closes the connection.
func newPipeClient(t *testing.T, serve func(net.Conn)) *etcdv2.Client {
	cl := newClient(t, "http://m:1")
	cl.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close()
			readRequest(theirs)
			serve(theirs)
		}()
		return ours, nil
	}
	return cl
}

// readRequest reads one request without a body from c.
func readRequest(c net.Conn) string {
	var b []byte
	for one := make([]byte, 1); !strings.HasSuffix(string(b), "\r\n\r\n"); {
		if n, err := c.Read(one); n == 0 || err != nil {
			return ""
		}
		b = append(b, one[0])
	}
	return string(b)
}

func say(c net.Conn, text string) { _, _ = io.WriteString(c, text) }

const (
	found = `{"action":"get","node":{"key":"/k","value":"v","modifiedIndex":7,"createdIndex":7}}`
	whole = "HTTP/1.1 200 OK\r\nX-Etcd-Index: 9\r\nX-Etcd-Cluster-Id: 1\r\nContent-Type: application/json\r\nContent-Length: 83\r\n\r\n" + found
)

// The client reuses one connection per endpoint.
func TestConnectionsAreReused(t *testing.T) {
	serve := func(c net.Conn, _ int) {
		for readRequest(c) != "" {
			say(c, whole)
		}
	}
	a := newScript(t, serve)
	b := newScript(t, serve)
	cl := newClient(t, a.url)
	for range 3 {
		for _, s := range []*script{a, b} {
			cl.Endpoint = s.url
			o := cl.Do(context.Background(), jepsen.Operation{Op: jepsen.Read, Key: "/k"})
			require.Equal(t, jepsen.OK, o.Outcome, o.Error)
			o = cl.Do(context.Background(), jepsen.Operation{Op: jepsen.Watch, Key: "/k"})
			require.Len(t, o.Events, 1, o.Error)
		}
	}
	cl.Close()
	assert.EqualValues(t, 1, a.accepted.Load())
	assert.EqualValues(t, 1, b.accepted.Load())
}

// An operation on a stale connection fails and is not retried. The next operation uses a new connection.
func TestStaleConnectionFailsWithoutRetry(t *testing.T) {
	for _, c := range []struct {
		kind jepsen.Kind
		want jepsen.Outcome
	}{{jepsen.Delete, jepsen.Unknown}, {jepsen.Read, jepsen.Fail}, {jepsen.Watch, jepsen.Fail}} {
		hungUp := make(chan struct{})
		s := newScript(t, func(conn net.Conn, number int) {
			readRequest(conn)
			if number < 3 {
				say(conn, whole)
			}
			if number == 1 {
				_ = conn.Close()
				close(hungUp)
			}
		})
		cl := newClient(t, s.url)
		request := jepsen.Operation{Op: c.kind, Key: "/k"}
		require.Equal(t, jepsen.OK, cl.Do(context.Background(), request).Outcome)
		<-hungUp
		o := cl.Do(context.Background(), request)
		assert.Equal(t, c.want, o.Outcome)
		assert.NotEmpty(t, o.Error)
		assert.True(t, o.KeptConn)
		assert.EqualValues(t, 1, s.accepted.Load(), "retried")
		assert.Equal(t, jepsen.OK, cl.Do(context.Background(), request).Outcome)
		cl.Close()
		o = cl.Do(context.Background(), request)
		assert.Equal(t, c.want, o.Outcome)
		assert.False(t, o.KeptConn, "a new connection was closed without a response")
		cl.Close()
	}
}

func TestBootstrapStateAloneIsNotRecordedAsServed(t *testing.T) {
	for body, want := range map[string]jepsen.Outcome{
		`{"bootstrap_status":{"state":"joining_cluster"}}`:                      jepsen.Fail,
		`{"bootstrap_status":{"state":"joining_cluster"},"local_node_info":{}}`: jepsen.OK,
	} {
		server := newServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body+"\n") }))
		t.Cleanup(server.Close)
		o := newClient(t, server.URL).Do(t.Context(), jepsen.Operation{Op: jepsen.Manage, Key: "GET /v1/bootstrap"})
		assert.Equal(t, want, o.Outcome, body)
	}
}

// A connection is not reused after "Connection: close".
func TestConnectionCloseHeaderPreventsReuse(t *testing.T) {
	s := newScript(t, func(c net.Conn, _ int) {
		readRequest(c)
		say(c, strings.Replace(whole, "\r\n", "\r\nConnection: close\r\n", 1))
	})
	cl := newClient(t, s.url)
	for range 2 {
		o := cl.Do(context.Background(), jepsen.Operation{Op: jepsen.Delete, Key: "/k"})
		assert.Equal(t, jepsen.OK, o.Outcome, o.Error)
	}
	assert.EqualValues(t, 2, s.accepted.Load())
}

const head = "HTTP/1.1 200 OK\r\nX-Etcd-Index: 9\r\nX-Etcd-Cluster-Id: 1\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n"

func chunk(body string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(body), body) }

// A watch ends successfully on a timeout, on cancellation, or after the final chunk. The events of a stream are kept
// regardless of how it ended.
func TestEndedWatchKeepsItsEvents(t *testing.T) {
	event := func(i int) string {
		return fmt.Sprintf(`{"action":"set","node":{"key":"/k","value":"v","modifiedIndex":%d,"createdIndex":%d}}`+"\n",
			i, i)
	}
	wait := func(c net.Conn) { _, _ = c.Read(make([]byte, 1)) } // wait until the client disconnects
	for _, c := range []struct {
		name   string
		serve  func(net.Conn)
		want   jepsen.Outcome
		events int
		index  uint64
		broken bool
	}{
		{name: "timeout", serve: func(c net.Conn) { say(c, head); wait(c) }, want: jepsen.OK, index: 9},
		{name: "timeout before the headers", serve: wait, want: jepsen.Fail, broken: true},
		{
			name:   "timeout between events",
			serve:  func(c net.Conn) { say(c, head+chunk(event(7))); say(c, chunk(event(8))); wait(c) },
			want:   jepsen.OK,
			events: 2,
			index:  9,
		},
		{
			name:   "timeout within an event",
			serve:  func(c net.Conn) { say(c, head+chunk(event(7)+event(8)[:20])); wait(c) },
			want:   jepsen.OK,
			events: 1,
			index:  9,
		},
		{name: "ended", serve: func(c net.Conn) { say(c, head+"0\r\n\r\n") }, want: jepsen.OK, index: 9},
		{
			name:   "ended later",
			serve:  func(c net.Conn) { say(c, head+chunk(event(7)+event(8))+"0\r\n\r\n") },
			want:   jepsen.OK,
			events: 2,
			index:  9,
		},
		{name: "broken", serve: func(c net.Conn) { say(c, head) }, want: jepsen.Fail, index: 9, broken: true},
		{
			name:   "broken later",
			serve:  func(c net.Conn) { say(c, head+chunk(event(7))) },
			want:   jepsen.OK,
			events: 1,
			index:  9,
			broken: true,
		},
		{
			name:   "disconnected within an event",
			serve:  func(c net.Conn) { say(c, head+chunk(event(7))+chunk(event(8)[:20])) },
			want:   jepsen.OK,
			events: 1,
			index:  9,
			broken: true,
		},
		{name: "truncated rejection", serve: func(c net.Conn) {
			say(c, "HTTP/1.1 400 Bad Request\r\nX-Etcd-Index: 9\r\nX-Etcd-Cluster-Id: 1\r\nContent-Type: application/json\r\nContent-Length: 90\r\n\r\n{")
		}, want: jepsen.Fail, broken: true},
		{
			name:   "not an event",
			serve:  func(c net.Conn) { say(c, head+chunk("{}")) },
			want:   jepsen.Fail,
			index:  9,
			broken: true,
		},
		{name: "not chunked", serve: func(c net.Conn) {
			say(c, "HTTP/1.1 200 OK\r\nX-Etcd-Index: 9\r\nX-Etcd-Cluster-Id: 1\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n"+event(7))
		}, want: jepsen.OK, events: 1, index: 9},
		{name: "without end", serve: func(c net.Conn) {
			say(c, head)
			for i := 0; ; i++ {
				if _, err := io.WriteString(c, chunk(event(i+10))); err != nil {
					return
				}
			}
		}, want: jepsen.OK, events: -1, index: 9},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := newPipeClient(t, c.serve)
				cl.WatchTimeout = time.Minute
				o := cl.Do(context.Background(), jepsen.Operation{Op: jepsen.Stream, Key: "/k"})
				cl.Close()
				assert.Equal(t, c.want, o.Outcome, o.Error)
				assert.Equal(t, c.index, o.EtcdIndex)
				assert.Equal(t, c.broken, o.Error != "", o.Error)
				assert.Len(t, o.EventsAt, len(o.Events))
				if c.events >= 0 {
					assert.Len(t, o.Events, c.events)
				} else {
					assert.Greater(t, len(o.Events), 1000)
					var line strings.Builder
					require.NoError(t, jepsen.History{o}.Encode(&line))
					assert.Less(t, line.Len(), jepsen.MaxLineBytes)
				}
			})
		})
	}
}

// Cancellation or a connection timeout aborts any operation immediately.
func TestCancelAbortsOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := newPipeClient(t, func(c net.Conn) { _, _ = c.Read(make([]byte, 1)) })
		cl.Timeout = time.Hour
		ctx, cancel := context.WithCancel(context.Background())
		timer := time.AfterFunc(50*time.Millisecond, cancel)
		defer timer.Stop()
		assert.Equal(t, jepsen.Unknown, cl.Do(ctx, jepsen.Operation{Op: jepsen.Delete, Key: "/k"}).Outcome)
		assert.Equal(t, jepsen.Fail, cl.Do(ctx, jepsen.Operation{Op: jepsen.Delete, Key: "/k"}).Outcome,
			"does not even connect")

		cl.Timeout = 50 * time.Millisecond
		cl.Endpoint = "http://127.0.0.1:9"
		cl.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		assert.Equal(t, jepsen.Fail, cl.Do(context.Background(), jepsen.Operation{Op: jepsen.Delete, Key: "/k"}).Outcome)
	})
}
