package operator

import (
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/internal/clustertest/apis"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An operator retries until the change is applied, fails over if a member does not respond, and stops after a rejected
// change unless Once is set.
func TestOperatorRetriesAndFailsOver(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := clustertest.Start(t, clustertest.Config{NewServer: apis.All}).Network
		run := func(endpoints []string, changes ...Change) (list []Report) {
			task := Task{Endpoints: endpoints, Changes: changes, RetryFor: time.Second, ResponseTimeout: time.Minute}
			task, err := ParseArgs([]string{task.Arg()})
			require.NoError(t, err)
			require.NoError(t, Run(network.Host("o1"), task, func(r Report) { list = append(list, r) }))
			return list
		}
		n1 := []string{"http://n1:2379"}
		add := Change{Op: Add, Addr: "n2:2380"}
		remove := Change{Op: Remove, Addr: "n2:2380"}
		last := Change{Op: Remove, Addr: "n1:2380"}
		lastOnce := last
		lastOnce.Once = true

		done := run([]string{"http://nobody:2379", "http://n1:2379"}, add, add)
		require.Len(t, done, 2)
		assert.Equal(t, Done, done[0].Outcome)
		assert.NotEmpty(t, done[0].ID)
		assert.Equal(t, Done, done[1].Outcome, "it was there already")
		assert.Equal(t, 1, done[1].Conflicts)

		removed := run(n1, lastOnce, remove, last, add)
		require.Len(t, removed, 3, "no changes after a rejection")
		assert.Equal(t, Rejected, removed[0].Outcome)
		assert.Contains(t, removed[0].Detail, "only voter")
		assert.Equal(t, Done, removed[1].Outcome)
		assert.Equal(t, done[0].ID, removed[1].ID)
		assert.Equal(t, Rejected, removed[2].Outcome)

		unknown := run([]string{"http://nobody:2379"}, add)
		require.Len(t, unknown, 1)
		assert.Equal(t, Unknown, unknown[0].Outcome)
	})
}

func TestOperatorRejectsMalformedArgs(t *testing.T) {
	for _, bad := range [][]string{nil, {"{}"}, {"{"}, {"a", "b"}} {
		_, err := ParseArgs(bad)
		assert.Error(t, err, bad)
	}
}

// The checkers know only the v2 API's statuses, so the other APIs must be reported in the same terms.
func TestEveryAPIIsReportedAsV2(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := clustertest.Start(t, clustertest.Config{NewServer: apis.All}).Network
		add := Change{Op: Add, Addr: "n2:2380"}
		for _, api := range []API{V2, V3, Consul} {
			task := Task{
				Endpoints: []string{"http://n1:2379"},
				Changes:   []Change{add, add, {Op: Remove, Addr: add.Addr}},
				RetryFor:  time.Second,
				API:       api,
			}
			var statuses []int
			var ids []string
			require.NoError(t, Run(network.Host("o1"), task, func(r Report) {
				statuses = append(statuses, r.Requests[0].Status)
				ids = append(ids, r.ID)
			}))
			require.Equal(t, []int{201, 409, 204}, statuses, api)
			assert.Equal(t, ids[0], ids[2], api)
		}
	})
}
