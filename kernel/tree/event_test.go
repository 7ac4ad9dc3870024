package tree

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestEventMatchesWatchedPaths checks which watchers get an event, case by case.
func TestEventMatchesWatchedPaths(t *testing.T) {
	const yes, no = true, false
	for _, test := range []struct {
		name      string
		action    Action
		at        string
		dir       bool
		watched   string
		recursive bool
		want      bool
	}{
		{name: "the key itself", action: ActionSet, at: "/a", dir: no, watched: "/a", recursive: no, want: yes},
		{name: "the key itself, recursively", action: ActionSet, at: "/a", dir: no, watched: "/a", recursive: yes, want: yes},
		{name: "another key", action: ActionSet, at: "/b", dir: no, watched: "/a", recursive: yes, want: no},
		{name: "a child", action: ActionSet, at: "/a/b", dir: no, watched: "/a", recursive: no, want: no},
		{name: "a child, recursively", action: ActionSet, at: "/a/b", dir: no, watched: "/a", recursive: yes, want: yes},
		{name: "far below, recursively", action: ActionCreate, at: "/a/b/c/d", dir: no, watched: "/a", recursive: yes, want: yes},
		{name: "a neighbour that begins alike", action: ActionSet, at: "/ab", dir: no, watched: "/a", recursive: yes, want: no},
		{name: "below such a neighbour", action: ActionSet, at: "/ab/c", dir: no, watched: "/a", recursive: yes, want: no},
		{name: "a neighbour that sorts between", action: ActionSet, at: "/a-/c", dir: no, watched: "/a", recursive: yes, want: no},
		{name: "the parent", action: ActionSet, at: "/a", dir: yes, watched: "/a/b", recursive: yes, want: no},
		{name: "anything below the root", action: ActionSet, at: "/a", dir: no, watched: "/", recursive: yes, want: yes},
		{name: "anything far below the root", action: ActionSet, at: "/a/b/c", dir: no, watched: "/", recursive: yes, want: yes},
		{name: "the root alone", action: ActionSet, at: "/a", dir: no, watched: "/", recursive: no, want: no},
		{name: "a hidden key from above", action: ActionSet, at: "/a/_h", dir: no, watched: "/a", recursive: yes, want: no},
		{name: "below a hidden directory from above", action: ActionSet, at: "/a/_h/b", dir: no, watched: "/a", recursive: yes, want: no},
		{name: "a hidden name further down", action: ActionSet, at: "/a/b/_h", dir: no, watched: "/a", recursive: yes, want: no},
		{name: "a hidden key from the root", action: ActionSet, at: "/_h", dir: no, watched: "/", recursive: yes, want: no},
		{name: "below a hidden directory from the root", action: ActionSet, at: "/_h/b", dir: no, watched: "/", recursive: yes, want: no},
		{name: "a hidden key itself", action: ActionSet, at: "/a/_h", dir: no, watched: "/a/_h", recursive: no, want: yes},
		{name: "from within a hidden directory", action: ActionSet, at: "/a/_h/b", dir: no, watched: "/a/_h", recursive: yes, want: yes},
		{name: "hidden within hidden", action: ActionSet, at: "/a/_h/_i", dir: no, watched: "/a/_h", recursive: yes, want: no},
		{
			name:      "an underscore inside a name hides nothing",
			action:    ActionSet,
			at:        "/a/b_c",
			dir:       no,
			watched:   "/a",
			recursive: yes,
			want:      yes,
		},
		{name: "a removed key", action: ActionDelete, at: "/a", dir: no, watched: "/a", recursive: no, want: yes},
		{name: "a removed key from above", action: ActionDelete, at: "/a/b", dir: no, watched: "/a", recursive: yes, want: yes},
		{name: "a removed directory from below", action: ActionDelete, at: "/a", dir: yes, watched: "/a/b", recursive: no, want: yes},
		{
			name:      "a removed directory from far below",
			action:    ActionDelete,
			at:        "/a",
			dir:       yes,
			watched:   "/a/b/c/d",
			recursive: yes,
			want:      yes,
		},
		{
			name:      "a removed directory from a hidden place below",
			action:    ActionDelete,
			at:        "/a",
			dir:       yes,
			watched:   "/a/_h/b",
			recursive: no,
			want:      yes,
		},
		{name: "an expired directory from below", action: ActionExpire, at: "/a", dir: yes, watched: "/a/b", recursive: no, want: yes},
		{
			name:      "a removed directory from a neighbour below",
			action:    ActionDelete,
			at:        "/a",
			dir:       yes,
			watched:   "/ab/c",
			recursive: yes,
			want:      no,
		},
		{name: "a removed key from below", action: ActionDelete, at: "/a", dir: no, watched: "/a/b", recursive: yes, want: no},
		{name: "a compared and deleted key", action: ActionCompareAndDelete, at: "/a", dir: no, watched: "/a", recursive: no, want: yes},
		{name: "a directory made above", action: ActionCreate, at: "/a", dir: yes, watched: "/a/b", recursive: yes, want: no},
		{name: "a removed directory from above", action: ActionDelete, at: "/a/b", dir: yes, watched: "/a", recursive: yes, want: yes},
		{name: "a removed directory from above alone", action: ActionDelete, at: "/a/b", dir: yes, watched: "/a", recursive: no, want: no},
		{
			name:      "a removed hidden directory from above",
			action:    ActionDelete,
			at:        "/a/_h",
			dir:       yes,
			watched:   "/a",
			recursive: yes,
			want:      no,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			e := &Event{Action: test.action, Index: 1, Node: &Node{Path: test.at, Dir: test.dir}}
			assert.Equal(t, test.want, e.Matches(test.watched, test.recursive))
			e.Refresh = true
			assert.False(t, e.Matches(test.watched, test.recursive), "a refresh matches no watch")
			e.Node = nil
			e.Refresh = false
			assert.False(t, e.Matches(test.watched, test.recursive), "an internal event matches no watch")
		})
	}
}

func TestActionString(t *testing.T) {
	names := []string{}
	for a := ActionInternal; a <= actionEnd; a++ {
		names = append(names, a.String())
	}
	assert.Equal(t, []string{
		"internal", "set", "create", "update", "delete", "compareAndSwap", "compareAndDelete", "expire", "unknown",
	}, names)
}

func TestBelowMatchesOnlyDescendants(t *testing.T) {
	for _, test := range []struct {
		path, dir string
		want      bool
	}{
		{"/a/b", "/a", true}, {"/a", "/a", false}, {"/ab", "/a", false}, {"/a", "/", true}, {"/", "/", false},
		{"/a", "/a/b", false}, {"/b/a", "/a", false}, {"/a/b/c", "/a/b", true},
	} {
		assert.Equal(t, test.want, Below(test.path, test.dir), "%s below %s", test.path, test.dir)
	}
}

func TestNodeNameAndParentFollowFromPath(t *testing.T) {
	for _, test := range []struct {
		path, name, parent string
		hidden             bool
	}{
		{path: "/a", name: "a", parent: "/"},
		{path: "/a/b", name: "b", parent: "/a"},
		{path: "/_a", name: "_a", parent: "/", hidden: true},
		{path: "/_a/b", name: "b", parent: "/_a"},
		{path: "/a/_", name: "_", parent: "/a", hidden: true},
		{path: "/", parent: "/"},
	} {
		n := &Node{Path: test.path}
		assert.Equal(t, test.name, n.Name())
		assert.Equal(t, test.hidden, n.Hidden())
		assert.Equal(t, test.parent, Parent(test.path))
	}
}
