package kernel

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
)

// BuildFeatureLevel is the feature level of this build: it can apply the operations of this level
// and of all lower ones. The feature level of the cluster is State.ClusterFeatureLevel.
//
// A member stops at an entry that it cannot decode. So an operation of a higher level may enter
// the log only when all members can apply it. The leader asks all members for the level of
// their build. When all have reached a level, it proposes an OpFeatureLevel, which records this
// in the log.
//
//	0  the operations of the first builds
//	1  OpFeatureLevel, with the lineage
//	2  every member in the table knows the lineage, or will before it publishes its client URLs;
//	   OpStage, OpSwap, OpUnstage, OpSecretSet, OpSecretDelete, OpRestoreStep and OpAccess
//	3  OpLabel, and a UID in an OpMemberAdd
//	4  privileged commands carry an access revision; a limit on the parent directories that a command creates
//	5  Swap.MinIndex, RestoreStep.AnyRevision, longer job texts, and the age of staged data in snapshots;
//	   the quota, and the size limit of the event history
//
// To add an operation, raise this number, and propose the operation only when the cluster has
// reached it.
const BuildFeatureLevel = 5

// Lineage is the UUID of a cluster: a random id that the cluster gets once and keeps forever.
//
// The cluster id of etcd's API is computed from the flags. So two clusters that were created with
// the same flags have the same cluster id, and only the lineage distinguishes them. The zero
// Lineage means that the cluster has none yet.
type Lineage [16]byte

// String returns the lineage as an OpFeatureLevel's Value has it.
func (l Lineage) String() string { return hex.EncodeToString(l[:]) }

// RaiseFeatureLevel returns the command that raises the cluster's feature level. A cluster without a
// lineage gets the given one.
func RaiseFeatureLevel(level int, lineage Lineage) Command {
	return Command{Op: OpFeatureLevel, Path: strconv.Itoa(level), Value: lineage.String()}
}

// checkFeatureLevel returns ErrNewerVersion for a level that this build does not support, and
// ErrMalformed for a number that is not in its canonical form.
func (c *Command) checkFeatureLevel() error {
	level, err := strconv.ParseUint(c.Path, 10, 16)
	if err != nil || level == 0 || strconv.FormatUint(level, 10) != c.Path {
		return fmt.Errorf("command: feature level %.32q: %w", c.Path, ErrMalformed)
	}
	if level > BuildFeatureLevel {
		return fmt.Errorf("command: feature level %d, but this build supports up to %d: %w", level, BuildFeatureLevel, ErrNewerVersion)
	}
	if _, err := ParseLineage(c.Value); err != nil {
		return fmt.Errorf("command: %w", err)
	}
	return nil
}

// ParseLineage parses the result of String. For anything else, also for zeros, the error wraps
// ErrMalformed.
func ParseLineage(text string) (l Lineage, err error) {
	if len(text) == hex.EncodedLen(len(l)) {
		_, err = hex.Decode(l[:], []byte(text))
	}
	if err != nil || l == (Lineage{}) || l.String() != text {
		return Lineage{}, fmt.Errorf("lineage ID %.64q: %w; expected %d hexadecimal digits, not all zero", text, ErrMalformed, hex.EncodedLen(len(l)))
	}
	return l, nil
}

// raiseFeatureLevel applies an OpFeatureLevel that has been checked.
func (s *State) raiseFeatureLevel(c *Command) {
	level, _ := strconv.Atoi(c.Path) // already checked
	s.level = max(s.level, level)
	if s.staging != nil {
		s.staging.touched = s.clock.now // members may disagree on it until snapshots contain it
	}
	if s.lineage == (Lineage{}) {
		s.lineage, _ = ParseLineage(c.Value)
	}
}

// ClusterFeatureLevel returns the feature level of the cluster, which all members can apply. It can
// be lower than that of this build.
func (s *State) ClusterFeatureLevel() int { return s.level }

// Lineage returns the cluster's lineage. It is zero as long as the cluster's feature
// level is 0.
func (s *State) Lineage() Lineage { return s.lineage }

// appendFeature appends the record of level, lineage and quota. At level 0 a snapshot has no such
// record, so that older builds can read it.
func (s *State) appendFeature(b []byte) []byte {
	if s.level == 0 {
		return b
	}
	b = binary.AppendUvarint(append(b, recordFeature), uint64(s.level))
	b = append(b, s.lineage[:]...)
	if s.settings.QuotaBytes != 0 {
		b = binary.AppendUvarint(b, uint64(s.settings.QuotaBytes))
	}
	return b
}

func (l *loader) feature(r *reader) {
	level := r.uvarint()
	if r.err == nil && level > BuildFeatureLevel {
		r.err = fmt.Errorf("feature level %d, but this build supports up to %d: %w", level, BuildFeatureLevel, ErrNewerVersion)
		return
	}
	l.s.level = int(level)
	if len(r.b) < len(l.s.lineage) {
		r.fail("lineage cut short")
		return
	}
	r.b = r.b[copy(l.s.lineage[:], r.b):]
	if level == 0 || l.s.lineage == (Lineage{}) {
		r.fail("no level or no lineage")
	}
	if level >= QuotaLevel && len(r.b) > 0 {
		quota := r.uvarint()
		if quota < MinQuotaBytes || quota > MaxQuotaBytes {
			r.fail("the quota")
		}
		l.s.settings.QuotaBytes = int64(quota)
		l.s.eventHistory.resize(l.s.settings)
	}
}
