package transport

import (
	"bytes"
	"testing"

	"holdfast/internal/golden"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFormatOfPreamble(t *testing.T) {
	var s golden.Section
	for _, identity := range golden.Examples[ClusterIdentity]() {
		encoded := appendPreamble(nil, ProtoNode, *identity)
		s.Add("preamble", encoded, ProtoNode, identity)
		decoded, err := readPreamble(bytes.NewReader(encoded))
		require.NoError(t, err)
		assert.Equal(t, preamble{proto: ProtoNode, peer: *identity}, decoded)
	}
	s.Check(t, golden.Peers, "transport")
}
