package archive

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Neither Write nor Verify needs more memory for a larger store.
func TestArchiveMemoryUseIsBounded(t *testing.T) {
	s := stateOf(t, incompressible(60_000)...)
	sn := s.Snapshot()
	var archive bytes.Buffer
	archive.Grow(20 << 20)
	base := heap()
	maximum := uint64(0)
	look := func() { maximum = max(maximum, heap()) }
	pieces := 0
	err := Write(writerFunc(func(p []byte) (int, error) {
		pieces++
		if pieces%20 == 0 {
			look()
		}
		return archive.Write(p)
	}), sn, NewMeta(sn, 7, 1, copiedAt), nil)
	require.NoError(t, err)
	require.Greater(t, archive.Len(), 10<<20)
	require.Greater(t, pieces, 100)
	assert.Less(t, maximum, base+3<<20, "while it is written")

	maximum = 0
	pieces = 0
	_, _, err = Verify(readerFunc(func(p []byte) (int, error) {
		pieces++
		if pieces%20 == 0 {
			look()
		}
		return archive.Read(p)
	}))
	require.NoError(t, err)
	require.Greater(t, pieces, 100)
	assert.Less(t, maximum, base+3<<20, "while it is verified")
	runtime.KeepAlive(s)
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
