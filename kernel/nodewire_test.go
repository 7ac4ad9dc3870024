package kernel

import (
	"io"
	"testing"

	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Nodes that are encoded one after another are decoded as they were. Anything else is refused.
func TestNodes(t *testing.T) {
	l := newLeader(t)
	l.must(withTTL(set("/a/b", "value"), 9))
	l.must(set("/c", ""))
	var want []tree.Node
	var b []byte
	l.s.View().Descendants("/", func(n *tree.Node) bool {
		want = append(want, *n)
		b = tree.AppendNode(b, n)
		return true
	})
	var got []tree.Node
	add := func(n *tree.Node) error { got = append(got, *n); return nil }
	require.NoError(t, tree.DecodeNodes(b, add))
	assert.Len(t, got, 3)
	assert.Equal(t, want, got)
	assert.ErrorIs(t, tree.DecodeNodes(b[:len(b)-1], add), ErrMalformed)
	assert.ErrorIs(t, tree.DecodeNodes(append(b, 'x'), add), ErrMalformed)
	assert.Equal(t, io.EOF, tree.DecodeNodes(b, func(*tree.Node) error { return io.EOF }))
}
