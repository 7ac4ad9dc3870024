package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/node/health"
)

// A member has diverged if its hash differs from the majority's. Without a majority, the faulty member cannot be
// identified.
func TestCompare(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name      string
		tampered  []int // members whose hash is corrupted
		asks      int
		wrong     bool
		undecided bool
	}{
		{name: "all agree"},
		{name: "the one that asks differs", tampered: []int{0}, wrong: true},
		{name: "another one differs", tampered: []int{1}},
		{name: "all differ", tampered: []int{0, 1}, asks: 2, undecided: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			index := c.put(c.live[0], "/a", "1").LogIndex
			for i, r := range c.live {
				c.eventually("applied", func() bool { return r.state.appliedIndex.Load() >= uint64(index) })
				for _, wrong := range tt.tampered {
					if i == wrong {
						r.state.mu.Lock()
						h, _ := r.state.hashes.get(index)
						h.Hash += uint64(i) + 1
						r.state.hashes.put(h)
						r.state.mu.Unlock()
					}
				}
			}
			asks := c.live[tt.asks]
			mine, known := asks.HistoryHashAt(index)
			require.True(t, known)
			err := asks.auditor.Compare(mine)
			if tt.wrong {
				require.ErrorIs(t, err, health.ErrDiverged)
				return
			}
			require.NoError(t, err)
			require.Equal(t, tt.undecided, asks.Status().Diverged)
		})
	}
}
