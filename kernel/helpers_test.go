package kernel

import (
	"bytes"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
)

// leader drives a state as a Raft leader does: it numbers the entries and keeps the clock
// session. It overwrites each entry after it was applied. So every test here fails if a state
// keeps pointers into an entry.
type leader struct {
	t interface {
		require.TestingT
		Helper()
	}
	s       *State
	index   LogIndex
	session ClockSession
	elapsed clustertime.Time
}

// wall is the wall clock at the opening of a leader's first session.
const wall = int64(1_700_000_000_000_000_000)

func newLeader(t testing.TB) *leader {
	l := &leader{t: t, s: New()}
	l.open(ClockSession{Term: 1})
	return l
}

func (l *leader) open(session ClockSession) {
	l.t.Helper()
	l.session = session
	l.elapsed = 0
	l.entry(AppendOpening(nil, session, wall+int64(l.s.Now())))
}

func (l *leader) entry(entry []byte) EntryResult {
	l.t.Helper()
	l.index++
	out, err := l.s.Apply(l.index, entry)
	require.NoError(l.t, err)
	for i := range entry {
		entry[i] = '?'
	}
	return out
}

// batch applies commands in one entry.
func (l *leader) batch(list ...Command) EntryResult {
	l.t.Helper()
	return l.entry(batch(l.t, l.session, l.elapsed, list...))
}

// do applies one command.
func (l *leader) do(c Command) Result {
	l.t.Helper()
	return l.batch(c).Results[0]
}

// must applies one command that has to succeed.
func (l *leader) must(c Command) *tree.Event {
	l.t.Helper()
	r := l.do(c)
	require.Nil(l.t, r.Err)
	return r.Event
}

// advance lets cluster time pass; the next entry carries it.
func (l *leader) advance(d clustertime.Time) { l.elapsed += d }

// expire advances the time and expires what is due.
func (l *leader) expire(d clustertime.Time) []*tree.Event {
	l.t.Helper()
	l.advance(d)
	return l.batch(&Expire{}).Events
}

func batch(t require.TestingT, session ClockSession, elapsed clustertime.Time, list ...Command) []byte {
	encoded := make([][]byte, len(list))
	for i := range list {
		var err error
		encoded[i], err = AppendCommand(nil, list[i])
		require.NoError(t, err)
	}
	return AppendBatch(nil, session, elapsed, 0, encoded)
}

func snapshotBytes(t require.TestingT, s *State) []byte {
	var b bytes.Buffer
	n, err := s.Snapshot().WriteTo(&b)
	require.NoError(t, err)
	require.EqualValues(t, b.Len(), n)
	return b.Bytes()
}

func restored(t require.TestingT, snapshot []byte) *State {
	s, err := LoadSnapshot(bytes.NewReader(snapshot))
	require.NoError(t, err)
	return s
}

// paths returns the paths of all nodes in a view.
func paths(v *View) []string {
	list := []string{}
	var walk func(dir string)
	walk = func(dir string) {
		v.Children(dir, func(n *tree.Node) bool {
			list = append(list, n.Path)
			if n.Dir {
				walk(n.Path)
			}
			return true
		})
	}
	walk("/")
	return list
}

func set(path, value string) *KeyCommand { return &KeyCommand{Op: OpSet, Path: path, Value: value} }
func mkdir(path string) *KeyCommand      { return &KeyCommand{Op: OpSet, Path: path, Dir: true} }
func create(path, value string) *KeyCommand {
	return &KeyCommand{Op: OpCreate, Path: path, Value: value}
}
func remove(path string) *KeyCommand { return &KeyCommand{Op: OpDelete, Path: path} }

func withTTL(c *KeyCommand, seconds uint64) *KeyCommand {
	c.HasTTL = true
	c.TTLSeconds = seconds
	return c
}
