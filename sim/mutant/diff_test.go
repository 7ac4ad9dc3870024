package mutant

import (
	"testing"

	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const hunk = "@@ -2,5 +2,5 @@\n a\n b\n-c\n+X\n d\n e\n"

func TestUnifiedDiffIsParsedIntoEdits(t *testing.T) {
	change := patch.Edit{File: "wal/log.go", Old: "a\nb\nc\nd\ne\n", New: "a\nb\nX\nd\ne\n", Line: 2}
	inDependency := change
	inDependency.Module = "example.com/raft"
	for name, c := range map[string]struct {
		diff    string
		want    patch.Edit
		problem string
	}{
		"git diff": {
			diff: "diff --git a/wal/log.go b/wal/log.go\n--- a/wal/log.go\n+++ b/wal/log.go\n" + hunk,
			want: change,
		},
		"diff -u": {diff: "--- a/wal/log.go\n+++ b/wal/log.go\n" + hunk, want: change},
		"dependency": {
			diff: "--- a/example.com/raft@v1.8.0/wal/log.go\n+++ b/example.com/raft@v1.8.0/wal/log.go\n" + hunk,
			want: inDependency,
		},
		"new file": {
			diff: "--- /dev/null\n+++ b/wal/new.go\n@@ -0,0 +1 @@\n+X\n",
			want: patch.Edit{File: "wal/new.go", New: "X\n", Line: 1, Creates: true},
		},
		"deletion": {diff: "--- a/wal/log.go\n+++ /dev/null\n@@ -1 +0,0 @@\n-X\n", problem: "not supported"},
		"outside":  {diff: "--- a/../log.go\n+++ b/../log.go\n" + hunk, problem: "must be relative"},
		"no diff":  {diff: "package wal\n", problem: "no changes found"},
	} {
		t.Run(name, func(t *testing.T) {
			preamble, edits, err := parseDiff([]byte("A bug.\n" + c.diff))
			if c.problem != "" {
				require.ErrorContains(t, err, c.problem)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, "A bug.\n", preamble)
			assert.Equal(t, []patch.Edit{c.want}, edits)
		})
	}
}
