package wal

import (
	"fmt"
	"testing"

	"holdfast/internal/golden"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestFormatOfFiles(t *testing.T) {
	var s golden.Section
	header := logHeader{salt: [saltBytes]byte{1, 2, 15: 3}, resetTo: 301}
	key := newFrameKey(header.salt)
	synced := watermark{index: 303, segment: 302, offset: 304}
	s.Add(fmt.Sprintf("header %+v", header), header.encode())
	s.Add(fmt.Sprintf("hint %+v, batch 305", synced), encodeWatermark(key, synced, 305))
	for _, entry := range golden.Examples[raft.Log]() {
		entry.Type = raft.LogBarrier
		frame := appendFrame(nil, key, 302, 306, entry, 305, synced, commitLag(entry.Index, 307))
		s.Add("frame at offset 306, commit index 307", frame, entry)
	}
	stable := stableRecord{number: 308, values: map[string][]byte{"first": []byte("one"), "second": []byte("another")}}
	s.Add(fmt.Sprintf("stable %+v", stable), stable.encode())
	for _, meta := range golden.Examples[snapMeta]() {
		encoded, err := meta.encode()
		require.NoError(t, err)
		s.Linef("meta %+q", encoded)
	}
	s.Linef("snapshot of term 309, index 310, counter 311: %v", snapID{term: 309, index: 310, counter: 311})
	s.Check(t, golden.Files, "wal")
}
