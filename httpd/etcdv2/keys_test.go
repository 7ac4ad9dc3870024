package etcdv2

import (
	"math"
	"strings"
	"testing"

	"holdfast/internal/clustertest"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node"

	"github.com/stretchr/testify/require"
)

// The operation of each write is the one that etcd's apply chooses.
func TestWriteRequestsMapToEtcdOperations(t *testing.T) {
	for _, c := range []struct {
		method, query string
		want          *kernel.KeyCommand
	}{
		{"PUT", "value=v", &kernel.KeyCommand{Op: kernel.OpSet, Value: "v"}},
		{"PUT", "dir=true&ttl=", &kernel.KeyCommand{Op: kernel.OpSet, Dir: true}},
		{"PUT", "value=v&prevIndex=0", &kernel.KeyCommand{Op: kernel.OpSet, Value: "v"}},
		{"PUT", "value=v&ttl=0", &kernel.KeyCommand{Op: kernel.OpSet, Value: "v", HasTTL: true}},
		{"PUT", "prevExist=true&value=v&ttl=5", &kernel.KeyCommand{Op: kernel.OpUpdate, Value: "v", HasTTL: true, TTLSeconds: 5}},
		{"PUT", "prevExist=true&refresh=true&ttl=5", &kernel.KeyCommand{Op: kernel.OpUpdate, Refresh: true, HasTTL: true, TTLSeconds: 5}},
		{"PUT", "prevExist=false&value=v&prevIndex=3&prevValue=x", &kernel.KeyCommand{Op: kernel.OpCreate, Value: "v"}},
		{"PUT", "prevExist=true&prevIndex=3", &kernel.KeyCommand{Op: kernel.OpCompareAndSwap, PrevIndex: 3}},
		{"PUT", "prevValue=x&value=y", &kernel.KeyCommand{Op: kernel.OpCompareAndSwap, PrevValue: "x", Value: "y"}},
		{
			"POST",
			"value=v&prevExist=true&prevIndex=3&ttl=5",
			&kernel.KeyCommand{Op: kernel.OpCreateInOrder, Value: "v", HasTTL: true, TTLSeconds: 5},
		},
		{"DELETE", "value=v&ttl=5", &kernel.KeyCommand{Op: kernel.OpDelete}},
		{"DELETE", "recursive=true&prevIndex=0", &kernel.KeyCommand{Op: kernel.OpDelete, Recursive: true}},
		{
			"DELETE",
			"dir=true&prevIndex=9&prevValue=x",
			&kernel.KeyCommand{Op: kernel.OpCompareAndDelete, Dir: true, PrevIndex: 9, PrevValue: "x"},
		},
	} {
		var p params
		p.reset(len(c.query))
		require.Empty(t, p.scan([]byte(c.query)))
		var q keysRequest
		require.Nil(t, q.parse(&p, []byte("/k"), false))
		switch c.method {
		case "PUT":
			q.choosePut()
		case "POST":
			q.choosePost()
		default:
			q.chooseDelete()
		}
		c.want.Path = "/k"
		require.Equal(t, c.want, &q.command, "%s %s", c.method, c.query)
		wire, err := kernel.AppendCommand(nil, &q.command)
		require.NoError(t, err)
		back, err := kernel.DecodeCommand(wire)
		require.NoError(t, err)
		require.Equal(t, c.want, back)
	}
}

// An event without escapes fits into the space that eventBytes returns.
func TestEventFitsItsEstimatedSize(t *testing.T) {
	node := &tree.Node{
		Path:     "/some/key",
		Value:    strings.Repeat("v", 5000),
		Created:  math.MaxUint64,
		Modified: math.MaxUint64,
	}
	for _, e := range []*tree.Event{
		{Action: tree.ActionCompareAndSwap, Node: node, Prev: node},
		{Action: tree.ActionSet, Node: node},
		{Action: tree.ActionDelete, Node: &tree.Node{Path: "/some/key"}, Prev: node},
	} {
		require.LessOrEqual(t, len(appendEvent(nil, e, false)), eventBytes(e))
	}
	require.Zero(t, eventBytes(&tree.Event{}))
}

// Encoding the response to a PUT that replaced a key.
func BenchmarkEventEncode(b *testing.B) {
	node := &tree.Node{Path: "/some/key", Value: strings.Repeat("v", 256), Created: 1 << 20, Modified: 1 << 20}
	event := &tree.Event{Action: tree.ActionSet, Index: 1 << 20, Node: node, Prev: node}
	var out []byte
	b.ReportAllocs()
	for b.Loop() {
		out = appendEvent(out[:0], event, false)
	}
	b.SetBytes(int64(len(out)))
}

// viewOf returns a store with some keys, whose values value computes.
func viewOf(t *testing.T, keys []string, value func(key string) string) node.View {
	n := clustertest.Start(t, clustertest.Config{}).Nodes[0]
	for _, key := range keys {
		_, err := n.Member().Write(t.Context(), node.Caller{},
			&kernel.KeyCommand{Op: kernel.OpSet, Path: key, Value: value(key)}, false)
		require.NoError(t, err)
	}
	view, err := n.Member().Linearizable(t.Context())
	require.NoError(t, err)
	return view
}
