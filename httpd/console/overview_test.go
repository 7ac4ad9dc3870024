package console

import (
	"testing"
	"time"

	"holdfast/node"
	"holdfast/node/health"

	"github.com/stretchr/testify/assert"
)

func TestSnapshotIsNotPresentedAsEndOfContinuousBackup(t *testing.T) {
	snapshot := time.Unix(1000, 0)
	end := time.Unix(2000, 0)
	continuous := node.Stats{LogInterval: time.Second, LastSnapshot: snapshot}
	for name, tt := range map[string]struct {
		stats  node.Stats
		backup *health.Backup
		want   store
	}{
		"a leader": {
			stats:  continuous,
			backup: &health.Backup{Ranges: []health.BackupRange{{Last: health.BackupPoint{Time: end}}}},
			want:   store{LastSnapshot: snapshot, RecoverableUntil: end},
		},
		"no leader":                  {stats: continuous, want: store{BackupEndUnknown: true}},
		"a leader without a listing": {stats: continuous, backup: &health.Backup{}, want: store{BackupEndUnknown: true}},
		"only snapshots":             {stats: node.Stats{LastSnapshot: snapshot}, want: store{LastSnapshot: snapshot}},
		"nothing has been saved yet": {stats: node.Stats{LogInterval: time.Second}, backup: &health.Backup{}},
	} {
		assert.Equal(t, tt.want, *describeStore(&node.Metrics{}, &tt.stats, tt.backup), name)
	}
}
