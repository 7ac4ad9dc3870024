package etcdv2

import (
	"fmt"
	"sort"
	"strings"

	"holdfast/jepsen"
)

// modelTree is a simple model of the store as nested directories. It is based on etcd's v2 API documentation and shares
// no code with package kernel, which uses a flat ordered map.
type modelTree struct {
	root treeNode
	// archives holds the state at each store index that is restored later.
	archives map[uint64]*treeNode
}

// treeNode is a key or a directory of the model.
type treeNode struct {
	value             string
	dir               bool
	created, modified uint64
	deadline          int64
	children          map[string]*treeNode
}

func newTree() *modelTree {
	return &modelTree{root: treeNode{dir: true, children: map[string]*treeNode{}}}
}

// cut splits a path such as "/a/b" into its first element and the rest.
func cut(path string) (name, rest string) {
	path = path[1:]
	if i := strings.IndexByte(path, '/'); i >= 0 {
		return path[:i], path[i:]
	}
	return path, ""
}

func parent(path string) string {
	if i := strings.LastIndexByte(path, '/'); i > 0 {
		return path[:i]
	}
	return "/"
}

// below reports whether path is below dir, at any depth.
func below(path, dir string) bool {
	return dir == "/" && path != "/" || strings.HasPrefix(path, dir+"/")
}

// walk returns the node at path, or the error code for a failed lookup.
func (t *modelTree) walk(path string) (*treeNode, int) {
	at := &t.root
	if path == "/" || path == "" {
		return at, 0
	}
	for rest := path; rest != ""; {
		var name string
		name, rest = cut(rest)
		if !at.dir {
			return nil, jepsen.CodeNotDir
		}
		next := at.children[name]
		if next == nil {
			return nil, jepsen.CodeKeyNotFound
		}
		at = next
	}
	return at, 0
}

// stop returns the path at which walk stops: the node itself, the first missing element, or an ancestor that is not a
// directory.
func (t *modelTree) stop(path string) string {
	for i := 1; i < len(path); i++ {
		if path[i] != '/' {
			continue
		}
		if n := t.get(path[:i]); n == nil || !n.dir {
			return path[:i]
		}
	}
	return path
}

func (t *modelTree) get(path string) *treeNode {
	n, _ := t.walk(path)
	return n
}

// put adds a node, creating parent directories as needed.
func (t *modelTree) put(path string, n *treeNode, index uint64) {
	at := &t.root
	for rest := path; ; {
		var name string
		name, rest = cut(rest)
		if !at.dir { // only after an invalid event
			at.dir = true
			at.children = map[string]*treeNode{}
		}
		if rest == "" {
			at.children[name] = n
			return
		}
		next := at.children[name]
		if next == nil {
			next = &treeNode{dir: true, created: index, modified: index, children: map[string]*treeNode{}}
			at.children[name] = next
		}
		at = next
	}
}

func (t *modelTree) remove(path string) {
	if up := t.get(parent(path)); up != nil {
		delete(up.children, path[strings.LastIndexByte(path, '/')+1:])
	}
}

// paths returns the paths of the children of n, or of all descendants if deep is set, in lexical order. Hidden nodes
// (names beginning with "_") and their descendants are included only if all is set.
func (n *treeNode) paths(at string, all, deep bool) []string {
	var list []string
	for name, child := range n.children {
		if all || !strings.HasPrefix(name, "_") {
			path := strings.TrimSuffix(at, "/") + "/" + name
			list = append(list, path)
			if deep {
				list = append(list, child.paths(path, all, deep)...)
			}
		}
	}
	sort.Strings(list)
	return list
}

// expectedCode returns the error code that the store must return for o in this state, or 0 for success.
func (t *modelTree) expectedCode(o *jepsen.Operation) int {
	switch o.Op {
	case jepsen.Read, jepsen.LocalRead, jepsen.Head, jepsen.List, jepsen.LocalList, jepsen.Save, jepsen.StaleSave:
		_, code := t.walk(o.Key)
		return code
	case jepsen.InOrder:
		if n, code := t.walk(o.Key); code == jepsen.CodeNotDir || n != nil && !n.dir {
			return jepsen.CodeNotDir
		}
		return 0
	case jepsen.CAD:
		if o.Key == "/" {
			return jepsen.CodeNotFile
		}
	}
	if o.Key == "/" {
		return jepsen.CodeRootReadOnly
	}
	n, code := t.walk(o.Key)
	switch o.Op {
	case jepsen.Write, jepsen.SetDir:
		if n != nil && n.dir {
			return jepsen.CodeNotFile
		}
	case jepsen.Create, jepsen.MakeDir:
		if n != nil {
			return jepsen.CodeNodeExist
		}
	default:
		if n != nil {
			return changeErrorCode(n, o)
		}
		return code
	}
	if code == jepsen.CodeKeyNotFound { // the operation creates the key
		return 0
	}
	return code
}

// otherValue and otherIndex report whether the operation's value or index condition fails.
func otherValue(o *jepsen.Operation, value string) bool {
	return (o.Prev != "" || o.PrevIndex == 0) && o.Prev != value
}

func otherIndex(o *jepsen.Operation, modified uint64) bool {
	return o.PrevIndex != 0 && o.PrevIndex != modified
}

// changeErrorCode returns the error code for modifying the existing node n, or 0 for success.
func changeErrorCode(n *treeNode, o *jepsen.Operation) int {
	if compares(o) {
		switch {
		case n.dir:
			return jepsen.CodeNotFile
		case otherIndex(o, n.modified), otherValue(o, n.value):
			return jepsen.CodeTestFailed
		}
		return 0
	}
	switch o.Op {
	case jepsen.Refresh:
		if n.dir && hasVariant(o, refreshBySet) {
			return jepsen.CodeNotFile
		}
	case jepsen.Update:
		if n.dir && o.Arg != "" {
			return jepsen.CodeNotFile
		}
	case jepsen.Delete:
		if n.dir {
			return jepsen.CodeNotFile
		}
	case jepsen.RemoveDir:
		if n.dir && len(n.children) > 0 {
			return jepsen.CodeDirNotEmpty
		}
	}
	return 0
}

// violation returns the reason why e is invalid in this state, or "" if it is valid. now is the cluster time of the
// event.
func (t *modelTree) violation(e *jepsen.Event, now int64) string {
	switch {
	case e.Action == jepsen.ActionRestore && e.Table != "" && !e.Overwrite && t.root.hasTable(e.Table):
		return "the table already existed, and overwriting was not requested"
	case e.Action == jepsen.ActionRestore && e.Table != "" && !e.ReplacesNodes && t.root.hasTable(e.Table):
		return "the table had nodes, but its watches were not interrupted"
	case e.Action == jepsen.ActionInternal, e.Action == jepsen.ActionRestore:
		return ""
	}
	if e.Key == "" || e.Key == "/" {
		return "its key cannot be modified"
	}
	old, code := t.walk(e.Key)
	if code == jepsen.CodeNotDir {
		return "an ancestor of its key is not a directory"
	}
	if old == nil && e.PrevIndex != 0 {
		return fmt.Sprintf("it replaces index %d, but the key was absent", e.PrevIndex)
	}
	if old != nil && (e.PrevIndex != old.modified || e.PrevValue != old.value) {
		return fmt.Sprintf("it replaces %q from index %d, but the key held %q from index %d",
			e.PrevValue, e.PrevIndex, old.value, old.modified)
	}
	switch e.Action {
	case jepsen.ActionSet:
		return setViolation(old, e)
	case jepsen.ActionCreate:
		if old != nil {
			return fmt.Sprintf("it creates a key that has existed since index %d", old.created)
		}
		if e.CreatedIndex != e.Index {
			return fmt.Sprintf("it reports that the key was created at index %d", e.CreatedIndex)
		}
		return ""
	case jepsen.ActionUpdate, jepsen.ActionCAS, jepsen.ActionDelete, jepsen.ActionCAD, jepsen.ActionExpire:
		if old == nil {
			return "the key was absent"
		}
		return changeViolation(old, e, now)
	}
	return "unknown action"
}

func setViolation(old *treeNode, e *jepsen.Event) string {
	switch {
	case old != nil && old.dir:
		return "a directory cannot be set"
	case e.CreatedIndex != e.Index:
		return fmt.Sprintf("it reports that the key was created at index %d", e.CreatedIndex)
	case e.Refresh && old == nil:
		return "it refreshes a key that does not exist"
	case e.Refresh && !e.Dir && e.Value != old.value:
		return fmt.Sprintf("a refresh changed %q to %q", old.value, e.Value)
	}
	return ""
}

func changeViolation(old *treeNode, e *jepsen.Event, now int64) string {
	switch {
	case e.Dir != old.dir:
		return fmt.Sprintf("it reports dir=%v, but the node had dir=%v", e.Dir, old.dir)
	case e.CreatedIndex != old.created:
		return fmt.Sprintf("it reports that the key was created at index %d instead of %d", e.CreatedIndex, old.created)
	case old.dir && (e.Action == jepsen.ActionCAS || e.Action == jepsen.ActionCAD):
		return "a directory has no value to compare"
	case e.Action == jepsen.ActionExpire && old.deadline == 0:
		return "the key had no TTL"
	case e.Action == jepsen.ActionExpire && old.deadline > now:
		return fmt.Sprintf("the key's deadline was cluster time %s, but it was removed at %s",
			jepsen.Seconds(old.deadline), jepsen.Seconds(now))
	case e.Refresh && e.Value != old.value:
		return fmt.Sprintf("a refresh changed %q to %q", old.value, e.Value)
	}
	return ""
}

// apply applies an event even if it is invalid, to avoid cascading findings. now is the cluster time, which only
// restores use.
func (t *modelTree) apply(e *jepsen.Event, now int64) {
	t.change(e, now)
	if _, later := t.archives[e.Index]; later {
		t.archives[e.Index] = t.root.clone()
	}
}

func (t *modelTree) change(e *jepsen.Event, now int64) {
	if e.Action == jepsen.ActionRestore {
		t.restore(e, now)
		return
	}
	if e.Action == jepsen.ActionInternal || e.Key == "" || e.Key == "/" {
		return
	}
	if jepsen.Removes(e.Action) {
		t.remove(e.Key)
		return
	}
	n := &treeNode{value: e.Value, dir: e.Dir, created: e.CreatedIndex, modified: e.Index, deadline: e.Deadline}
	if e.Dir {
		n.children = map[string]*treeNode{}
	}
	if old := t.get(e.Key); old != nil && e.Action == jepsen.ActionUpdate && old.dir {
		// Updating a directory does not change its stored modifiedIndex, although the response reports the new index.
		n.modified = old.modified
		n.children = old.children
	}
	t.put(e.Key, n, e.Index)
}

func (n *treeNode) clone() *treeNode {
	c := *n
	if n.children != nil {
		c.children = make(map[string]*treeNode, len(n.children))
		for name, child := range n.children {
			c.children[name] = child.clone()
		}
	}
	return &c
}
