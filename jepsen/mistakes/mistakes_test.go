//go:build gate

package mistakes

import (
	"bytes"
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// A scenario passes. A lost key, a refusal with another message, and a missing refusal are
// detected. For all mistakes run holdfast-jepsen mistakes.
func TestRun(t *testing.T) {
	refusedFor := func(words ...string) func(*stage) {
		return func(s *stage) {
			a, b := s.member("a"), s.member("b")
			b.Extra = listOf(a, b)
			s.start(a)
			s.ready(a)
			s.start(b)
			s.refused(b, words...)
		}
	}
	results, err := Run(t.Context(), Config{
		Program: process.TestProgram(t), Dir: t.TempDir(), Runs: 1, Beside: 4, Progress: io.Discard,
		Scenarios: []Scenario{
			Scenarios()[0],
			{"planted: the disk is lost", func(s *stage) {
				a, k := s.member("a"), keys{}
				s.start(a)
				s.write(&k, a, 9)
				s.stop(a)
				s.step(func() error { return os.RemoveAll(a.DataDir) })
				s.start(a)
				s.write(&k, a, 1)
				s.compare(&k, a)
			}},
			{"planted: other words", refusedFor("all is well")},
			{"planted: nothing is refused", func(s *stage) {
				a := s.member("a")
				s.start(a)
				s.ready(a)
				s.stop(a)
				s.refused(a, otherCluster...)
			}},
		},
	})
	require.NoError(t, err)
	assert.Empty(t, results[0].Wrong)
	assert.Equal(t, 10, results[0].Acknowledged)
	assert.Len(t, results[0].Said, 1)
	assert.Equal(t, 9, results[1].Lost)
	for _, r := range results[1:] {
		assert.Len(t, r.Wrong, 1, r.Name)
	}
	var table bytes.Buffer
	require.NoError(t, WriteTable(&table, results))
	assert.Contains(t, table.String(), "| planted: the disk is lost | 1 | 10 | 9 |  |\n")
}
