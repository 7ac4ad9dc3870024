package kernel

import (
	"fmt"
	"runtime"
	"testing"

	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRelocationChangesNoResult(t *testing.T) {
	describe := func(afterEntry func(*State)) *pinnedLog {
		g := &pinnedLog{leader: newLeader(t), afterEntry: afterEntry}
		g.add(&RaiseFeatureLevel{Level: 1, Lineage: Lineage{1}})
		applyRandomCommands(g)
		return g
	}
	var progress Relocation
	passes := 0
	relocated := describe(func(s *State) {
		if !s.Relocate(&progress, 2*kib) {
			progress = Relocation{}
			passes++
		}
	})
	require.Greater(t, passes, 10)
	require.Equal(t, describe(nil).out, relocated.out)
}

func TestRelocationFreesSparsePages(t *testing.T) {
	const keys, perEntry, valueBytes = 20_000, 100, 1000
	for name, commands := range map[string]struct{ write, remove func(key string) Command }{
		"v2": {
			write:  func(key string) Command { return set(key, filler(valueBytes, 0)) },
			remove: func(key string) Command { return remove(key) },
		},
		"v3": {
			write:  func(key string) Command { return put(key, filler(valueBytes, 0), 1) },
			remove: func(key string) Command { return del(mvcc.Span{Key: key}) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			pagesInUse := func() int64 {
				var stats runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&stats)
				return int64(stats.HeapInuse)
			}
			empty := pagesInUse()
			g := &pinnedLog{leader: newLeader(t)}
			g.publish(MemberSettings{ID: 1}, false)
			g.add(&GrantLease{ID: 1, TTL: 60})
			g.addEach(keys, perEntry, func(i int) Command { return commands.write(fmt.Sprintf("/%05d", i)) })
			g.addEach(keys*4/5, perEntry, func(i int) Command { return commands.remove(fmt.Sprintf("/%05d", i+i/4+1)) })
			g.add(&Compact{Revision: g.s.v3.Keys.Revision()})
			for g.s.CompactionDue(0) {
				g.add(&Expire{})
			}
			hash, sparse := g.s.Snapshot().StateHash(), pagesInUse()-empty
			require.Greater(t, sparse, 3*g.s.Usage().Size)

			for progress := new(Relocation); g.s.Relocate(progress, mib); {
			}
			assert.Less(t, pagesInUse()-empty, sparse/2)
			assert.Equal(t, hash, g.s.Snapshot().StateHash())
		})
	}
}
