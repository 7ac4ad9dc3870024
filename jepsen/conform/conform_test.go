//go:build gate

package conform_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/conform"
	"holdfast/jepsen/process"
)

// corpusSize is the number of scenarios without the tags auth and destructive. It is checked
// because a smaller set would pass more easily.
const corpusSize = 281

func plainScenarios(t *testing.T) []conform.Scenario {
	all, err := conform.Load("testdata")
	require.NoError(t, err)
	var plain []conform.Scenario
	for _, s := range all {
		if !s.HasTag(conform.TagAuth, conform.TagDestructive) {
			plain = append(plain, s)
		}
	}
	require.Len(t, plain, corpusSize)
	return plain
}

// replay runs the scenarios against a member and accepts the listed differences.
func replay(t *testing.T, base, differences string) {
	allowed, err := conform.LoadDifferences(differences)
	require.NoError(t, err)
	r, err := conform.NewRunner(base)
	require.NoError(t, err)
	defer r.Close()
	results := r.Run(t.Context(), plainScenarios(t), nil)
	require.Len(t, results, corpusSize, "the replay ended before the corpus did")
	passed, failed := conform.Tally(results)
	t.Logf("%d passed, %d failed, %d of them allowed to", passed, failed, len(allowed))
	for _, u := range conform.Unexpected(results, allowed) {
		t.Error(u)
	}
}

// A new single member and a follower of three give all recorded answers, except for the listed
// differences.
func TestCorpus(t *testing.T) {
	program := process.TestProgram(t)
	t.Run("single member", func(t *testing.T) {
		t.Parallel()
		c := process.TestCluster(t, program, 1, "--cors", "*")
		replay(t, c.Members[0].ClientURL, "testdata/single-differences.json")
	})
	t.Run("follower of three", func(t *testing.T) {
		t.Parallel()
		c := process.TestCluster(t, program, 3, "--cors", "*", "--election-timeout", "2000") // the roles must stay on a busy machine
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		f, err := c.Follower(ctx)
		require.NoError(t, err)
		replay(t, f.ClientURL, "testdata/follower-differences.json")
		leads, err := f.IsLeader(t.Context())
		require.NoError(t, err)
		assert.False(t, leads, "the member became leader meanwhile, so the run proves nothing about followers")
	})
}

// The recorded changes of members are answered like etcd's, on a single member and on a follower.
func TestChangesOfMembers(t *testing.T) {
	all, err := conform.Load("testdata")
	require.NoError(t, err)
	var changes []conform.Scenario
	for _, s := range all {
		if s.HasTag(conform.TagDestructive) {
			changes = append(changes, s)
		}
	}
	require.Len(t, changes, 4)
	program := process.TestProgram(t)
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprintf("cluster of %d", size), func(t *testing.T) {
			t.Parallel()
			c := process.TestCluster(t, program, size)
			asked := c.Members[0]
			if size > 1 {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				asked, err = c.Follower(ctx)
				require.NoError(t, err)
			}
			r, err := conform.NewRunner(asked.ClientURL)
			require.NoError(t, err)
			defer r.Close()
			for _, u := range conform.Unexpected(r.Run(t.Context(), changes, nil), nil) {
				t.Error(u)
			}
		})
	}
}
