package schedule

import (
	"io/fs"
	"testing"
	"time"

	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/assert"
)

func TestCopiesBeforeRestoreExpireWithScheduledSnapshots(t *testing.T) {
	old := time.Now().Add(-2 * undoPeriod)
	for keep, want := range map[int]string{1: "abd", 2: "a", 3: ""} {
		found := []replica.SavedSnapshot{
			{File: "a", Time: old, BeforeRestore: true},
			{File: "b", Time: old},
			{File: "c", Time: time.Now(), BeforeRestore: true},
			{File: "d", Time: old, BeforeRestore: true},
			{File: "e", Time: old},
			{File: "f", Time: old, BeforeRestore: true},
		}
		got := ""
		for _, saved := range expendable(found, keep) {
			got += saved.File
		}
		assert.Equal(t, want, got, "keep %d", keep)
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
		"all but the newest":       {missing: 30, want: "abc"},
		"out of reach":             {missing: 31, want: ""},
		"another file is enough":   {missing: 10, undeletable: "a", want: "b"},
		"the others are too small": {missing: 30, undeletable: "a", want: ""},
	} {
		found := []replica.SavedSnapshot{{File: "undo", Bytes: 10, Time: time.Now(), BeforeRestore: true}}
		for _, file := range []string{"a", "b", "c", "d"} {
			found = append(found, replica.SavedSnapshot{File: file, Bytes: 10})
		}
		// The file system does not report the freed space immediately.
		enough := func(freed, _ int64) bool { return freed >= tt.missing }
		got := ""
		err := deleteOldest(found, enough, func(file string) error {
			if file == tt.undeletable {
				return fs.ErrPermission
			}
			got += file
			return nil
		})
		assert.Equal(t, tt.want, got, name)
		assert.Equal(t, tt.undeletable != "", err != nil, name)
	}
}
