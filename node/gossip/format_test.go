package gossip

import (
	"testing"

	"holdfast/internal/golden"
	"holdfast/node/internal/cluster"

	"github.com/stretchr/testify/require"
)

func TestFormatOfNodeMetadata(t *testing.T) {
	var s golden.Section
	for _, node := range golden.Examples[cluster.Node]() {
		for _, node.Role = range []cluster.Role{cluster.RoleServer, cluster.RoleClient} {
			encoded, err := encode(*node)
			require.NoError(t, err)
			s.Linef("%s\n\t%s", golden.Format(node), encoded)
		}
	}
	s.Check(t, golden.Peers, "gossip")
}
