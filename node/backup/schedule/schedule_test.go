package schedule

import (
	"io/fs"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup/replay"

	"github.com/stretchr/testify/assert"
)

func snapshot(index kernel.LogIndex, kind replay.Kind, age time.Duration) replay.Snapshot {
	return replay.Snapshot{Point: replay.Point{Index: index, Time: time.Now().Add(-age)}, Kind: kind}
}

func TestExtraSnapshotsExpireWithScheduledSnapshots(t *testing.T) {
	const old = 2 * undoPeriod
	found := []replay.Snapshot{
		snapshot(1, replay.BeforeRestore, old),
		snapshot(2, replay.Regular, old),
		snapshot(3, replay.BeforeRestore, 0),
		snapshot(4, replay.ExtraBase, 0),
		snapshot(5, replay.Regular, old),
		snapshot(6, replay.BeforeRestore, old),
		snapshot(7, replay.ExtraBase, old),
	}
	for keep, want := range map[int][]kernel.LogIndex{1: {1, 2, 4}, 2: {1}, 3: nil} {
		var got []kernel.LogIndex
		for _, saved := range expendable(found, keep) {
			got = append(got, saved.Index)
		}
		assert.Equal(t, want, got, "keep %d", keep)
	}
}

func TestLogIsKeptForOneWeek(t *testing.T) {
	const day = 24 * time.Hour
	for name, tt := range map[string]struct {
		spacing, interval, clockError time.Duration
		want                          kernel.LogIndex
	}{
		"hourly":                  {spacing: time.Hour, interval: time.Hour, want: 1},
		"daily":                   {spacing: day, interval: day, want: 13},
		"monthly":                 {spacing: 30 * day, interval: 30 * day, want: 19},
		"the clock is ahead":      {spacing: time.Hour, interval: time.Hour, clockError: 365 * day, want: 1},
		"the interval was raised": {spacing: time.Hour, interval: day, want: 1},
	} {
		var found []replay.Snapshot
		for i := 1; i <= 20; i++ {
			found = append(found, snapshot(kernel.LogIndex(i), replay.Regular, time.Duration(20-i)*tt.spacing))
		}
		assert.Equal(t, tt.want, logStart(found, tt.interval, time.Now().Add(tt.clockError)), name)
	}
}

func TestLogFilesAreDeletedWithoutOrphaningOthers(t *testing.T) {
	l := &replay.Lineage{Snapshots: []replay.Snapshot{snapshot(10, replay.Regular, 0), snapshot(35, replay.Regular, 0)}}
	for last := kernel.LogIndex(10); last <= 50; last += 10 {
		l.Logs = append(l.Logs, replay.LogFile{First: last - 9, Last: replay.Point{Index: last}})
	}
	for upTo, want := range map[kernel.LogIndex][]kernel.LogIndex{0: nil, 10: {10}, 35: {10, 30, 20}, 50: {10, 30, 20, 50, 40}} {
		var got []kernel.LogIndex
		for _, f := range logFiles(l, upTo) {
			got = append(got, f.logEnd)
		}
		assert.Equal(t, want, got, "up to %d", upTo)
	}
}

func TestSnapshotsAreDeletedEarlyOnlyIfThatHelps(t *testing.T) {
	for name, tt := range map[string]struct {
		missing     int64
		undeletable string
		want        string
	}{
		"no shortage":              {missing: 0, want: ""},
		"one is enough":            {missing: 10, want: "a"},
		"all":                      {missing: 30, want: "abc"},
		"out of reach":             {missing: 31, want: ""},
		"another file is enough":   {missing: 10, undeletable: "a", want: "b"},
		"the others are too small": {missing: 30, undeletable: "a", want: ""},
	} {
		found := []file{{name: "a", bytes: 10}, {name: "b", bytes: 10}, {name: "c", bytes: 10}}
		// The file system does not report the freed space immediately.
		enough := func(freed, _ int64) bool { return freed >= tt.missing }
		got := ""
		err := deleteOldest(found, 50, enough, func(f file) error {
			if f.name == tt.undeletable {
				return fs.ErrPermission
			}
			got += f.name
			return nil
		})
		assert.Equal(t, tt.want, got, name)
		assert.Equal(t, tt.undeletable != "", err != nil, name)
	}
}

func TestSnapshotsExpireByCountAndAge(t *testing.T) {
	for name, tt := range map[string]struct {
		ageHours []time.Duration
		want     []kernel.LogIndex
	}{
		"scheduled":             {ageHours: []time.Duration{3, 2, 1, 0}, want: []kernel.LogIndex{0, 1}},
		"many on request":       {ageHours: []time.Duration{2, 1, 0, 0, 0}, want: []kernel.LogIndex{0}},
		"after a long downtime": {ageHours: []time.Duration{99, 98, 0}, want: []kernel.LogIndex{0}},
		"one clock was ahead":   {ageHours: []time.Duration{-99, 2, -99, 1, 0}, want: []kernel.LogIndex{0, 1}},
		"one clock was behind":  {ageHours: []time.Duration{1, 99, 0, 0}, want: []kernel.LogIndex{1}},
	} {
		var found []replay.Snapshot
		for i, age := range tt.ageHours {
			found = append(found, snapshot(kernel.LogIndex(i), replay.Regular, age*time.Hour))
		}
		var got []kernel.LogIndex
		for _, saved := range expired(found, 2, time.Hour, time.Now()) {
			got = append(got, saved.Index)
		}
		assert.Equal(t, tt.want, got, name)
	}
}

func TestOlderLogFilesLeaveSpaceForOtherPrograms(t *testing.T) {
	// The backup uses 100 bytes, of which 40 precede the newest snapshot.
	l := &replay.Lineage{Snapshots: []replay.Snapshot{snapshot(0, replay.Regular, 0), snapshot(4, replay.Regular, 0)}}
	for index := kernel.LogIndex(1); index <= 10; index++ {
		l.Logs = append(l.Logs, replay.LogFile{First: index, Last: replay.Point{Index: index}, Bytes: 10})
	}
	for name, tt := range map[string]struct{ free, size, want int64 }{
		"a fifth is free":                {free: 40, size: 200, want: 0},
		"until a fifth is free":          {free: 25, size: 200, want: 20},
		"other files fill the disk":      {free: 100, size: 9000, want: 0},
		"until as much as it uses":       {free: 60, size: 9000, want: 20},
		"not beyond the newest snapshot": {free: 0, size: 9000, want: 40},
	} {
		assert.Equal(t, tt.want, totalBytes(excessLogFiles(l, tt.free, tt.size)), name)
	}
}
