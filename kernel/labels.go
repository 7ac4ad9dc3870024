package kernel

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Label is a short text about a member or the cluster, such as the rack of a member. The state machine only
// keeps it.
type Label struct {
	// Member is the id of the member, or 0 for the cluster.
	Member      uint64
	Name, Value string
}

// LabelRack is the name of the label with the rack of a member. Members of different racks vote first.
const LabelRack = "rack"

// labelLevel is the first feature level with labels, and with members that take over a UID.
const labelLevel = 3

// SetLabel returns the command that sets a label of a member, or with member 0 of the cluster. An empty value
// removes it. The command needs feature level 3.
func SetLabel(member uint64, name, value string) Command {
	return Command{Op: OpLabel, Path: name, Value: value, PrevIndex: StoreIndex(member)}
}

func (c *Command) checkLabel() error {
	if c.Path == "" {
		return fmt.Errorf("command: label name is empty: %w", ErrMalformed)
	}
	return nil
}

// setLabel applies an OpLabel. Views share the list, so it is copied.
func (s *State) setLabel(c *Command) *Error {
	l := Label{uint64(c.PrevIndex), strings.Clone(c.Path), strings.Clone(c.Value)}
	if _, isMember := s.memberAt(l.Member); l.Member != 0 && !isMember {
		return s.newError(CodeKeyNotFound, "member "+strconv.FormatUint(l.Member, 16))
	}
	i, exists := slices.BinarySearchFunc(s.labels, l, compareLabels)
	switch {
	case l.Value == "" && exists:
		s.labels = slices.Delete(slices.Clone(s.labels), i, i+1)
	case l.Value == "":
	case exists:
		s.labels = slices.Clone(s.labels)
		s.labels[i] = l
	case len(s.labels) >= MaxLabels:
		return s.newError(CodeInvalidField, "there are "+strconv.Itoa(MaxLabels)+" labels already")
	default:
		s.labels = slices.Insert(slices.Clone(s.labels), i, l)
	}
	return nil
}

// removeLabels removes the labels of a member.
func (s *State) removeLabels(member uint64) {
	s.labels = slices.DeleteFunc(slices.Clone(s.labels), func(l Label) bool { return l.Member == member })
}

func compareLabels(a, b Label) int {
	switch {
	case a.Member < b.Member:
		return -1
	case a.Member > b.Member:
		return 1
	}
	return strings.Compare(a.Name, b.Name)
}

// Label returns the value of a label of a member, or with member 0 of the cluster. It is "" if there is none.
func (v *View) Label(member uint64, name string) string {
	i, exists := slices.BinarySearchFunc(v.Labels, Label{Member: member, Name: name}, compareLabels)
	if !exists {
		return ""
	}
	return v.Labels[i].Value
}

func appendLabel(b []byte, l *Label) []byte {
	return appendString(appendString(binary.BigEndian.AppendUint64(b, l.Member), l.Name), l.Value)
}

// label reads the record of a label.
func (l *loader) label(r *reader) {
	next, list := Label{r.uint64(), r.string(MaxNameBytes, true), r.string(MaxNameBytes, true)}, l.s.labels
	_, isMember := l.s.memberAt(next.Member)
	if next.Name == "" || next.Value == "" || next.Member != 0 && !isMember || len(list) >= MaxLabels {
		r.fail("a label")
		return
	}
	if len(list) > 0 && compareLabels(list[len(list)-1], next) >= 0 {
		r.fail("order of labels")
	}
	l.s.labels = append(list, next)
}

// uidFor returns the UID of a member that is added. It may take over the one of a member that is gone. After a recovery
// that can be one which this cluster has not given yet.
func (s *State) uidFor(m *Member) uint64 {
	taken := slices.ContainsFunc(s.members, func(other Member) bool { return other.UID == m.UID })
	if s.level >= labelLevel && m.UID != 0 && m.UID <= s.lastUID+MaxMembers && !taken {
		s.lastUID = max(s.lastUID, m.UID)
		return m.UID
	}
	s.lastUID++
	return s.lastUID
}
