package raftrpc

import (
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRequestToLaggingPeerCarriesMoreEntries(t *testing.T) {
	for name, c := range map[string]struct {
		committed, readable uint64
		entryBytes, want    int
	}{
		"the peer is up to date":  {committed: 0, readable: 5000, want: 1},
		"up to the commit index":  {committed: 300, readable: 5000, want: 300},
		"up to the maximum count": {committed: 5000, readable: 5000, want: maxEntries},
		"up to the maximum size":  {committed: 300, readable: 5000, entryBytes: catchUpBytes / 4, want: 4},
		"up to a read error":      {committed: 300, readable: 20, want: 20},
	} {
		data := make([]byte, c.entryBytes)
		args := raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1, Data: data}}, LeaderCommitIndex: c.committed}
		addCommittedEntries(&args, func(index uint64, entry *raft.Log) error {
			if index > c.readable {
				return raft.ErrLogNotFound
			}
			*entry = raft.Log{Index: index, Data: data}
			return nil
		})
		require.Len(t, args.Entries, c.want, name)
		assert.EqualValues(t, c.want, args.Entries[c.want-1].Index, name)
	}
}
