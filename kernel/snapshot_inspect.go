package kernel

import (
	"fmt"
	"io"

	"holdfast/kernel/tree"
)

// SnapshotInfo describes the contents of a snapshot.
type SnapshotInfo struct {
	// AppliedIndex is the log index of the last entry in the snapshot, and Index is the store index after that entry.
	AppliedIndex LogIndex
	Index        tree.Index
	// Revision is the v3 revision, and Lineage is as in [State.Lineage].
	Revision int64
	Lineage  Lineage
	// Size is the number of bytes that count against the quota, and QuotaOverride is as in [Settings].
	Size, QuotaOverride int64
	// Members, Removed (members), Secrets, Dirs, Keys and Events count the records of each kind. WithTTL counts the
	// directories and keys that have a TTL.
	Members, Removed, Secrets, Dirs, Keys, WithTTL, Events RecordCount
	// V3Keys, Leases and V3Events count the records of the v3 key space.
	V3Keys, Leases, V3Events RecordCount
	// Access counts users, roles and tokens, which are in one record.
	Access RecordCount
	// Credentials holds the users, roles, tokens and secrets themselves.
	Credentials Credentials
}

// RecordCount is a number of records and their total size in bytes, excluding length prefixes.
type RecordCount struct{ Count, Bytes uint64 }

func (c *RecordCount) add(rec []byte) {
	c.Count++
	c.Bytes += uint64(len(rec))
}

// InspectSnapshot verifies a snapshot and summarizes its contents. Its memory use does not depend on the number of
// nodes. It returns the same errors as [LoadSnapshot], but cannot detect records that contradict each other, such as a
// node whose parent directory is missing.
func InspectSnapshot(r io.Reader) (*SnapshotInfo, error) {
	l := newLoader()
	l.info = new(SnapshotInfo)
	if err := l.read(r); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	l.info.AppliedIndex = l.s.appliedIndex
	l.info.Index = l.s.index
	l.info.Revision = l.v3.Keys.Revision()
	l.info.Lineage = l.s.lineage
	l.s.updateOtherSize()
	l.info.Size = l.nodeBytes + l.v3.loadedBytes + l.s.otherSize
	l.info.QuotaOverride = l.s.settings.QuotaOverride
	l.info.Credentials = l.s.Credentials()
	l.info.Access.Count = uint64(len(l.s.access.Users) + len(l.s.access.Roles) + len(l.s.access.Tokens))
	return l.info, nil
}

// add counts a record that has been validated.
func (i *SnapshotInfo) add(kind byte, rec []byte) {
	switch kind {
	case recordMember:
		i.Members.add(rec)
	case recordRemoved:
		i.Removed.add(rec)
	case recordAccess:
		i.Access.add(rec)
	case recordSecret:
		i.Secrets.add(rec)
	case recordEvent:
		i.Events.add(rec)
	case recordV3:
		switch v3Kind := rec[1]; v3Kind {
		case v3Lease:
			i.Leases.add(rec)
		case v3Key:
			i.V3Keys.add(rec)
		case v3Change:
			i.V3Events.add(rec)
		}
	case recordNode:
		dir, hasTTL := tree.NodeFlags(rec[1:])
		if dir {
			i.Dirs.add(rec)
		} else {
			i.Keys.add(rec)
		}
		if hasTTL {
			i.WithTTL.add(rec)
		}
	}
}
