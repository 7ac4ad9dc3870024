package kernel

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// machine applies the same commands to a state and to the naive model. Its exported methods are
// rapid's actions.
type machine struct {
	l          *leader
	m          *naive
	operations *int
	changed    bool // since the last full comparison
	copies     []viewed
	archives   []archived
	restores   int
}

// viewed is an earlier view with the nodes that it had then.
type viewed struct {
	view    *View
	nodes   map[string]tree.Node
	members []Member
}

// Some names sort just before or after '/', so that a wrong range of the tree includes a sibling.
var (
	someName   = rapid.SampledFrom([]string{"a", "b", "a!", "a-", "a0", "_h", "aa"})
	someSecond = rapid.SampledFrom([]clustertime.Time{
		0, 1, clustertime.Second / 2, clustertime.Second, 3 * clustertime.Second,
	})
	somePath = rapid.Custom(func(t *rapid.T) string {
		return "/" + strings.Join(rapid.SliceOfN(someName, 0, 3).Draw(t, "names"), "/")
	})
	someOp = rapid.SampledFrom([]opcode{
		keyOpcode(OpSet), keyOpcode(OpSet), keyOpcode(OpSet), keyOpcode(OpCreate), keyOpcode(OpCreate),
		keyOpcode(OpCreateInOrder),
		keyOpcode(OpUpdate), keyOpcode(OpUpdate), keyOpcode(OpCompareAndSwap), keyOpcode(OpDelete), keyOpcode(OpDelete),
		keyOpcode(OpCompareAndDelete), opExpire, opAddMember, opPublishMember, opUpdateMember, opRemoveMember,
	})
)

func keyOpcode(op Op) opcode { return familyKeys | opcode(op) }

// memberCommand returns the member operation op, with the fields of m that it has.
func memberCommand(op opcode, m Member) Command {
	return map[opcode]Command{
		opAddMember:     &AddMember{Member: m},
		opPublishMember: &PublishMember{ID: m.ID, Name: m.Name, ClientURLs: m.ClientURLs},
		opUpdateMember:  &UpdateMember{ID: m.ID, PeerURLs: m.PeerURLs},
		opRemoveMember:  &RemoveMember{ID: m.ID},
	}[op]
}

func (x *machine) command(t *rapid.T) Command {
	op := someOp.Draw(t, "op")
	c := &KeyCommand{Op: op.keyOp()}
	switch {
	case op == opExpire:
		return &Expire{}
	case c.Op == 0:
		url := "http://" + someName.Draw(t, "url")
		return memberCommand(op, Member{
			ID:         rapid.Uint64Range(1, 30).Draw(t, "id"),
			Name:       url,
			PeerURLs:   []string{url},
			ClientURLs: []string{url, url},
		})
	default:
		c.Path = somePath.Draw(t, "path")
		bits := rapid.Uint8().Draw(t, "bits")
		c.Dir = bits&7 == 0
		c.Recursive = bits&8 != 0
		c.Refresh = bits&0x70 == 0
		if c.HasTTL = bits&0x80 != 0; c.HasTTL {
			c.TTLSeconds = rapid.Uint64Range(0, 9).Draw(t, "ttl")
		}
		c.Value = rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "value")
		if c.Op == OpCompareAndSwap || c.Op == OpCompareAndDelete {
			c.PrevValue = rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "prevValue")
			if n, ok := x.m.nodes[c.Path]; ok && rapid.Bool().Draw(t, "byIndex") {
				c.PrevIndex = n.Modified + tree.Index(rapid.IntRange(0, 1).Draw(t, "off"))
			}
		}
	}
	return c
}

// Apply applies a batch, sometimes with a session that is not open.
func (x *machine) Apply(t *rapid.T) {
	session := x.l.session
	if rapid.IntRange(0, 9).Draw(t, "stale") == 0 {
		session.Term--
	}
	x.l.advance(someSecond.Draw(t, "pass"))
	list := make([]Command, rapid.IntRange(1, 11).Draw(t, "commands"))
	var results []Result
	events := []*tree.Event{}
	x.m.pass(session, x.l.elapsed)
	for i := range list {
		list[i] = x.command(t)
		r, e := x.m.apply(list[i])
		results = append(results, r)
		events = append(events, e...)
	}
	out := x.l.entry(batch(t, session, x.l.elapsed, list...))
	for i := range results {
		if !reflect.DeepEqual(results[i], withFullCause(out.Results[i])) {
			t.Fatalf("%+v: got %s, want %s", list[i], describe(out.Results[i]), describe(results[i]))
		}
	}
	if !reflect.DeepEqual(events, out.Events) {
		t.Fatalf("events differ: got %d, want %d", len(out.Events), len(events))
	}
	*x.operations += len(list)
	x.changed = true
}

func describe(r Result) string {
	if r.Err != nil {
		return fmt.Sprintf("%+v", *r.Err)
	}
	if r.Event == nil {
		return "nothing"
	}
	return fmt.Sprintf("%+v node %+v prev %+v", *r.Event, r.Event.Node, r.Event.Prev)
}

// Open opens a session, as a new leader does, or the same leader after a restore.
func (x *machine) Open(t *rapid.T) {
	session := x.l.session
	if rapid.Bool().Draw(t, "restore") {
		session.ArchiveRestores++
	} else {
		session.Term += 2
	}
	x.l.open(session)
	x.m.open(session, wall+int64(x.m.now))
}

// Resize changes the capacity of the event history.
func (x *machine) Resize(t *rapid.T) {
	x.m.historyEvents = rapid.SampledFrom([]int{1, 2, 7, 20, 100}).Draw(t, "events")
	x.m.trim()
	x.l.resize(x.m.historyEvents)
	*x.operations++
	x.changed = true
}

// Restore replaces the state with one restored from its snapshot.
func (x *machine) Restore(t *rapid.T) {
	snapshot := snapshotBytes(t, x.l.s)
	history := x.l.s.HistoryHash()
	x.l.s = restored(t, snapshot)
	x.changed = true
	require.Equal(t, snapshot, snapshotBytes(t, x.l.s))
	require.Equal(t, history, x.l.s.HistoryHash())
}

// View makes a view, and checks that the oldest of the last few has not changed.
func (x *machine) View(t *rapid.T) {
	x.copies = append(x.copies, viewed{
		view:    x.l.s.View(),
		nodes:   maps.Clone(x.m.nodes),
		members: slices.Clone(x.l.s.Members()),
	})
	if len(x.copies) > 5 {
		compareNodes(t, x.copies[0].view, x.copies[0].nodes)
		require.Equal(t, x.copies[0].members, x.copies[0].view.Members)
		x.copies = x.copies[1:]
	}
}

// Read reads a path and lists a directory.
func (x *machine) Read(t *rapid.T) {
	path := somePath.Draw(t, "path")
	v := x.l.s.View()
	n, failure := v.Get(path)
	if path == "/" {
		require.Equal(t, &tree.Node{Path: "/", Dir: true}, n)
	} else if want, code, cause := x.m.walk(path); code != 0 {
		require.Equal(t, &Error{Code: code, Cause: cause, Index: x.m.index}, failure)
	} else {
		require.Equal(t, &want, n)
	}
	names := []string{}
	v.Children(path, func(n *tree.Node) bool { names = append(names, n.Name()); return true })
	if want := x.m.children(path); !slices.Equal(want, names) {
		t.Fatalf("children of %s: got %q, want %q", path, names, want)
	}
}

// Replay replays the event history for a watcher.
func (x *machine) Replay(t *rapid.T) {
	back := rapid.Uint64Range(0, 25).Draw(t, "back")
	since := x.m.index + 2 - min(x.m.index+2, tree.Index(back))
	path := somePath.Draw(t, "path")
	recursive := rapid.Bool().Draw(t, "recursive")
	seen := []tree.Index{}
	failure := x.l.s.Replay(since, func(e *tree.Event) bool {
		if e.Matches(path, recursive) {
			seen = append(seen, e.Index)
		}
		return true
	})
	got := fmt.Sprint(seen)
	if failure != nil {
		got = "401 " + strings.TrimPrefix(failure.Cause, "the requested history has been cleared ")
		require.Equal(t, x.m.index, failure.Index)
	}
	if want := x.m.replay(since, path, recursive); want != got {
		t.Fatalf("replay of %s from %d: got %s, want %s", path, since, got, want)
	}
}

// check compares the complete states after each action that may have changed them.
func (x *machine) check(t *rapid.T) {
	s := x.l.s
	if s.Index() != x.m.index || s.Now() != x.m.now || s.AppliedIndex() != x.l.index {
		t.Fatalf("index %d, time %d, applied %d; want %d, %d, %d",
			s.Index(), s.Now(), s.AppliedIndex(), x.m.index, x.m.now, x.l.index)
	}
	if !x.changed {
		return
	}
	x.changed = false
	compareNodes(t, s.View(), x.m.nodes)
	if s.history.Len() != len(x.m.recent) {
		t.Fatalf("%d events, want %d", s.history.Len(), len(x.m.recent))
	}
	if len(s.Members()) != len(x.m.members) {
		t.Fatalf("%d members, want %d", len(s.Members()), len(x.m.members))
	}
	for _, member := range s.Members() {
		if !reflect.DeepEqual(x.m.members[member.ID], member) {
			t.Fatalf("member %+v, want %+v", member, x.m.members[member.ID])
		}
	}
}

// compareNodes compares the nodes of a view, and their order, with a map.
func compareNodes(t *rapid.T, v *View, want map[string]tree.Node) {
	last, count := "", 0
	v.tree.Scan(func(_ string, n *tree.Node) bool {
		if *n != want[n.Path] || n.Path <= last {
			t.Fatalf("node %+v, want %+v, after %s", *n, want[n.Path], last)
		}
		last = n.Path
		count++
		return true
	})
	if count != len(want) || v.Len() != len(want) {
		t.Fatalf("%d nodes (%d by Len), want %d", count, v.Len(), len(want))
	}
}

func TestStateMatchesModel(t *testing.T) { compareWithModel(t) }

// compareWithModel applies random commands to the state and to a naive model. Results,
// events, listings, the event history, times to live, earlier views and restored snapshots must
// agree. It returns the number of operations.
func compareWithModel(t *testing.T) (operations int) {
	rapid.Check(t, func(t *rapid.T) {
		x := &machine{l: &leader{t: t, s: New()}, m: newNaive(), operations: &operations}
		x.l.open(ClockSession{Term: 1})
		x.m.open(ClockSession{Term: 1}, wall)
		t.Repeat(map[string]func(*rapid.T){
			"Apply": x.Apply, "Apply2": x.Apply, "Apply3": x.Apply, "Apply4": x.Apply, "Apply5": x.Apply, "Apply6": x.Apply,
			"Open": x.Open, "Resize": x.Resize, "Restore": x.Restore, "View": x.View, "Read": x.Read, "Replay": x.Replay,
			"Archive": x.Archive, "RestoreArchive": x.RestoreArchive,
			"": x.check,
		})
		checkState(t, x.l.s)
	})
	t.Logf("%d operations", operations)
	return operations
}
