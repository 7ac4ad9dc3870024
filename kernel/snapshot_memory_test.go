//go:build gate

package kernel

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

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
