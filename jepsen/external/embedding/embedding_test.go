//go:build gate

package embedding

import (
	"testing"

	"holdfast"
	"holdfast/httpd/holdfasttest"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func connect(t *testing.T, endpoints ...string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints})
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

func TestPutAndGet(t *testing.T) {
	client := connect(t, holdfasttest.Start(t).Endpoints()...)

	_, err := client.Put(t.Context(), "greeting", "hello")
	require.NoError(t, err)
	response, err := client.Get(t.Context(), "greeting")
	require.NoError(t, err)
	require.Equal(t, "hello", string(response.Kvs[0].Value))
}

// campaign returns once a client of one member has won the election.
func campaign(t *testing.T, member *holdfasttest.Member, ttlSeconds int) *concurrency.Session {
	session, err := concurrency.NewSession(connect(t, member.Endpoint()), concurrency.WithTTL(ttlSeconds))
	require.NoError(t, err)
	require.NoError(t, concurrency.NewElection(session, "/scheduler").Campaign(t.Context(), member.Name()))
	return session
}

func TestIsolatedClientLosesElection(t *testing.T) {
	cluster := holdfasttest.StartCluster(t, 3)
	isolated := cluster.Followers()[0]
	first := campaign(t, isolated, 5)

	cluster.Partition(isolated)       // the first client can no longer renew its lease
	campaign(t, cluster.Leader(), 60) // so another one wins when it expires
	<-first.Done()                    // and the first client notices that its session has ended
}

func TestEmbeddedMember(t *testing.T) {
	d, err := holdfast.Start(t.Context(), holdfast.Config{DataDir: t.TempDir(), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0"})
	require.NoError(t, err)
	defer d.Close()
	require.NoError(t, d.WaitReady(t.Context()))

	_, err = connect(t, d.Endpoint()).Put(t.Context(), "greeting", "hello")
	require.NoError(t, err)
}
