package kernel

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Nodes that are encoded one after another are decoded as they were. Anything else is refused.
func TestNodes(t *testing.T) {
	l := newLeader(t)
	l.must(withTTL(set("/a/b", "value"), 9))
	l.must(set("/c", ""))
	var want []Node
	var b []byte
	l.s.View().Descendants("/", func(n *Node) bool {
		want = append(want, *n)
		b = AppendNode(b, n)
		return true
	})
	var got []Node
	add := func(n *Node) error { got = append(got, *n); return nil }
	require.NoError(t, DecodeNodes(b, add))
	assert.Len(t, got, 3)
	assert.Equal(t, want, got)
	assert.ErrorIs(t, DecodeNodes(b[:len(b)-1], add), ErrMalformed)
	assert.ErrorIs(t, DecodeNodes(append(b, 'x'), add), ErrMalformed)
	assert.Equal(t, io.EOF, DecodeNodes(b, func(*Node) error { return io.EOF }))
}
