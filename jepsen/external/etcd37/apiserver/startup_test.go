//go:build linux

package apiserver

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"holdfast/jepsen/external/etcd37"
)

// TestAPIServerStartsWithManyObjects starts kube-apiserver on a store with 100,000 objects. It lists all of them at once,
// and none of its requests may be rejected.
func TestAPIServerStartsWithManyObjects(t *testing.T) {
	const objects, perTxn = 100_000, 100
	cluster := etcd37.Start(t, 1)
	member := cluster.Members[0]
	store, err := clientv3.New(clientv3.Config{Endpoints: cluster.URLs(), Logger: zap.NewNop()})
	require.NoError(t, err)
	defer store.Close()
	kinds := []string{"ConfigMap", "Secret", "ServiceAccount", "PodTemplate"}
	padding := strings.Repeat("x", 1000)
	for first := 0; first < objects; first += perTxn {
		var puts []clientv3.Op
		for i := first; i < first+perTxn; i++ {
			kind := kinds[i%len(kinds)]
			key := fmt.Sprintf("/registry/%ss/default/o%d", strings.ToLower(kind), i)
			const format = `{"apiVersion":"v1","kind":%q,"metadata":{"name":"o%d","namespace":"default","annotations":{"a":%q}}}`
			puts = append(puts, clientv3.OpPut(key, fmt.Sprintf(format, kind, i, padding)))
		}
		_, err := store.Txn(t.Context()).Then(puts...).Commit()
		require.NoError(t, err)
	}

	_, api := startAPIServer(t, cluster)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		const fromCache = "/api/v1/namespaces/default/configmaps/o99996?resourceVersion=0"
		require.NoError(c, api.call(t.Context(), http.MethodGet, fromCache, nil, nil))
	}, timeout, poll)

	response, err := http.Get(member.ClientURL + "/metrics")
	require.NoError(t, err)
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	assert.Contains(t, string(metrics), `grpc_code="OK"`)
	assert.Empty(t, regexp.MustCompile(`.*grpc_code="ResourceExhausted".*`).FindAllString(string(metrics), -1))
	assert.Contains(t, string(metrics), "\nholdfast_http_client_memory_refused_total 0\n")
	assert.Contains(t, string(metrics), "\nholdfast_http_low_memory_disconnects_total 0\n")
}
