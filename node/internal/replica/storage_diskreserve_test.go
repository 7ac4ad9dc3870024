package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReserveCoversWhatLogAndSnapshotsStillNeed(t *testing.T) {
	cfg := Options{SnapshotBytes: 100, TrailingBytes: 10, SegmentBytes: 1}
	for name, tt := range map[string]struct {
		state uint64
		used  diskUsage
		want  uint64
	}{
		"empty":                 {want: 511},
		"large state":           {state: 1000, want: 5011},
		"after a snapshot":      {state: 1000, used: diskUsage{log: 10, snapshots: []uint64{1000, 1000}}, want: 3001},
		"during a snapshot":     {state: 1000, used: diskUsage{log: 1010, snapshots: []uint64{1000, 1000, 400}}, want: 1601},
		"state has shrunk":      {state: 200, used: diskUsage{log: 900, snapshots: []uint64{1000, 1000}}, want: 201},
		"beyond every estimate": {used: diskUsage{log: 900, snapshots: []uint64{100, 100, 100, 100}}, want: 1},
	} {
		assert.Equal(t, tt.want, cfg.reserveBytes(tt.state, tt.used), name)
	}
}

func TestReserveFollowsSmallerSegmentsOfSmallMember(t *testing.T) {
	large := Options{SegmentBytes: 16 << 20}
	small := Options{SegmentBytes: 16 << 20, BufferBytes: fullBufferBytes / 16}
	assert.Equal(t, uint64(15<<20), large.DiskBytes(0)-small.DiskBytes(0))
}

func TestOnlyFileSystemsWithCommonSpaceShareReserve(t *testing.T) {
	log := fileSystem{device: 1, free: 100}
	assert.True(t, log.sharesSpace(fileSystem{device: 1, free: 99}))
	assert.True(t, log.sharesSpace(fileSystem{device: 2, free: 100}), "volumes of one pool")
	assert.False(t, log.sharesSpace(fileSystem{device: 2, free: 99}))
	assert.False(t, fileSystem{device: 1}.sharesSpace(fileSystem{device: 2}), "two full disks")
}

func TestUnfinishedBackupCausesNoShortage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disk := newCluster(t, 1, nil).live[0].disk
		const huge = 1 << 55
		space := disk.BeginBackup(disk.cfg.Dir, nil)
		require.ErrorIs(t, space.Fits(huge), ErrNoSpace)
		space.add(huge)
		assert.NoError(t, disk.Fits(disk.cfg.Dir, huge))
		assert.ErrorIs(t, space.Fits(huge), ErrNoSpace, "backups are limited by the actual free space")
		space.Release()
		assert.ErrorIs(t, disk.Fits(disk.cfg.Dir, huge), ErrNoSpace)
	})
}

func TestPermanentBackupsLeaveSpaceForFullStore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		disk := c.live[0].disk
		const huge = 1 << 50
		c.propose(c.live[0], &kernel.SetQuota{Bytes: 1 << 40})
		assert.NoError(t, disk.FitsBackup(disk.cfg.Dir, 1, func() int64 { return huge }))
		assert.ErrorIs(t, disk.FitsPermanent(disk.cfg.Dir, 1, huge), ErrNoSpace)
		assert.NoError(t, disk.FitsPermanent(disk.cfg.Dir, 1, 1))
	})
}

func TestFastWritesDoNotWaitForSnapshotCheck(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotBytes = checkBytes / 4
			cfg.SnapshotCheck = time.Hour
		})
		r := c.live[0]
		for range 5 {
			c.propose(r, &kernel.V3Write{Op: &mvcc.Put{Key: "k", Value: strings.Repeat("x", checkBytes/4)}})
		}
		synctest.Wait()
		require.NotZero(t, r.stores.newestSnapshotIndex())
	})
}

func TestAppendWaitsOnlyForSnapshotThatMayNotFit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		r.disk.beginSnapshot(1, r.state.memory.newCopy())
		c.put(r, "/k", "fits")
		r.disk.endSnapshot()

		r.disk.beginSnapshot(1<<60, r.state.memory.newCopy())
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.put(r, "/k", "waits")
		}()
		time.Sleep(100 * time.Millisecond)
		assert.Equal(t, "fits", value(View{View: r.Applied()}, "/k"))
		r.disk.endSnapshot()
		<-done
	})
}
