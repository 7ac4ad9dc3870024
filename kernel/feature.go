package kernel

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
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

// String returns the lineage as 32 hexadecimal digits.
func (l Lineage) String() string { return hex.EncodeToString(l[:]) }

// RaiseFeatureLevel raises the cluster's feature level; it never lowers it. The first such command also sets the lineage.
type RaiseFeatureLevel struct {
	// Level is from 1 to BuildFeatureLevel. A higher one is ErrNewerVersion.
	Level int
	// Lineage must not be zero.
	Lineage Lineage
}

func (*RaiseFeatureLevel) opcode() opcode { return opRaiseFeatureLevel }

func (f *RaiseFeatureLevel) fields(c *codec) {
	number(c, &f.Level)
	if f.Level > BuildFeatureLevel {
		c.check(fmt.Errorf("feature level %d, but this build supports up to %d: %w", f.Level, BuildFeatureLevel, ErrNewerVersion))
	}
	c.array(f.Lineage[:])
	c.require(f.Level > 0 && f.Lineage != Lineage{}, "no feature level or no lineage")
}

func (f *RaiseFeatureLevel) apply(s *State) Result {
	s.level, s.lineage = max(s.level, f.Level), cmp.Or(s.lineage, f.Lineage)
	return Result{}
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
