package clients

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/client/v2"

	"holdfast/jepsen/process"
)

// Holdfast and etcd members can each use either program as their discovery service.
func TestDiscovery(t *testing.T) {
	programs := []process.Program{process.TestEtcd(t), holdfast}
	for _, service := range programs {
		for _, program := range programs {
			t.Run(fmt.Sprintf("%s through %s", program.Title, service.Title), func(t *testing.T) {
				t.Parallel()
				ctx, cancel := context.WithTimeout(t.Context(), 3*timeout)
				defer cancel()
				endpoint := process.TestCluster(t, service, 1).Members[0].ClientURL
				c, err := client.New(client.Config{Endpoints: []string{endpoint}})
				require.NoError(t, err)
				_, err = client.NewKeysAPI(c).Set(ctx, "/discovery/t/_config/size", "3", nil)
				require.NoError(t, err)

				var members []*process.Member
				for i := range 3 {
					m, err := process.New(program, t.TempDir(), fmt.Sprintf("n%d", i))
					require.NoError(t, err)
					m.Extra = []string{"--discovery", endpoint + "/v2/keys/discovery/t"}
					require.NoError(t, m.Start())
					defer func() { assert.NoError(t, m.Stop()) }()
					members = append(members, m)
				}
				for _, m := range members {
					require.NoError(t, m.WaitReady(ctx))
					c, err := client.New(client.Config{Endpoints: []string{m.ClientURL}})
					require.NoError(t, err)
					list, err := client.NewMembersAPI(c).List(ctx)
					require.NoError(t, err)
					assert.Len(t, list, 3)
				}
			})
		}
	}
}
