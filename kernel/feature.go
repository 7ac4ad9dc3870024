package kernel

import (
	"cmp"
	"encoding/hex"
	"fmt"
)

// BuildFeatureLevel is the highest feature level whose commands this build can apply. Level 1 is the first release, and
// includes every command so far. Level 2 doubles what a member's memory can hold (see [Capacity.At]), and adds
// [InitialRestoreID]. A cluster is at level 0 until its first leader has proposed a [RaiseFeatureLevel].
//
// A member stops at an entry that it cannot decode. So a new operation needs a new level (see [RequiredLevel], and
// "Adding a command" in CONTRIBUTING.md). The leader raises the cluster's level when all members report a build that
// supports it.
const BuildFeatureLevel = 2

// LendingLevel is the feature level from which the keys may borrow the memory of clients and of a second copy of the data.
const LendingLevel = 2

// RequiredLevel returns the value that [State.ClusterFeatureLevel] must have reached before c is proposed. It is 0 for the
// commands of the first release, and otherwise from 2 to [BuildFeatureLevel].
func RequiredLevel(c Command) int { return commandTypes[c.opcode()].level }

// Lineage is a random ID that a cluster receives when it is created. A disaster recovery starts a new lineage.
//
// The cluster ID of etcd's API is derived from the flags, so only the lineage distinguishes two clusters that were
// created with the same flags. The zero Lineage means that no lineage has been committed yet.
type Lineage [16]byte

// String returns the lineage as 32 hexadecimal digits.
func (l Lineage) String() string { return hex.EncodeToString(l[:]) }

// RaiseFeatureLevel raises the cluster's feature level; it never lowers it. The first such command also sets the
// lineage. In a cluster that starts from [State.Restored], it skips the indices and revisions that the snapshot's cluster
// may have issued.
type RaiseFeatureLevel struct {
	// Level ranges from 1 to BuildFeatureLevel. A higher level results in ErrNewerVersion.
	Level int
	// Lineage must not be zero.
	Lineage Lineage
	// SavedAt is the wall time of the restored snapshot in Unix microseconds, or 0 if it is unknown or there is none.
	SavedAt int64
}

func (*RaiseFeatureLevel) opcode() opcode { return opRaiseFeatureLevel }

func (f *RaiseFeatureLevel) fields(c *codec) {
	number(c, &f.Level)
	if f.Level > BuildFeatureLevel {
		c.check(newerFeatureLevel(uint64(f.Level)))
	}
	c.array(f.Lineage[:])
	number(c, &f.SavedAt)
	c.require(f.Level > 0 && f.Lineage != Lineage{}, "no feature level or no lineage")
}

func (f *RaiseFeatureLevel) apply(s *State) Result {
	// Any other new cluster adds its members after this command.
	if restored := s.level == 0 && s.version == "" && len(s.cluster.members) > 0; restored {
		s.skipIssuedIndices(f.SavedAt, s.UnixMicro())
	}
	s.level = max(s.level, f.Level)
	s.lineage = cmp.Or(s.lineage, f.Lineage)
	return Result{}
}

// ParseLineage parses the output of String. For any other text, including all zeros, the error wraps ErrMalformed.
func ParseLineage(text string) (l Lineage, err error) {
	if len(text) == hex.EncodedLen(len(l)) {
		_, err = hex.Decode(l[:], []byte(text))
	}

	// Text of the wrong length has left l zero. The comparison with String rejects uppercase digits.
	if err != nil || l == (Lineage{}) || l.String() != text {
		return Lineage{}, fmt.Errorf("lineage ID %.64q: %w; expected %d hexadecimal digits, not all zero",
			text, ErrMalformed, hex.EncodedLen(len(l)))
	}
	return l, nil
}

func newerFeatureLevel(level uint64) error {
	return fmt.Errorf("feature level %d, but this build supports up to %d: %w", level, BuildFeatureLevel, ErrNewerVersion)
}
