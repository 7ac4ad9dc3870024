package ctl

import (
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/node/backup/replay"

	"github.com/stretchr/testify/assert"
)

func TestDescribeRanges(t *testing.T) {
	at := func(n int64) replay.Point { return replay.Point{Index: kernel.LogIndex(n), Revision: n} }
	shorten := strings.NewReplacer(" (0001-01-01T00:00:00.000Z)", "", "lineage a, ", "", "revision ", "")
	for name, tt := range map[string]struct {
		ranges [][2]int64
		end    int64
		want   string
	}{
		"no files":    {},
		"no snapshot": {end: 9, want: "Gap: up to 9: the log has no snapshot to start from\n"},
		"complete":    {ranges: [][2]int64{{1, 9}}, end: 9, want: "Recoverable: 1 to 9\n"},
		"log is off": {
			ranges: [][2]int64{{1, 1}, {5, 5}, {9, 9}},
			end:    9,
			want:   "Recoverable: the snapshots from 1 to 9, with no log between them\n",
		},
		"gaps": {
			ranges: [][2]int64{{1, 1}, {3, 5}},
			end:    9,
			want: "Recoverable: the snapshot of 1\nGap: between 1 and 3\nRecoverable: 3 to 5\n" +
				"Gap: after 5: the later log, up to 9, has no snapshot to start from\n",
		},
	} {
		var ranges []replay.Range
		for _, r := range tt.ranges {
			ranges = append(ranges, replay.Range{First: at(r[0]), Last: at(r[1])})
		}
		assert.Equal(t, tt.want, shorten.Replace(describeRanges("a", ranges, at(tt.end))), name)
	}
}
