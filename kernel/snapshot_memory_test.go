//go:build gate

package kernel

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"weak"

	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestSnapshotWriteUsesLittleMemory: to write or hash a snapshot of 200,000 keys, some 60 MB, allocates
// less than a megabyte.
func TestSnapshotWriteUsesLittleMemory(t *testing.T) {
	l := newLeader(t)
	l.resize(1)
	value := strings.Repeat("v", 256)
	const keys, each = 200_000, 2000
	for from := 0; from < keys; from += each {
		list := make([]Command, each)
		for i := range list {
			list[i] = set(fmt.Sprintf("/d%d/k%d", from/each%100, from+i), value)
		}
		l.batch(list...)
	}
	snapshot := l.s.Snapshot()
	allocated := func(f func()) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	written := int64(0)
	spent := allocated(func() {
		n, err := snapshot.WriteTo(io.Discard)
		require.NoError(t, err)
		written = n
	})
	assert.Greater(t, written, int64(50<<20))
	assert.Less(t, spent, uint64(1<<20), "bytes allocated by WriteTo")
	assert.Less(t, allocated(func() { snapshot.StateHash() }), uint64(1<<20), "bytes allocated by StateHash")
	assert.Less(t, allocated(func() { l.s.Snapshot(); l.s.View() }), uint64(64<<10), "a copy shares what it can")
}

// TestInspectSnapshotUsesLittleMemory: a snapshot with 40 MB of keys and events takes a few megabytes at
// a time, so that archives of unknown origin can be inspected.
func TestInspectSnapshotUsesLittleMemory(t *testing.T) {
	l := newLeader(t)
	for i := range 20 {
		l.must(set(fmt.Sprintf("/k%d", i), strings.Repeat("v", tree.MaxValueBytes)))
	}
	snapshot := snapshotBytes(t, l.s)
	require.Greater(t, len(snapshot), 40<<20)
	most := uint64(0)
	base := heap()
	_, err := InspectSnapshot(peeked{Reader: bytes.NewReader(snapshot), seen: func() { most = max(most, heap()) }})
	require.NoError(t, err)
	assert.Less(t, most, base+8<<20, "a block of the largest record, and what a string of it holds")
}

// TestLoadedValuesAreFreedOnceReplaced: a member that replays its log after a snapshot or a restore does not keep both
// versions of each key in memory. The first half of the keys stays unchanged, so that its pages are never reallocated.
func TestLoadedValuesAreFreedOnceReplaced(t *testing.T) {
	const keys, unchanged = 4000, 2000
	const leaseID = 7
	path := func(i int) string { return fmt.Sprintf("/k%04d", i) }
	write := func(l *leader, from, to int, value string) {
		for i := from; i < to; i++ {
			l.must(set(path(i), value))
			l.v3(put(path(i), value, leaseID))
		}
	}
	loaders := map[string]func(t *testing.T, l *leader, snapshot []byte){
		"snapshot": func(t *testing.T, l *leader, snapshot []byte) { l.s = restored(t, snapshot) },
		"restore": func(t *testing.T, l *leader, snapshot []byte) {
			stager := NewStager("r", func(c Command) error {
				l.must(c)
				return nil
			})
			swap, err := stager.Snapshot(bytes.NewReader(snapshot))
			require.NoError(t, err)
			require.NoError(t, stager.Swap(swap))
			l.open(ClockSession{Term: 2}) // a restore ends the clock session
		},
	}
	for name, load := range loaders {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			l.v3(&GrantLease{ID: leaseID, TTL: 60})
			write(l, 0, keys, "old")
			load(t, l, snapshotBytes(t, l.s))

			var nodes []weak.Pointer[tree.Node]
			var versions []weak.Pointer[mvcc.KeyValue]
			for i := unchanged; i < keys; i++ {
				nodes = append(nodes, weak.Make(l.s.tree.Get(path(i))))
				versions = append(versions, weak.Make(l.s.v3.Keys.Get(path(i))))
			}
			write(l, unchanged, keys, "new")
			// Both histories free their events in batches, so more writes must follow.
			write(l, keys, keys+2*DefaultHistoryEvents, "new")
			l.v3(&Compact{Revision: l.s.v3.Keys.Revision()})
			l.batch() // trims the rest of the v3 history

			runtime.GC()
			assert.Zero(t, countReachable(nodes), "v2 nodes")
			assert.Zero(t, countReachable(versions), "v3 versions")
			runtime.KeepAlive(l)
		})
	}
}

func countReachable[T any](pointers []weak.Pointer[T]) (n int) {
	for _, p := range pointers {
		if p.Value() != nil {
			n++
		}
	}
	return n
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// peeked is a reader that calls seen before each read.
type peeked struct {
	io.Reader
	seen func()
}

func (w peeked) Read(p []byte) (int, error) {
	w.seen()
	return w.Reader.Read(p)
}
