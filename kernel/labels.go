package kernel

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"

	"holdfast/kernel/internal/wire"
	"holdfast/kernel/sorted"
)

// Label is a name and value attached to a member or to the cluster, such as a member's rack. It is opaque to the state
// machine.
type Label struct {
	// Member is the member ID, or 0 for the cluster.
	Member      uint64
	Name, Value string
}

// LabelRack is the label that holds a member's rack. Members in different racks are preferred as voters.
const LabelRack = "rack"

// Cluster labels that track the backups.
const (
	// LabelLastBackup and LabelLastSnapshot record the last table backup and the last scheduled snapshot.
	LabelLastBackup   = "last-backup"
	LabelLastSnapshot = "last-snapshot"
	// LabelSnapshotLevel holds the highest feature level of a saved snapshot. A member cannot track that itself: an
	// upgrade restarts it, and another member may save the snapshot.
	LabelSnapshotLevel = "snapshot-feature-level"
	// LabelPrefixBackupStopped is followed by the hash of a snapshot location that was found to be ahead of the cluster. The
	// value is the lineage that must no longer use that location.
	LabelPrefixBackupStopped = "backup-stopped-"
)

// SetLabel sets a label, or removes it if Value is empty. Name must not be empty; both are at most MaxNameBytes. The
// command fails with CodeKeyNotFound for an unknown member, and with CodeInvalidField if it would exceed MaxLabels.
type SetLabel Label

func (*SetLabel) opcode() opcode          { return opSetLabel }
func (l *SetLabel) apply(s *State) Result { return Result{Err: s.cluster.setLabel(Label(*l))} }

func (l *SetLabel) fields(c *codec) {
	c.fixed(&l.Member)
	c.text("label name", &l.Name, MaxNameBytes)
	c.require(l.Name != "", "label name is empty")
	c.text("label value", &l.Value, MaxNameBytes)
}

// setLabel sets a label of a member, or of the cluster if label.Member is 0. An empty value removes the label. The list
// is copied, because views share it.
func (t *memberTable) setLabel(label Label) *Error {
	if _, isMember := t.find(label.Member); label.Member != 0 && !isMember {
		return memberNotFound(label.Member)
	}
	i, exists := slices.BinarySearchFunc(t.labels, label, compareLabels)
	switch {
	case label.Value == "" && exists:
		t.labels = slices.Delete(slices.Clone(t.labels), i, i+1)
	case label.Value == "":
		return nil // nothing to remove
	case !exists && len(t.labels) >= MaxLabels:
		return &Error{Code: CodeInvalidField, Cause: "there are " + strconv.Itoa(MaxLabels) + " labels already"}
	default:
		t.labels = sorted.Upsert(t.labels, label, label, compareLabels)
	}
	return nil
}

func compareLabels(a, b Label) int {
	return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Name, b.Name))
}

// Label returns the value of a member's label, or of a cluster label if member is 0. It returns "" if the label is not
// set.
func (v *View) Label(member uint64, name string) string {
	i, exists := slices.BinarySearchFunc(v.Labels, Label{Member: member, Name: name}, compareLabels)
	if !exists {
		return ""
	}
	return v.Labels[i].Value
}

func appendLabel(b []byte, l *Label) []byte {
	b = binary.BigEndian.AppendUint64(b, l.Member)
	b = wire.AppendString(b, l.Name)
	return wire.AppendString(b, l.Value)
}
