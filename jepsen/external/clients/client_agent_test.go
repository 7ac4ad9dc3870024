//go:build gate

package clients

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestClientAgentSurvivesServerKills kills the servers one at a time. Writes through a client agent continue, and a
// watch that resumes after its last event neither misses nor repeats one.
func TestClientAgentSurvivesServerKills(t *testing.T) {
	program := holdfast
	dir := t.TempDir()
	a := startNode(t, program, dir, "a", "--server", "--bootstrap")
	servers := []*consulNode{a}
	for _, name := range []string{"b", "c"} {
		servers = append(servers, startNode(t, program, dir, name, "--server"))
		require.NoError(t, a.Agent().Join(servers[len(servers)-1].peer, false))
	}
	agent := startNode(t, program, dir, "client", "--client")
	resp, err := http.Get(agent.ClientURL + "/v2/keys/k")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
	require.NoError(t, agent.Agent().Join(a.peer, false))

	watch := func(query string) *bufio.Scanner {
		t.Helper()
		stream, err := http.Get(agent.ClientURL + "/v2/keys/k?wait=true&stream=true&recursive=true" + query)
		require.NoError(t, err)
		t.Cleanup(func() { _ = stream.Body.Close() })
		require.Equal(t, http.StatusOK, stream.StatusCode)
		return bufio.NewScanner(stream.Body)
	}
	events := watch("")
	var lastIndex uint64
	written := 0
	write := func() {
		t.Helper()
		written++
		key := fmt.Sprintf("/v2/keys/k/%d", written)
		require.Eventually(t, func() bool { // after a kill the outcome of the first attempt is unknown
			resp, err := http.PostForm(agent.ClientURL+key, url.Values{"value": {"v"}})
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusCreated
		}, consulTime, 10*time.Millisecond)
	}
	next := func() {
		t.Helper()
		if !events.Scan() { // the watch ends with its member
			events = watch(fmt.Sprint("&waitIndex=", lastIndex+1))
			require.True(t, events.Scan(), events.Err())
		}
		var event struct {
			Node struct {
				Key           string
				ModifiedIndex uint64
			}
		}
		require.NoError(t, json.Unmarshal(events.Bytes(), &event))
		lastIndex = event.Node.ModifiedIndex
		assert.Contains(t, event.Node.Key, fmt.Sprintf("/k/%d/", written))
	}
	write()
	next()
	for _, s := range servers {
		require.NoError(t, s.Kill())
		require.Eventually(t,
			func() bool { l, err := agent.Status().Leader(); return err == nil && l != "" && l != s.peer }, consulTime,
			10*time.Millisecond)
		write()
		next()
		require.NoError(t, s.Start())
		require.Eventually(t, func() bool { l, err := s.Status().Leader(); return err == nil && l != "" }, consulTime,
			10*time.Millisecond)
		require.NoError(t, s.WaitReady(t.Context()))
	}
}
