//go:build gate

package conform

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// corpusSize is the number of scenarios without the tags auth and destructive. It is checked
// because a smaller set would pass more easily.
const corpusSize = 281

// scenarios returns the recorded scenarios that match, and checks their number.
func scenarios(t *testing.T, count int, match func(*Scenario) bool) []*Scenario {
	all, err := Load("testdata")
	require.NoError(t, err)
	all = slices.DeleteFunc(all, func(s *Scenario) bool { return !match(s) })
	require.Len(t, all, count)
	return all
}

func replayAll(t *testing.T, base string, scenarios []*Scenario, allowed []Difference) {
	server := connect(t, base)
	failures := map[string][]string{}
	defer server.Close()
	for _, s := range scenarios {
		failures[s.ID()] = server.Replay(t.Context(), s)
	}
	for _, problem := range Unexpected(failures, allowed) {
		t.Error(problem)
	}
}

// replayCorpus replays the scenarios that can share a server, and accepts the listed differences.
func replayCorpus(t *testing.T, base, differences string) {
	allowed, err := LoadDifferences(differences)
	require.NoError(t, err)
	replayAll(t, base, scenarios(t, corpusSize, func(s *Scenario) bool { return !s.hasTag(TagAuth, TagDestructive) }),
		allowed)
}

// A single member and a follower in a three-member cluster both match the recordings, except for the listed
// differences.
func TestResponsesMatchEtcdRecordings(t *testing.T) {
	t.Parallel()
	program := process.TestProgram(t)
	t.Run("single member", func(t *testing.T) {
		t.Parallel()
		c := process.TestCluster(t, program, 1, "--cors", "*")
		replayCorpus(t, c.Members[0].ClientURL, "testdata/single-differences.json")
	})
	t.Run("follower of three", func(t *testing.T) {
		t.Parallel()
		// Avoid elections on a busy machine.
		c := process.TestCluster(t, program, 3, "--cors", "*", "--election-timeout", "2000")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		f, err := c.Follower(ctx)
		require.NoError(t, err)
		replayCorpus(t, f.ClientURL, "testdata/follower-differences.json")
		leads, err := f.IsLeader(t.Context())
		require.NoError(t, err)
		assert.False(t, leads, "the member became leader meanwhile, so the run proves nothing about followers")
	})
}

// Responses to membership changes match the recordings, on a single member and on a follower.
func TestMemberChangesMatchEtcdRecordings(t *testing.T) {
	t.Parallel()
	changes := scenarios(t, 4, func(s *Scenario) bool { return s.hasTag(TagDestructive) })
	program := process.TestProgram(t)
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprintf("cluster of %d", size), func(t *testing.T) {
			t.Parallel()
			c := process.TestCluster(t, program, size)
			member := c.Members[0]
			if size > 1 {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				var err error
				member, err = c.Follower(ctx)
				require.NoError(t, err)
			}
			replayAll(t, member.ClientURL, changes, nil)
		})
	}
}

// hasTag reports whether the scenario has any of the given tags.
func (s *Scenario) hasTag(tags ...string) bool {
	return slices.ContainsFunc(tags, func(t string) bool { return slices.Contains(s.Tags, t) })
}
