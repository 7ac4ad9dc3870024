package replay

import (
	"bytes"
	"testing"

	"holdfast/internal/golden"
	"holdfast/kernel"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

func TestFormatOfContinuousBackup(t *testing.T) {
	var s golden.Section
	for _, h := range golden.Examples[Header]() {
		h.First = h.Last.Index - 2
		entries := [][]byte{[]byte("first"), nil, bytes.Repeat([]byte("x"), 130)}
		var file bytes.Buffer
		require.NoError(t, WriteLog(&file, *h, func(i kernel.LogIndex) ([]byte, error) { return entries[i-h.First], nil }))

		// The compressed bytes depend on the version of the library.
		content, err := zstd.DecodeTo(nil, file.Bytes())
		require.NoError(t, err)
		s.Add(h.File().Name(), content, h)
		for _, kind := range []Kind{Regular, ExtraBase, BeforeRestore} {
			s.Linef("%s", Snapshot{Point: h.Last, Kind: kind, Lineage: LineageName(h.Lineage)}.Name())
		}
	}
	s.Check(t, golden.Files, "replay")
}
