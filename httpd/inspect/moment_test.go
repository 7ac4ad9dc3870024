package inspect

import (
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/author"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// stampEnv is an [mvcc.Env] that stamps revisions with a fixed Unix time in milliseconds.
type stampEnv int64

func (stampEnv) HasLease(int64) bool { return false }
func (stampEnv) HasSpace(int64) bool { return true }
func (stampEnv) Now() int64          { return 0 }
func (e stampEnv) Stamp() author.Stamp {
	return author.Stamp{UnixMilli: int64(e), Author: new(author.Author)}
}

func TestTimeMapsToRevisionByStamps(t *testing.T) {
	const ambiguous, compacted = "specify a revision", "precedes the history"
	for name, tt := range map[string]struct {
		restored int64      // if not 0, the time of a restore to revision 100
		stamps   []stampEnv // of the writes, which begin at revision 2 or 101
		compact  int64
		at, want int64
		wantErr  string
	}{
		"new store":              {at: 5, want: 1},
		"before the first write": {stamps: []stampEnv{10, 20}, at: 5, want: 1},
		"between writes":         {stamps: []stampEnv{10, 20}, at: 15, want: 2},
		"after the last write":   {stamps: []stampEnv{10, 20}, at: 25, want: 3},
		"equal stamps":           {stamps: []stampEnv{10, 10, 20, 20}, at: 10, want: 3},
		"future":                 {at: 1e14, wantErr: "is in the future"},

		"later write behind":     {stamps: []stampEnv{10, 20, 1, 30}, at: 15, wantErr: ambiguous},
		"adjacent write behind":  {stamps: []stampEnv{10, 1, 20}, at: 15, wantErr: ambiguous},
		"last writes behind":     {stamps: []stampEnv{10, 1, 2}, at: 15, wantErr: ambiguous},
		"earlier write ahead":    {stamps: []stampEnv{99, 10, 20}, at: 15, wantErr: ambiguous},
		"adjacent write ahead":   {stamps: []stampEnv{10, 99, 20}, at: 15, wantErr: ambiguous},
		"out of order elsewhere": {stamps: []stampEnv{5, 1, 10, 20, 99, 30}, at: 15, want: 4},

		"before a compaction": {stamps: []stampEnv{10, 20, 30}, compact: 3, at: 15, wantErr: compacted},
		"after a compaction":  {stamps: []stampEnv{99, 20, 30}, compact: 3, at: 25, want: 3},
		"before a restore":    {restored: 10, at: 5, wantErr: compacted},
		"after a restore":     {restored: 10, stamps: []stampEnv{20}, at: 15, want: 100},
	} {
		t.Run(name, func(t *testing.T) {
			v := kernel.V3{Keys: mvcc.New(), ResetUnixMilli: tt.restored}
			if tt.restored != 0 {
				v.Keys.ResetHistory(100)
			}
			for _, env := range tt.stamps {
				v.Keys.Write([]mvcc.Op{&mvcc.Put{Key: "a"}, &mvcc.Put{Key: "b"}}, env)
			}
			if tt.compact != 0 {
				require.NoError(t, v.Keys.Compact(tt.compact))
			}
			got, err := moment{time: time.UnixMilli(tt.at)}.revisionIn(v)
			if tt.wantErr != "" {
				assert.ErrorContains(t, err, tt.wantErr)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, tt.want, got)
		})
	}
}
