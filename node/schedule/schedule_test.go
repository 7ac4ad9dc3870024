package schedule

import (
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
