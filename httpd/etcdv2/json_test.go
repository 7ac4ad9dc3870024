package etcdv2

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
	"holdfast/node"

	"github.com/stretchr/testify/require"
)

// oldJSON returns s as encoding/json of Go 1.19 writes it, with which etcd 3.4.23 is built. Later
// versions have short forms for two control characters, and Go 1.27 does not escape the replacement of an invalid byte.
func oldJSON(t *testing.T, s string) string {
	var old strings.Builder
	for i, r := range s {
		switch {
		case r == '\b':
			old.WriteString(`\u0008`)
		case r == '\f':
			old.WriteString(`\u000c`)
		case r == '\uFFFD' && !strings.HasPrefix(s[i:], "\uFFFD"):
			old.WriteString(`\ufffd`)
		default:
			quoted, err := json.Marshal(string(r))
			require.NoError(t, err)
			old.Write(quoted[1 : len(quoted)-1])
		}
	}
	return `"` + old.String() + `"`
}

func TestAppendStringMatchesEncodingJSON(t *testing.T) {
	for c := range 256 {
		s := "a" + string([]byte{byte(c)}) + "b"
		require.Equal(t, oldJSON(t, s), string(appendString(nil, s)))
	}
	for _, s := range []string{
		"", "<>&", "\u2028\u2029\u202a", "žluťoučký 日本 🙂", "\xf0\x9f\x99", "\xed\xa0\x80", "\ufffd", "a\x00b\x1f\x7f",
		`"\` + "\n\r\t\b\f",
	} {
		require.Equal(t, oldJSON(t, s), string(appendString(nil, s)))
	}
}

func FuzzString(f *testing.F) {
	f.Add("<a href=\"x\">\u2028\xff\\\b")
	f.Fuzz(func(t *testing.T, s string) {
		require.Equal(t, oldJSON(t, s), string(appendString(nil, s)))
	})
}

func TestEventsAreEncodedAsV2JSON(t *testing.T) {
	clock := clustertime.Clock{
		Now:        10 * clustertime.Second,
		WallOffset: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).UnixNano(),
	}
	key := &tree.Node{Path: "/k", Value: "<v>", Created: 4, Modified: 5}
	timed := &tree.Node{Path: "/k", Value: "", Created: 4, Modified: 6, Deadline: 11*clustertime.Second + 500}
	late := &tree.Node{Path: "/d", Dir: true, Created: 4, Modified: 4, Deadline: 9 * clustertime.Second}
	gone := &tree.Node{Path: "/k", Created: 4, Modified: 7}
	for _, c := range []struct {
		event tree.Event
		bare  bool
		want  string
	}{
		{tree.Event{Action: tree.ActionSet, Node: key}, false,
			`{"action":"set","node":{"key":"/k","value":"\u003cv\u003e","modifiedIndex":5,"createdIndex":4}}`},
		{tree.Event{Action: tree.ActionSet, Node: key}, true, `{"action":"set"}`},
		{tree.Event{Action: tree.ActionUpdate, Node: timed, Prev: key, Clock: clock}, false,
			`{"action":"update","node":{"key":"/k","value":"","expiration":"2026-01-02T03:04:16.0000005Z","ttl":2,"modifiedIndex":6,"createdIndex":4},` +
				`"prevNode":{"key":"/k","value":"\u003cv\u003e","modifiedIndex":5,"createdIndex":4}}`},
		{tree.Event{Action: tree.ActionDelete, Node: gone, Prev: timed, Clock: clock}, false,
			`{"action":"delete","node":{"key":"/k","modifiedIndex":7,"createdIndex":4},` +
				`"prevNode":{"key":"/k","value":"","expiration":"2026-01-02T03:04:16.0000005Z","ttl":2,"modifiedIndex":6,"createdIndex":4}}`},
		{
			tree.Event{
				Action: tree.ActionExpire,
				Node:   &tree.Node{Path: "/d", Dir: true, Created: 4, Modified: 8},
				Prev:   late,
				Clock:  clock,
			},
			false,
			`{"action":"expire","node":{"key":"/d","dir":true,"modifiedIndex":8,"createdIndex":4},` +
				`"prevNode":{"key":"/d","dir":true,"expiration":"2026-01-02T03:04:14Z","modifiedIndex":4,"createdIndex":4}}`,
		},
	} {
		require.Equal(t, c.want+"\n", string(appendEvent(nil, &c.event, c.bare)))
	}
}

// jsonNode is a node for encoding/json, with etcd's fields in etcd's order.
type jsonNode struct {
	Key           string      `json:"key,omitempty"`
	Value         *string     `json:"value,omitempty"`
	Dir           bool        `json:"dir,omitempty"`
	Nodes         []*jsonNode `json:"nodes,omitempty"`
	ModifiedIndex uint64      `json:"modifiedIndex,omitempty"`
	CreatedIndex  uint64      `json:"createdIndex,omitempty"`
}

func naive(v *kernel.View, n *tree.Node, depth int) *jsonNode {
	out := &jsonNode{Dir: n.Dir, ModifiedIndex: uint64(n.Modified), CreatedIndex: uint64(n.Created)}
	if n.Path != "/" {
		out.Key = n.Path
	}
	if !n.Dir {
		out.Value = &n.Value
		return out
	}
	if depth > 0 {
		v.Children(n.Path, func(c *tree.Node) bool {
			if !c.Hidden() {
				out.Nodes = append(out.Nodes, naive(v, c, depth-1))
			}
			return true
		})
	}
	return out
}

// A listing has the bytes that encoding/json writes for the same tree, in one piece or in several.
func TestDirectoryListingJSON(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		keys := []string{"/a", "/b/c", "/b/d/e", "/b/_hidden", "/_all/x", "/b!", "/b-", "/empty/only/_h", "/z/\"q\""}
		view := viewOf(t, keys, func(key string) string { return strings.Repeat("é€😀\x01\x80\x80", 9) + key })
		for _, path := range []string{"/", "/b", "/b/d", "/a", "/empty", "/_all", "/z"} {
			for _, recursive := range []bool{false, true} {
				node, refused := view.Get(path)
				require.Nil(t, refused)
				depth := 1
				if recursive {
					depth = 1000
				}
				want, err := json.Marshal(map[string]any{"action": "get", "node": naive(view.View, node, depth)})
				require.NoError(t, err)
				want = bytes.ReplaceAll(want, []byte("\uFFFD"), []byte(`\ufffd`)) // etcd escapes it
				w := lister{view: view.View, recursive: recursive}
				w.list(node, maxBuffered)
				require.False(t, w.tooLong)
				require.Equal(t, string(want)+"\n", string(w.out), path)
				for _, limit := range []int{0, 40, 100} {
					var pieces bytes.Buffer
					w := lister{
						view:      view.View,
						recursive: recursive,
						emit:      func(p []byte) error { pieces.Write(p); return nil },
					}
					w.list(node, limit)
					require.Equal(t, string(want)+"\n", pieces.String()+string(w.out), path)
				}
			}
		}
	})
}

func TestLargeValueIsEncodedInPieces(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const size, limit = 1 << 20, 32 << 10
		view := viewOf(t, []string{"/large"}, func(string) string { return strings.Repeat("\x01", size) })
		node, failure := view.Get("/large")
		require.Nil(t, failure)
		total := 0
		w := lister{view: view.View, emit: func(piece []byte) error {
			total += len(piece)
			require.Less(t, len(piece), 3*limit)
			return nil
		}}
		w.list(node, limit)
		require.Greater(t, total+len(w.out), maxEscapeBytes*size)
	})
}

// The memory of a listing does not grow with the store. The listing ends when it cannot be sent.
func TestLongListingsUseLittleMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var keys []string
		for i := range 300 {
			keys = append(keys, fmt.Sprintf("/d/%03d/k", i))
		}
		view := viewOf(t, keys, func(string) string { return strings.Repeat("x", 1000) })
		root, _ := view.Get("/")
		w := lister{view: view.View, recursive: true}
		w.list(root, 10_000)
		require.True(t, w.tooLong)
		require.Less(t, len(w.out), 12_000)
		largest, total := 0, 0
		w = lister{view: view.View, recursive: true, emit: func(p []byte) error {
			largest = max(largest, len(p))
			total += len(p)
			return nil
		}}
		w.list(root, 10_000)
		require.Less(t, largest, 12_000)
		require.Greater(t, total, 300_000)
		pieces := 0
		w = lister{view: view.View, recursive: true, emit: func([]byte) error { pieces++; return errors.New("gone") }}
		w.list(root, 10_000)
		require.EqualError(t, w.err, "gone")
		require.Equal(t, 1, pieces)
	})
}

func TestErrorsMapToV2StatusAndBody(t *testing.T) {
	wrapped := fmt.Errorf("forward: %w (%w)", node.ErrUnknown, errors.New("context deadline exceeded"))
	for _, c := range []struct {
		err    error
		status int
		want   string
	}{
		{
			&kernel.Error{Code: 100, Cause: "/<k>", Index: 7},
			404,
			`{"errorCode":100,"message":"Key not found","cause":"/\u003ck\u003e","index":7}`,
		},
		{
			&kernel.Error{Code: 101, Cause: "[a != b]", Index: 7},
			412,
			`{"errorCode":101,"message":"Compare failed","cause":"[a != b]","index":7}`,
		},
		{&kernel.Error{Code: 102}, 403, `{"errorCode":102,"message":"Not a file","index":0}`},
		{&kernel.Error{Code: 104}, 400, `{"errorCode":104,"message":"Not a directory","index":0}`},
		{&kernel.Error{Code: 105}, 412, `{"errorCode":105,"message":"Key already exists","index":0}`},
		{&kernel.Error{Code: 107}, 400, `{"errorCode":107,"message":"Root is read only","index":0}`},
		{&kernel.Error{Code: 108}, 403, `{"errorCode":108,"message":"Directory not empty","index":0}`},
		{&kernel.Error{Code: 401}, 400, `{"errorCode":401,"message":"The event in requested index is outdated and cleared","index":0}`},
		{wrapped, 500, `{"errorCode":300,"message":"Raft Internal Error","cause":"request timed out, outcome unknown","index":0}`},
		{
			fmt.Errorf("x: %w", node.ErrNoLeader),
			500,
			`{"errorCode":300,"message":"Raft Internal Error","cause":"no leader: the request was not processed","index":0}`,
		},
		// A write that may be committed, although this member stopped before it applied it: "nothing
		// was done" could be wrong.
		{
			fmt.Errorf("%w (%w)", node.ErrUnknown, node.ErrStopped),
			500,
			`{"errorCode":300,"message":"Raft Internal Error","cause":"request timed out, outcome unknown","index":0}`,
		},
		{errors.New("odd"), 500, `{"errorCode":300,"message":"Raft Internal Error","cause":"odd","index":0}`},
	} {
		refused := errorOf(c.err)
		require.Equal(t, c.status, statusOf(refused.Code))
		require.Equal(t, c.want+"\n", string(appendError(nil, refused)))
	}
}
