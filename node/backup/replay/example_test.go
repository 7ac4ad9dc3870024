package replay_test

import (
	"fmt"

	"holdfast/node/backup/replay"
)

// The example finds a gap between the files of a lineage. [replay.List] reads their names from a location.
func ExampleLineage_Ranges() {
	lineage := replay.Lineage{
		Snapshots: []replay.Snapshot{
			{Point: replay.Point{Index: 10, Revision: 4}},
			{Point: replay.Point{Index: 50, Revision: 90}},
		},
		Logs: []replay.LogFile{
			{First: 11, Last: replay.Point{Index: 20, Revision: 31}},
			{First: 41, Last: replay.Point{Index: 60, Revision: 120}},
		},
	}
	for _, r := range lineage.Ranges() {
		fmt.Printf("revisions %d to %d\n", r.First.Revision, r.Last.Revision)
	}

	// Output:
	// revisions 4 to 31
	// revisions 90 to 120
}
