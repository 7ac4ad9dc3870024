package inspect

import (
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup/replay"
	"holdfast/node/health"

	"github.com/stretchr/testify/assert"
)

func TestBackupAdvice(t *testing.T) {
	at := func(second int64) replay.Target { return replay.Target{Time: time.Unix(second, 0).UTC()} }
	point := func(revision, second int64) replay.Point {
		return replay.Point{Index: kernel.LogIndex(revision), Revision: revision, Time: at(second).Time}
	}
	// chain returns a snapshot, followed by a log file for each further point.
	chain := func(lineage string, points ...replay.Point) *replay.Lineage {
		l := &replay.Lineage{Name: lineage, Snapshots: []replay.Snapshot{{Point: points[0]}}}
		for i, p := range points[1:] {
			l.Logs = append(l.Logs, replay.LogFile{First: points[i].Index + 1, Last: p})
		}
		return l
	}
	early := chain("new", point(10, 10), point(20, 20))
	late := chain("new", point(30, 30), point(40, 40))
	baseless := &replay.Lineage{Name: "new", Snapshots: early.Snapshots, Logs: late.Logs}
	replaced := &replay.Lineage{Name: "new", Snapshots: []replay.Snapshot{{Point: point(22, 22), Kind: replay.BeforeRestore}}}
	steppedBack := chain("new", point(1, 1), point(2, 4), point(3, 9), point(4, 2), point(5, 9))

	for name, tt := range map[string]struct {
		a, b   *replay.Lineage // the directories of two members
		target replay.Target
		want   string
	}{
		"revision":           {a: early, b: late, target: replay.Target{Revision: 15}, want: `^to preview.* member a,.* --at 15 `},
		"time":               {a: early, b: late, target: at(35), want: `^to preview.* member b,.* --at 1970-01-01T00:00:35.000Z `},
		"overlap":            {a: early, b: chain("new", point(12, 12)), target: at(15), want: `^to preview.* member a,`},
		"gap":                {a: early, b: late, target: at(25), want: `does not include.* member a,.* --at 20 `},
		"not uploaded":       {a: early, b: late, target: at(45), want: `try again in 10s.* member b,.* --at 40 `},
		"expired":            {a: early, b: late, target: at(5), want: `^no backup`},
		"no base":            {a: early, b: baseless, target: at(45), want: `member a,.* --at 20 `},
		"after a restore":    {a: early, b: replaced, target: at(25), want: `member a,.* --at 20 `},
		"before a restore":   {a: early, b: replaced, target: replay.Target{Revision: 22}, want: `member b,.* --at 22 `},
		"other cluster":      {a: chain("other", point(10, 10), point(20, 20)), b: late, target: at(15), want: `^no backup`},
		"recovery":           {a: chain("old", point(99, 5)), b: early, target: at(25), want: `member b,.* --at 20 `},
		"clock stepped back": {a: steppedBack, b: late, target: at(5), want: `ambiguous.* --at 2 `},
		"slow clock of b":    {a: early, b: chain("new", point(30, 12), point(40, 22)), target: at(15), want: `ambiguous.* member a,`},
	} {
		t.Run(name, func(t *testing.T) {
			listed := func(member string, l *replay.Lineage) node.SavedLineage {
				return node.SavedLineage{Backup: health.Backup{Lineage: l.Name, Members: []string{member}}, Nearest: l.Nearest(tt.target)}
			}
			a := listed("a", tt.a)
			b := listed("b", tt.b)
			advice := backupAdvice{target: tt.target, lineages: []string{"old", "new"}, logInterval: 10 * time.Second}
			for _, order := range [][]node.SavedLineage{{a, b}, {b, a}} {
				advice.saved.Lineages = order
				assert.Regexp(t, "(?s)"+tt.want, advice.String())
			}
		})
	}
}
