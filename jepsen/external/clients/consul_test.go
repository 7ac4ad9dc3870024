//go:build gate

package clients

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// consulNode is a running node with Consul's Go client for it.
type consulNode struct {
	*process.Node
	*api.Client
	peer string // host:port
}

func startNode(t *testing.T, program process.Program, dir, name string, flags ...string) *consulNode {
	t.Helper()
	m, err := process.New(program, dir, name)
	require.NoError(t, err)
	m.Extra = flags
	require.NoError(t, m.Start())
	t.Cleanup(func() { _ = m.Kill() }) // it may have exited already
	c, err := api.NewClient(&api.Config{Address: m.ClientURL})
	require.NoError(t, err)
	n := &consulNode{Node: m, Client: c, peer: m.PeerURL[len("http://"):]}
	require.Eventually(t, func() bool { _, err := c.Agent().Self(); return err == nil }, consulTime, 10*time.Millisecond)
	return n
}

// consulTime limits how long a test waits for a condition.
const consulTime = 20 * time.Second

// TestConsulClientCallsWork makes every call of Consul's Go client that Holdfast supports.
func TestConsulClientCallsWork(t *testing.T) {
	program := holdfast
	dir := t.TempDir()
	a := startNode(t, program, dir, "a", "--server", "--bootstrap")
	b := startNode(t, program, dir, "b", "--server")
	c := startNode(t, program, dir, "c", "--server")

	leader, err := b.Status().Leader()
	require.NoError(t, err)
	assert.Empty(t, leader)
	_, err = b.Operator().RaftGetConfiguration(nil)
	require.ErrorContains(t, err, "503 (not part of a cluster")
	require.NoError(t, b.Agent().Join(a.peer, false))
	require.NoError(t, a.Agent().Join(c.peer, false))

	name, err := b.Agent().NodeName()
	require.NoError(t, err)
	assert.Equal(t, "b", name)
	members, err := c.Agent().Members(false)
	require.NoError(t, err)
	require.Len(t, members, 3)
	assert.Equal(t, "consul", members[0].Tags["role"])
	assert.Equal(t, 1, members[0].Status, "alive")
	leader, err = c.Status().Leader()
	require.NoError(t, err)
	assert.Equal(t, a.peer, leader)
	peers, err := c.Status().Peers()
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{a.peer, b.peer, c.peer}, peers)

	configuration, err := b.Operator().RaftGetConfiguration(nil)
	require.NoError(t, err)
	require.Len(t, configuration.Servers, 3)
	ids := map[string]string{}
	for _, s := range configuration.Servers {
		assert.True(t, s.Voter, s.Node)
		assert.Equal(t, s.Node == "a", s.Leader)
		ids[s.Node] = s.ID
	}
	health, err := c.Operator().AutopilotServerHealth(nil)
	require.NoError(t, err)
	assert.True(t, health.Healthy)
	assert.Equal(t, 1, health.FailureTolerance)

	_, err = b.Operator().RaftLeaderTransfer("77", nil)
	require.ErrorContains(t, err, "Could not find address for server id 77")
	moved, err := b.Operator().RaftLeaderTransfer(ids["c"], nil)
	require.NoError(t, err)
	assert.True(t, moved.Success)
	require.Eventually(t, func() bool { leader, err := b.Status().Leader(); return err == nil && leader == c.peer },
		consulTime, 10*time.Millisecond)

	saved, _, err := b.Snapshot().Save(nil)
	require.NoError(t, err)
	require.NoError(t, c.Snapshot().Restore(nil, saved))
	require.NoError(t, saved.Close())

	testRemovals(t, a, b, c, ids)
}

// testRemovals removes a failed server and makes another server leave.
func testRemovals(t *testing.T, a, b, c *consulNode, ids map[string]string) {
	require.ErrorContains(t, a.Agent().ForceLeave("nobody"), "No node found with name 'nobody'")
	require.ErrorContains(t, a.Agent().ForceLeave("b"), "run 'holdfast leave --endpoints URL' with its client URL")
	require.ErrorContains(t, a.Operator().RaftRemovePeerByID("77", nil), `id "77" was not found in the Raft configuration`)
	require.ErrorContains(t, a.Operator().RaftRemovePeerByAddress("10.0.0.1:1", nil), `address "10.0.0.1:1" was not found`)
	require.NoError(t, b.Kill())
	require.Eventually(t, func() bool {
		health, err := c.Operator().AutopilotServerHealth(nil) // the response status is 429
		return err == nil && !health.Healthy
	}, consulTime, 10*time.Millisecond)
	require.NoError(t, a.Operator().RaftRemovePeerByID(ids["b"], nil))
	require.NoError(t, a.Agent().ForceLeave("b"))
	require.NoError(t, a.Agent().Leave())
	ctx, cancel := context.WithTimeout(context.Background(), consulTime)
	defer cancel()
	code, _, err := a.Wait(ctx)
	require.NoError(t, err)
	assert.Zero(t, code)
	peers, err := c.Status().Peers()
	require.NoError(t, err)
	assert.Equal(t, []string{c.peer}, peers)
}
