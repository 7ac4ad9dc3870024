package formation

import (
	"testing"

	"holdfast/internal/golden"
)

// Members derive these IDs separately, and must agree.
func TestFormatOfDerivedIDs(t *testing.T) {
	var s golden.Section
	s.Linef("member ID %x", StaticMemberID("https://a:2380", "token"))
	s.Linef("cluster ID %x", ClusterID([]uint64{302, 301, 303}))
	s.Check(t, golden.Peers, "formation")
}
