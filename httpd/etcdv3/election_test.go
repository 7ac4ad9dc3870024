package etcdv3

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/httpd"
	"holdfast/internal/bubble"
)

// awaitKeys waits until a member has applied the given number of keys.
func (m *member) awaitKeys(n int) {
	m.await(func(httpd.Stats) bool { return m.node.Member().Applied().V3.Keys.Len() == n })
}

func TestLockPassesToWaitersInOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		members := startCluster(t, 3, httpd.Limits{})
		holder := members[0].connectJSON()
		for _, id := range []string{"10", "11", "12", "13"} {
			holder.script("/lease/grant", `{"TTL": 600, "ID": `+id+`}`, "200 ...")
		}
		holder.script(
			"/lock/lock", `{"name": 'l', "lease": 10}`, `200 {"header":{"revision":"2"},"key":'l/a'}`,
			"/lock/lock", `{"name": 'l', "lease": 10}`, `200 {"header":{"revision":"3"},"key":'l/a'}`,
			"/lock/lock", `{"name": 'l', "lease": 9}`, failure(404, 5, "etcdserver: requested lease not found"),
		)
		var waiters []*jsonClient
		for i, id := range []string{"11", "12", "13"} {
			waiters = append(waiters, members[i].connectJSON())
			waiters[i].send("/v3/lock/lock", `{"name": 'l', "lease": `+id+`}`)
			members[0].awaitKeys(i + 2)
		}
		// The first waiter disconnects and the second loses its lease. The third still has to wait for the holder.
		require.NoError(t, waiters[0].conn.Close())
		members[0].awaitKeys(3)
		holder.script("/lease/revoke", `{"ID": 12}`, `200 {"header":{"revision":"8"}}`)
		status, body := waiters[1].receive()
		text, _ := io.ReadAll(body)
		assert.Equal(t, 500, status)
		assert.Contains(t, string(text), "mutex: session is expired")
		holder.script("/lock/unlock", `{"key": 'l/a'}`, `200 {"header":{"revision":"9"}}`)
		_, body = waiters[2].receive()
		text, _ = io.ReadAll(body)
		assert.Equal(t, encodeQuoted(`{"header":{"revision":"9"},"key":'l/d'}`), headerIDs.ReplaceAllString(string(text), ""))
	})
}

func TestElectionObserverSeesEachLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		first := m.connectJSON()
		second := m.connectJSON()
		observer := m.connectJSON()
		const leader = `"leader":{"name":'e',"key":'e/1',"rev":"2","lease":"1"}`
		first.script(
			"/election/leader", `{"name": 'e'}`, failure(500, 2, "election: no leader"),
			"/lease/grant", `{"TTL": 600, "ID": 1}`, "200 ...",
			"/lease/grant", `{"TTL": 600, "ID": 2}`, "200 ...",
			"/election/campaign", `{"name": 'e', "lease": 1, "value": 'a'}`, `200 {"header":{"revision":"2"},`+leader+`}`,
		)
		observer.send("/v3/election/observe", `{"name": 'e'}`)
		_, leaders := observer.receive()
		second.send("/v3/election/campaign", `{"name": 'e', "lease": 2, "value": 'c'}`)
		m.awaitKeys(2)
		first.script(
			"/election/proclaim", `{`+leader+`, "value": 'b'}`, `200 {"header":{"revision":"4"}}`,
			"/election/resign", `{`+leader+`}`, `200 {"header":{"revision":"5"}}`,
			"/election/proclaim", `{`+leader+`}`, failure(500, 2, "election: not leader"),
			"/election/resign", `{}`, failure(500, 2, `"leader" field must be provided`),
		)
		status, _ := second.receive()
		assert.Equal(t, 200, status)
		for _, want := range []string{
			`"2"},"kv":{"key":'e/1',"create_revision":"2","mod_revision":"2","version":"1","value":'a',"lease":"1"`,
			`"4"},"kv":{"key":'e/1',"create_revision":"2","mod_revision":"4","version":"2","value":'b',"lease":"1"`,
			`"5"},"kv":{"key":'e/2',"create_revision":"3","mod_revision":"3","version":"1","value":'c',"lease":"2"`,
		} {
			observer.expectLine(leaders, `{"result":{"header":{"revision":`+want+`}}}`)
		}
	})
}

// A transaction or a table restore can write several candidates in one revision.
func TestElectionObserverSeesSuccessorFromSameRevision(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		writer := m.connectJSON()
		observer := m.connectJSON()
		const versions = `"create_revision":"2","mod_revision":"2","version":"1"}}}`
		writer.script("/kv/txn", `{"success": [{"request_put": {"key": 'e/1'}}, {"request_put": {"key": 'e/2'}}]}`, ok)
		observer.send("/v3/election/observe", `{"name": 'e'}`)
		_, leaders := observer.receive()
		observer.expectLine(leaders, `{"result":{"header":{"revision":"2"},"kv":{"key":'e/1',`+versions)
		writer.script("/kv/deleterange", `{"key": 'e/1'}`, ok, "/kv/put", `{"key": 'e/2'}`, ok)
		observer.expectLine(leaders, `{"result":{"header":{"revision":"3"},"kv":{"key":'e/2',`+versions)
	})
}

// Two calls wait with the same lease, as after a retry. The later one could withdraw the key that it wrote, so the
// earlier one must write it again before it reports that it holds the lock.
func TestRepeatedLockCallCannotReleaseTheLock(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		holder := m.connectJSON()
		first := m.connectJSON()
		second := m.connectJSON()
		holder.script("/lease/grant", `{"TTL": 600, "ID": 1}`, ok, "/lease/grant", `{"TTL": 600, "ID": 2}`, ok,
			"/lock/lock", `{"name": 'l', "lease": 1}`, ok)
		version := func() int64 { return m.node.Member().Applied().V3.Keys.Get("l/2").Version }
		first.send("/v3/lock/lock", `{"name": 'l', "lease": 2}`)
		m.awaitKeys(2)
		second.send("/v3/lock/lock", `{"name": 'l', "lease": 2}`)
		m.await(func(httpd.Stats) bool { return version() == 2 })
		holder.script("/lock/unlock", `{"key": 'l/1'}`, ok)
		status, _ := first.receive()
		assert.Equal(t, 200, status)
		assert.Greater(t, version(), int64(2))
	})
}
