package kernel

import (
	"fmt"
	"slices"
	"sort"
	"strings"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// naive is a simple model of the state machine: one map, searched with functions of package
// strings, without indices, sharing or optimizations. It uses the types of the package (Event,
// Error, Node) but none of its code.
type naive struct {
	nodes         map[string]tree.Node
	index         tree.Index
	now           clustertime.Time
	base          clustertime.Time
	session       ClockSession
	wall          int64
	recent        []*tree.Event
	historyEvents int
	members       map[uint64]Member
	removed       map[uint64]bool
	uids          uint64
}

func newNaive() *naive {
	return &naive{
		nodes:         map[string]tree.Node{},
		historyEvents: 1000,
		members:       map[uint64]Member{},
		removed:       map[uint64]bool{},
	}
}

// open begins a session, unless it was named before a restore.
func (m *naive) open(s ClockSession, wall int64) {
	if s.ArchiveRestores >= m.session.ArchiveRestores {
		m.session = s
		m.base = m.now
		m.wall = wall
	}
}

func (m *naive) pass(s ClockSession, elapsed clustertime.Time) {
	if s == m.session && m.base+elapsed > m.now {
		m.now = m.base + elapsed
	}
}

func (m *naive) apply(c Command) (Result, []*tree.Event) {
	e := &tree.Event{Action: tree.ActionInternal}
	code := Code(0)
	cause := ""
	switch c := c.(type) {
	case *Expire:
		return Result{}, m.expire()
	case *KeyCommand:
		code, cause = m.applyKey(*c, &e)
	case *AddMember:
		code, cause = m.addMember(c.Member)
	case *PublishMember:
		code, cause = m.changeMember(c.ID, func(old *Member) {
			old.Name = c.Name
			old.ClientURLs = c.ClientURLs
		})
	case *UpdateMember:
		code, cause = m.changeMember(c.ID, func(old *Member) {
			old.PeerURLs = c.PeerURLs
			old.Pinned = true
		})
	case *RemoveMember:
		code, cause = m.changeMember(c.ID, func(*Member) { m.removed[c.ID] = true })
		delete(m.members, c.ID)
	}
	if code != 0 {
		return Result{Err: &Error{Code: code, Cause: cause, Index: m.index}}, nil
	}
	return Result{Event: m.happened(e)}, []*tree.Event{e}
}

// happened completes an event and appends it to the history.
func (m *naive) happened(e *tree.Event) *tree.Event {
	m.index++
	e.Index = m.index
	e.Clock = clustertime.Clock{Now: m.now, WallOffset: m.wall - int64(m.base)}
	m.recent = append(m.recent, e)
	m.trim()
	return e
}

func (m *naive) trim() {
	for len(m.recent) > m.historyEvents {
		m.recent = m.recent[1:]
	}
}

func (m *naive) addMember(added Member) (Code, string) {
	if _, known := m.members[added.ID]; known || m.removed[added.ID] {
		return 109, fmt.Sprintf("%x", added.ID)
	}
	m.uids++
	added.UID = m.uids
	m.members[added.ID] = added
	return 0, ""
}

func (m *naive) changeMember(id uint64, change func(*Member)) (Code, string) {
	old, known := m.members[id]
	if !known {
		return 100, fmt.Sprintf("member %x", id)
	}
	change(&old)
	m.members[id] = old
	return 0, ""
}

// walk resolves a path from the root, name by name.
func (m *naive) walk(path string) (tree.Node, Code, string) {
	at := ""
	n := tree.Node{Dir: true}
	for name := range strings.SplitSeq(strings.Trim(path, "/"), "/") {
		if !n.Dir {
			return n, 104, at
		}
		at += "/" + name
		found, ok := m.nodes[at]
		if !ok {
			return n, 100, at
		}
		n = found
	}
	return n, 0, ""
}

func (m *naive) deadline(c KeyCommand) clustertime.Time {
	switch {
	case !c.HasTTL:
		return 0
	case m.now == 0 && c.TTLSeconds == 0:
		return 1
	}
	return m.now + clustertime.Time(c.TTLSeconds)*1_000_000_000
}

func (m *naive) applyKey(c KeyCommand, e **tree.Event) (Code, string) {
	if c.Path == "/" && c.Op != OpCreateInOrder {
		if c.Op == OpCompareAndDelete {
			return 102, "/"
		}
		return 107, "/"
	}
	if c.Op == OpCreateInOrder {
		c.Path = strings.TrimRight(c.Path, "/") + fmt.Sprintf("/%020d", m.index+1)
	}
	old, code, cause := m.walk(c.Path)
	exists := code == 0
	switch c.Op {
	case OpSet, OpCreate, OpCreateInOrder:
		switch {
		case code == 104 || !exists && c.Refresh && c.Op == OpSet:
			return code, cause
		case exists && c.Op != OpSet:
			return 105, c.Path
		case exists && old.Dir:
			return 102, c.Path
		}
		n := tree.Node{
			Path:     c.Path,
			Value:    c.Value,
			Dir:      c.Dir,
			Deadline: m.deadline(c),
			Created:  m.index + 1,
			Modified: m.index + 1,
		}
		if c.Refresh && c.Op == OpSet {
			n.Value = old.Value
		}
		if c.Dir {
			n.Value = ""
		}
		m.makeParents(c.Path)
		m.nodes[c.Path] = n
		*e = &tree.Event{Action: tree.ActionCreate, Node: &n}
		if c.Op == OpSet {
			**e = tree.Event{Action: tree.ActionSet, Node: &n, Refresh: c.Refresh}
		}
		if exists {
			(*e).Prev = &old
		}
		return 0, ""
	}
	if !exists {
		return code, cause
	}
	return m.applyToExisting(c, old, e)
}

func (m *naive) applyToExisting(c KeyCommand, old tree.Node, e **tree.Event) (Code, string) {
	n := old
	n.Modified = m.index + 1
	switch c.Op {
	case OpUpdate, OpCompareAndSwap:
		if old.Dir && (c.Value != "" || c.Op == OpCompareAndSwap) {
			return 102, c.Path
		}
	case OpCompareAndDelete:
		if old.Dir {
			return 102, c.Path
		}
	case OpDelete:
		if old.Dir && !c.Dir && !c.Recursive {
			return 102, c.Path
		}
		if old.Dir && !c.Recursive && len(m.children(c.Path)) > 0 {
			return 108, c.Path
		}
	}
	if c.Op == OpCompareAndSwap || c.Op == OpCompareAndDelete {
		cause := ""
		if c.PrevValue != "" && c.PrevValue != old.Value {
			cause += fmt.Sprintf(" [%s != %s]", c.PrevValue, old.Value)
		}
		if c.PrevIndex != 0 && c.PrevIndex != old.Modified {
			cause += fmt.Sprintf(" [%d != %d]", c.PrevIndex, old.Modified)
		}
		if cause != "" {
			return 101, strings.TrimSpace(cause)
		}
	}
	action := map[Op]tree.Action{
		OpUpdate:           tree.ActionUpdate,
		OpCompareAndSwap:   tree.ActionCompareAndSwap,
		OpDelete:           tree.ActionDelete,
		OpCompareAndDelete: tree.ActionCompareAndDelete,
	}[c.Op]
	if c.Op == OpDelete || c.Op == OpCompareAndDelete {
		*e = m.takeAway(action, old)
		return 0, ""
	}
	n.Deadline = m.deadline(c)
	if !c.Refresh {
		n.Value = c.Value
	}
	stored := n
	if old.Dir {
		stored.Modified = old.Modified
	}
	m.nodes[c.Path] = stored
	*e = &tree.Event{Action: action, Node: &n, Prev: &old, Refresh: c.Refresh}
	return 0, ""
}

func (m *naive) takeAway(a tree.Action, old tree.Node) *tree.Event {
	for p := range m.nodes {
		if p == old.Path || strings.HasPrefix(p, old.Path+"/") {
			delete(m.nodes, p)
		}
	}
	return &tree.Event{
		Action: a,
		Prev:   &old,
		Node:   &tree.Node{Path: old.Path, Dir: old.Dir, Created: old.Created, Modified: m.index + 1},
	}
}

func (m *naive) makeParents(path string) {
	names := strings.Split(path, "/")
	for i := 2; i < len(names); i++ {
		p := strings.Join(names[:i], "/")
		if _, ok := m.nodes[p]; !ok {
			m.nodes[p] = tree.Node{Path: p, Dir: true, Created: m.index + 1, Modified: m.index + 1}
		}
	}
}

func (m *naive) expire() []*tree.Event {
	var events []*tree.Event
	for len(events) < 1000 {
		var first *tree.Node
		for _, n := range m.nodes {
			if n.Deadline == 0 || n.Deadline > m.now {
				continue
			}
			if first == nil || n.Deadline < first.Deadline || n.Deadline == first.Deadline && n.Path < first.Path {
				first = &n
			}
		}
		if first == nil {
			break
		}
		events = append(events, m.happened(m.takeAway(tree.ActionExpire, *first)))
	}
	return events
}

// children returns the sorted names in a directory.
func (m *naive) children(dir string) []string {
	names := map[string]bool{}
	for p := range m.nodes {
		if rest, ok := strings.CutPrefix(p, strings.TrimRight(dir, "/")+"/"); ok {
			names[strings.Split(rest, "/")[0]] = true
		}
	}
	list := []string{}
	for name := range names {
		list = append(list, name)
	}
	sort.Strings(list)
	return list
}

// replay returns the indices of the events that a watcher gets.
func (m *naive) replay(since tree.Index, path string, recursive bool) string {
	oldest := m.index + 1
	if len(m.recent) > 0 {
		oldest = m.recent[0].Index
	}
	if since < oldest {
		return fmt.Sprintf("401 [%d/%d]", oldest, since)
	}
	seen := []tree.Index{}
	for _, e := range m.recent {
		if e.Index >= since && watched(e, path, recursive) {
			seen = append(seen, e.Index)
		}
	}
	return fmt.Sprint(seen)
}

// watched implements the rule of Event.Matches on lists of names.
func watched(e *tree.Event, path string, recursive bool) bool {
	if e.Action == tree.ActionInternal || e.Refresh {
		return false
	}
	names := func(p string) []string { return strings.FieldsFunc(p, func(r rune) bool { return r == '/' }) }
	at := names(e.Node.Path)
	w := names(path)
	within := func(a, b []string) bool { return len(a) <= len(b) && slices.Equal(a, b[:len(a)]) }
	switch {
	case slices.Equal(at, w):
		return true
	case within(w, at):
		return recursive && !slices.ContainsFunc(at[len(w):], func(n string) bool { return strings.HasPrefix(n, "_") })
	case within(at, w):
		gone := e.Action == tree.ActionDelete || e.Action == tree.ActionCompareAndDelete || e.Action == tree.ActionExpire
		return gone && e.Node.Dir
	}
	return false
}
