package kernel

import (
	"slices"
	"strconv"
	"strings"
)

// applyCluster applies a command on the cluster's own state. Changes of members and of the
// cluster version increment the store index, as in etcd, which stores members and version as
// hidden keys. Changes of settings, labels, secrets, users and roles, and the feature level do not increment it.
func (s *State) applyCluster(c *Command) (*Event, *Error) {
	if failure := s.accessError(c); failure != nil {
		return nil, failure
	}
	switch c.Op {
	case OpMemberAdd:
		return s.memberAdd(&c.Member)
	case OpMemberAttributes, OpMemberUpdate:
		return s.memberChange(c)
	case OpMemberRemove:
		i, ok := s.memberAt(c.Member.ID)
		if !ok {
			return nil, s.newError(CodeKeyNotFound, "member "+strconv.FormatUint(c.Member.ID, 16))
		}
		s.members = slices.Delete(slices.Clone(s.members), i, i+1)
		s.rememberRemoved(c.Member.ID)
		s.removeLabels(c.Member.ID)
	case OpClusterVersion:
		s.version = strings.Clone(c.Value)
	case OpFeatureLevel:
		s.raiseFeatureLevel(c)
		return nil, nil
	case OpStage:
		return nil, s.stage(c)
	case OpSwap:
		return s.swap(c)
	case OpUnstage:
		return nil, s.unstage(c)
	case OpSecretSet, OpSecretDelete:
		return nil, s.changeSecret(c)
	case OpRestoreStep:
		return nil, s.restoreStep(c)
	case OpLabel:
		return nil, s.setLabel(c)
	case OpAccess:
		return nil, s.changeAccess(c)
	default:
		return nil, s.setting(c)
	}
	return s.internalEvent(), nil
}

func (s *State) internalEvent() *Event { return s.event(ActionInternal, s.nextIndex(), nil, nil) }

func (s *State) memberAdd(m *Member) (*Event, *Error) {
	i, known := s.memberAt(m.ID)
	if known || s.MemberRemoved(m.ID) {
		return nil, s.newError(CodeMemberExists, strconv.FormatUint(m.ID, 16))
	}
	if len(s.members) >= MaxMembers {
		return nil, s.newError(CodeTooMany, strconv.Itoa(MaxMembers))
	}
	added := *m
	added.UID = s.uidFor(m)
	s.members = slices.Insert(slices.Clone(s.members), i, added)
	return s.internalEvent(), nil
}

// rememberRemoved records the id of a removed member, so that it cannot be added again. A
// member with an old id and an empty log could vote twice in one term.
func (s *State) rememberRemoved(id uint64) {
	s.removed = append(s.removed[max(0, len(s.removed)+1-MaxRemovedMembers):], id)
}

// MemberRemoved reports whether id is that of one of the last MaxRemovedMembers removed
// members.
func (s *State) MemberRemoved(id uint64) bool { return slices.Contains(s.removed, id) }

func (s *State) memberChange(c *Command) (*Event, *Error) {
	i, ok := s.memberAt(c.Member.ID)
	if !ok {
		return nil, s.newError(CodeKeyNotFound, "member "+strconv.FormatUint(c.Member.ID, 16))
	}
	changed := s.members[i]
	if c.Op == OpMemberAttributes {
		changed.Name, changed.ClientURLs = c.Member.Name, c.Member.ClientURLs
	} else {
		changed.PeerURLs = c.Member.PeerURLs
	}
	s.members = slices.Clone(s.members)
	s.members[i] = changed
	return s.internalEvent(), nil
}

func (s *State) setting(c *Command) *Error {
	if c.Path == SettingQuota && s.level >= QuotaLevel {
		return s.setQuota(c)
	}
	if c.Path != SettingHistoryEvents {
		return s.newError(CodeInvalidField, "setting "+strings.Clone(c.Path)+" is not known")
	}
	n, err := strconv.Atoi(c.Value)
	if err != nil || n < MinHistoryEvents || n > MaxHistoryEvents {
		return s.newError(CodeInvalidField, SettingHistoryEvents+": "+strconv.Itoa(MinHistoryEvents)+" to "+strconv.Itoa(MaxHistoryEvents))
	}
	s.settings.HistoryEvents = n
	s.eventHistory.resize(s.settings)
	return nil
}
