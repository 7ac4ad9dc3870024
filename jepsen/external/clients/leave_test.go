//go:build gate

package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestLeaveUnderLoadLosesNoWrites makes each of four servers leave and rejoin while a client writes through a client
// agent. No write fails or is lost.
func TestLeaveUnderLoadLosesNoWrites(t *testing.T) {
	program := holdfast
	dir := t.TempDir()
	first := startNode(t, program, dir, "a", "--server", "--bootstrap")
	servers := []*consulNode{first}
	for _, name := range []string{"b", "c", "d"} {
		servers = append(servers, startNode(t, program, dir, name, "--server", "--join", first.peer))
	}
	agent := startNode(t, program, dir, "client", "--client", "--join", first.peer)

	allVote := func(queried *consulNode) {
		require.Eventually(t, func() bool {
			c, err := queried.Operator().RaftGetConfiguration(nil)
			return err == nil && len(c.Servers) == len(servers) &&
				!slices.ContainsFunc(c.Servers, func(s *api.RaftServer) bool { return !s.Voter }) &&
				queried.WaitReady(t.Context()) == nil
		}, consulTime, 10*time.Millisecond)
	}
	allVote(first)

	var stop atomic.Bool
	written := make(chan int)
	go func() {
		n := 0
		for ; !stop.Load(); n++ {
			resp, err := http.PostForm(agent.ClientURL+"/v2/keys/queue", url.Values{"value": {fmt.Sprint(n)}})
			if assert.NoError(t, err) {
				body, err := io.ReadAll(resp.Body)
				assert.NoError(t, err)
				assert.Equal(t, http.StatusCreated, resp.StatusCode, "write %d: %s", n, body)
				assert.NoError(t, resp.Body.Close())
			}
		}
		written <- n
	}()
	for i, s := range servers {
		require.NoError(t, s.Agent().Leave())
		code, _, err := s.Wait(t.Context())
		require.NoError(t, err)
		require.Zero(t, code)
		s.Extra = []string{"--server", "--join", servers[(i+1)%len(servers)].peer}
		require.NoError(t, s.Start())
		allVote(s)
	}
	stop.Store(true)
	count := <-written
	require.Greater(t, count, len(servers))
	for _, s := range servers {
		resp, err := http.Get(s.ClientURL + "/v2/keys/queue?quorum=true")
		require.NoError(t, err)
		assert.Equal(t, count, countKeys(t, resp))
	}
}

// countKeys returns the number of keys in the directory of a response.
func countKeys(t *testing.T, resp *http.Response) int {
	t.Helper()
	defer resp.Body.Close()
	var dir struct{ Node struct{ Nodes []struct{} } }
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&dir))
	return len(dir.Node.Nodes)
}
