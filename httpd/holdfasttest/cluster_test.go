package holdfasttest

import (
	"net/http"
	"testing"

	"holdfast/internal/clustertest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// status returns the HTTP status of a request for one v2 key, or 0 if there is no response.
func status(t *testing.T, method string, m *Member) int {
	request, err := http.NewRequestWithContext(t.Context(), method, m.Endpoint()+"/v2/keys/k?quorum=true", nil)
	require.NoError(t, err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

func TestMemberKeepsEndpointAndDataAcrossRestart(t *testing.T) {
	t.Parallel()
	m := Start(t).Leader()
	require.Equal(t, http.StatusCreated, status(t, http.MethodPut, m))
	m.Stop()
	assert.Zero(t, status(t, http.MethodGet, m))
	m.Restart()
	m.WaitReady()
	assert.Equal(t, http.StatusOK, status(t, http.MethodGet, m))
}

func TestPartitionedLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	c := StartCluster(t, 3)
	first := c.Leader()
	c.Partition(first)
	second := c.Leader()
	assert.NotSame(t, first, second)

	c.Heal()
	second.Stop() // the next election needs the vote of the first leader
	assert.NotSame(t, second, c.Leader())
}
