package patch

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const hunk = "@@ -2,5 +2,5 @@\n a\n b\n-c\n+X\n d\n e\n"

func TestUnifiedDiffIsParsedIntoEdits(t *testing.T) {
	change := Edit{File: "wal/log.go", Old: "a\nb\nc\nd\ne\n", New: "a\nb\nX\nd\ne\n", Line: 2}
	inDependency := change
	inDependency.Module = "example.com/raft"
	for name, c := range map[string]struct {
		diff    string
		want    Edit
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
			want: Edit{File: "wal/new.go", New: "X\n", Line: 1, Creates: true},
		},
		"deletion": {diff: "--- a/wal/log.go\n+++ /dev/null\n@@ -1 +0,0 @@\n-X\n", problem: "not supported"},
		"outside":  {diff: "--- a/../log.go\n+++ b/../log.go\n" + hunk, problem: "must be relative"},
		"no diff":  {diff: "package wal\n", problem: "no changes found"},
	} {
		t.Run(name, func(t *testing.T) {
			preamble, edits, err := ParseDiff([]byte("A bug.\n" + c.diff))
			if c.problem != "" {
				require.ErrorContains(t, err, c.problem)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, "A bug.\n", preamble)
			assert.Equal(t, []Edit{c.want}, edits)
		})
	}
}

// A hunk survives changes around it, but is never applied to a place that it may not mean.
func TestHunkAppliesAfterSourceMoves(t *testing.T) {
	e := Edit{File: "f.go", Old: "a\nb\nc\nd\ne\n", New: "a\nb\nX\nd\ne\n", Line: 7}
	for name, c := range map[string]struct{ content, want string }{
		"moved":                     {content: "0\na\nb\nc\nd\ne\n", want: "0\na\nb\nX\nd\ne\n"},
		"nearest of two":            {content: "a\nb\nc\nd\ne\na\nb\nc\nd\ne\n", want: "a\nb\nc\nd\ne\na\nb\nX\nd\ne\n"},
		"outer context changed":     {content: "c\n0\nb\nc\nd\n0\n", want: "c\n0\nb\nX\nd\n0\n"},
		"all context changed":       {content: "0\nc\n0\n", want: "0\nX\n0\n"},
		"ambiguous without context": {content: "c\n0\nc\n"},
		"part of a line":            {content: "a\nb\nabc\nd\ne\n"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := e.Apply(c.content)
			assert.Equal(t, c.want, got)
			if c.want == "" {
				assert.ErrorIs(t, err, ErrStale)
			}
		})
	}
}
