package wal

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// openBlocked returns a log with ten durable entries. Each further sync waits for a call of finishSync.
func openBlocked(t *testing.T, dir string) (l *Log, a *faultyAppender, finishSync func()) {
	l, a = openFaulty(t, dir, bigSegments)
	store(t, l, entries(1, 10, 1)...)
	a.syncs.Store(0)
	a.block = make(chan struct{})
	a.syncing = make(chan struct{}, 10)
	return l, a, func() {
		a.block <- struct{}{}
		synctest.Wait()
	}
}

func TestEntriesAppendedDuringSyncShareTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, finishSync := openBlocked(t, t.TempDir())
		for index := uint64(11); index <= 20; index++ {
			appended := l.Appended()
			require.False(t, isClosed(appended))
			require.NoError(t, l.Append(entries(index, index, 1)))
			require.True(t, isClosed(appended))
		}

		requireSynced := func(last uint64) {
			requireContains(t, l, 1, 20, 1)
			for index := range uint64(21) {
				require.Equal(t, index <= last, isClosed(l.Synced(index)), index)
				require.Equal(t, index <= last, l.VerifySynced(index) == nil, index)
			}
		}
		requireSynced(10)
		finishSync()
		requireSynced(11)
		finishSync()
		requireSynced(20)
		require.EqualValues(t, 2, a.syncs.Load())
	})
}

func TestAppendRejectsInvalidEntriesImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, finishSync := openBlocked(t, t.TempDir())
		require.NoError(t, l.Append(entries(11, 12, 1)))
		require.ErrorIs(t, l.Append(entries(12, 13, 1)), ErrGap)
		require.ErrorIs(t, l.Append(entries(14, 14, 1)), ErrGap)
		require.ErrorIs(t, l.Append([]*raft.Log{{Index: 13, Data: make([]byte, MaxEntryDataBytes+1)}}), ErrTooLarge)
		finishSync()
		requireContains(t, l, 1, 12, 1)
	})
}

func TestEmptyLogContinuesAfterSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, t.TempDir())
		require.NoError(t, l.Append(entries(100, 101, 1)))
		requireContains(t, l, 100, 101, 1)
		require.NoError(t, l.WaitSynced(101))
		requireContains(t, l, 100, 101, 1)
	})
}

// An acknowledgment may be waiting for the queued entries, so they become durable before anything else changes the log.
func TestChangesWaitForQueuedEntries(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Log) error
		last   uint64
	}{
		"store":           {change: func(l *Log) error { return l.StoreLogs(entries(15, 15, 1)) }, last: 15},
		"delete a suffix": {change: func(l *Log) error { return l.DeleteRange(13, 14) }, last: 12},
		"reset":           {change: func(l *Log) error { return l.Reset(50) }},
		"close":           {change: (*Log).Close, last: 14},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				l, a, finishSync := openBlocked(t, dir)
				require.NoError(t, l.Append(entries(11, 12, 1)))
				require.NoError(t, l.Append(entries(13, 14, 1)))
				synced := l.Synced(14)
				done := make(chan error, 1)
				go func() { done <- c.change(l) }()
				finishSync()
				require.Empty(t, done)

				close(a.block)
				require.NoError(t, <-done)
				require.True(t, isClosed(synced))
				_ = l.Close() // one case has closed it already
				requireContains(t, open(t, dir), 1, c.last, 1)
			})
		})
	}
}
