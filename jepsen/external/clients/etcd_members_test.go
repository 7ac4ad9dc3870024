//go:build gate

package clients

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/client/v2"
)

// TestEtcdV2ClientChangesMembers needs three members, because a single etcd loses its quorum when a member is added.
func TestEtcdV2ClientChangesMembers(t *testing.T) {
	eachServer(t, 3, changeWithGoClient)
}

func changeWithGoClient(t *testing.T, endpoint string) {
	c, err := client.New(client.Config{Endpoints: []string{endpoint}})
	require.NoError(t, err)
	api := client.NewMembersAPI(c)
	ctx := context.Background()
	var added *client.Member
	// etcd rejects new members until all existing members have been connected for five seconds.
	require.Eventually(t, func() bool {
		added, err = api.Add(ctx, "http://127.0.0.1:19999")
		return err == nil
	}, 3*timeout, 100*time.Millisecond)
	assert.Equal(t, []string{"http://127.0.0.1:19999"}, added.PeerURLs)
	// etcd 3.4 responds to a membership change before its leader is ready for the next one, which it would drop
	// (etcd issue 15528). The leader is ready once a later write has been committed.
	commitWrite := func() {
		_, err := client.NewKeysAPI(c).Set(ctx, "/barrier", "", nil)
		require.NoError(t, err)
	}
	commitWrite()
	_, err = api.Add(ctx, "http://127.0.0.1:19999")
	assert.Error(t, err)
	commitWrite()
	require.NoError(t, api.Update(ctx, added.ID, []string{"http://127.0.0.1:19998"}))
	commitWrite()
	// etcd lists members from the local state of the queried member, which can lag.
	lists := func(count int) {
		require.Eventually(t, func() bool {
			members, err := api.List(ctx)
			return err == nil && len(members) == count
		}, timeout, 10*time.Millisecond, "%d members", count)
	}
	lists(4)
	require.NoError(t, api.Remove(ctx, added.ID))
	commitWrite()
	require.NoError(t, api.Remove(ctx, added.ID), "the client takes 410 for success")
	commitWrite()
	assert.EqualError(t, api.Update(ctx, "1234", []string{"http://127.0.0.1:19997"}), "No such member: 1234")
	lists(3)
}
