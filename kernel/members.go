package kernel

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"

	"holdfast/kernel/internal/wire"
)

// Member describes one member of the cluster.
type Member struct {
	// ID is the member ID, never 0.
	ID uint64
	// UID numbers the members from 1 in the order in which they were added. A replacement may reuse one; see
	// [AddMember].
	UID uint64
	// Name is chosen by the operator, at most MaxNameBytes.
	Name string
	// PeerURLs are for other members and ClientURLs for clients. Each list is bounded by MaxURLs and MaxURLBytes.
	PeerURLs, ClientURLs []string
	// Learner is set if the member was added as a learner. It then does not vote until a [PromoteMember]. Any other
	// member becomes a voter as soon as it has caught up.
	Learner bool
	// Pinned is set if an operator's [UpdateMember] has set PeerURLs.
	Pinned bool
}

// memberTable holds the members, their labels and their settings. Views share its slices, so they are never modified in place.
type memberTable struct {
	members  []Member // ordered by ID
	removed  []uint64 // IDs, oldest first
	lastUID  uint64
	labels   []Label          // ordered by member and name
	settings []MemberSettings // ordered by ID
}

func (t *memberTable) find(id uint64) (int, bool) {
	return slices.BinarySearchFunc(t.members, id, func(m Member, id uint64) int { return cmp.Compare(m.ID, id) })
}

func (t *memberTable) hasUID(uid uint64) bool {
	return slices.ContainsFunc(t.members, func(m Member) bool { return m.UID == uid })
}

// add adds a member whose ID has not been used before. It keeps the UID that m requests if that is free and in range,
// and otherwise assigns the next one.
func (t *memberTable) add(m Member) *Error {
	i, exists := t.find(m.ID)
	if exists || slices.Contains(t.removed, m.ID) {
		return &Error{Code: CodeMemberExists, Cause: strconv.FormatUint(m.ID, 16)}
	}
	if len(t.members) >= MaxMembers {
		return &Error{Code: CodeTooMany, Cause: strconv.Itoa(MaxMembers)}
	}

	// A UID may be somewhat higher than lastUID: after a recovery, a member can request one that the lost cluster
	// assigned.
	outOfRange := m.UID == 0 || m.UID > t.lastUID+MaxMembers
	if outOfRange || t.hasUID(m.UID) {
		m.UID = t.lastUID + 1
	}
	t.lastUID = max(t.lastUID, m.UID)
	t.members = slices.Insert(slices.Clone(t.members), i, m)
	return nil
}

// update applies change to the member with this ID. It works on a copy of the list, because views share it.
func (t *memberTable) update(id uint64, change func(*Member)) *Error {
	i, ok := t.find(id)
	if !ok {
		return memberNotFound(id)
	}
	t.members = slices.Clone(t.members)
	change(&t.members[i])
	return nil
}

// remove removes a member with its labels and settings, and remembers its ID among the last MaxRemovedMembers removed ones.
func (t *memberTable) remove(id uint64) *Error {
	i, ok := t.find(id)
	if !ok {
		return memberNotFound(id)
	}
	t.members = slices.Delete(slices.Clone(t.members), i, i+1)
	t.labels = slices.DeleteFunc(slices.Clone(t.labels), func(l Label) bool { return l.Member == id })
	t.settings = slices.DeleteFunc(slices.Clone(t.settings), func(m MemberSettings) bool { return m.ID == id })
	// The ID must not be added again: a member with an old ID and an empty log could vote twice in one term.
	excess := max(0, len(t.removed)+1-MaxRemovedMembers)
	t.removed = append(slices.Clip(t.removed[excess:]), id)
	return nil
}

// replaceLearner removes a learner and adds m. If it fails, the table is unchanged.
func (t *memberTable) replaceLearner(id uint64, m Member) *Error {
	if i, ok := t.find(id); !ok || !t.members[i].Learner {
		return memberNotFound(id)
	}
	next := *t
	if err := next.remove(id); err != nil {
		return err
	}
	if err := next.add(m); err != nil {
		return err
	}
	*t = next
	return nil
}

func memberNotFound(id uint64) *Error {
	return &Error{Code: CodeKeyNotFound, Cause: "member " + strconv.FormatUint(id, 16)}
}

// memberResult returns the result of a membership command: the failure, if any, or else an internal event.
func memberResult(s *State, failure *Error) Result {
	if failure != nil {
		return Result{Err: failure}
	}
	return s.emitInternal()
}

// MemberChange is a command that also requires a change to the Raft configuration: [*AddMember], [*UpdateMember],
// [*PromoteMember] or [*RemoveMember].
type MemberChange interface {
	Privileged
	// Target returns the ID of the member, and its new peer URLs, if any.
	Target() Member
}

// ChangesMembers reports whether an encoded command is a [MemberChange]. It does not validate the command.
func ChangesMembers(b []byte) bool {
	switch opcodeOf(b) {
	case opAddMember, opAddLearner, opUpdateMember, opMoveMember, opPromoteMember, opRemoveMember:
		return true
	}
	return false
}

// AddMember adds a member. It is assigned the next UID, unless Member.UID specifies an unused one. The command fails
// with CodeMemberExists if the ID is in use or was removed, and with CodeTooMany if it would exceed MaxMembers.
type AddMember struct {
	Authorization
	Member Member
	// Replaces is the ID of a learner that is removed in the same step, or 0. Member must then be a learner too. The
	// command fails with CodeKeyNotFound if there is no such learner.
	Replaces uint64
}

// Target implements [MemberChange].
func (a *AddMember) Target() Member { return a.Member }

func (a *AddMember) opcode() opcode {
	if a.Member.Learner {
		return opAddLearner
	}
	return opAddMember
}

func (a *AddMember) apply(s *State) Result {
	if a.Replaces != 0 {
		return memberResult(s, s.cluster.replaceLearner(a.Replaces, a.Member))
	}
	return memberResult(s, s.cluster.add(a.Member))
}

func (a *AddMember) fields(c *codec) {
	number(c, &a.AccessRevision)
	c.fixed(&a.Member.ID)
	c.require(a.Member.ID != 0, "member: id 0")
	number(c, &a.Member.UID)
	c.text("member: name", &a.Member.Name, MaxNameBytes)
	c.urls(&a.Member.PeerURLs)
	c.urls(&a.Member.ClientURLs)
	if a.Member.Learner {
		c.fixed(&a.Replaces)
	}
	c.require(a.Member.Learner || a.Replaces == 0, "member: a voter cannot replace a learner")
}

// PublishMember sets the name and client URLs of a member. It fails with CodeKeyNotFound for an unknown ID.
type PublishMember struct {
	ID         uint64
	Name       string
	ClientURLs []string
}

func (*PublishMember) opcode() opcode { return opPublishMember }

func (p *PublishMember) fields(c *codec) {
	c.fixed(&p.ID)
	c.require(p.ID != 0, "member: id 0")
	c.text("member: name", &p.Name, MaxNameBytes)
	c.urls(&p.ClientURLs)
}

func (p *PublishMember) apply(s *State) Result {
	return memberResult(s, s.cluster.update(p.ID, func(m *Member) {
		m.Name = p.Name
		m.ClientURLs = p.ClientURLs
	}))
}

// UpdateMember sets the peer URLs of a member. It fails with CodeKeyNotFound for an unknown ID.
type UpdateMember struct {
	Authorization
	ID       uint64
	PeerURLs []string
	// Self is set if the member registers its own URLs. The command then fails with CodeTestFailed if the member is
	// pinned, unless Unpin is set too. Without Self, the command pins the member.
	Self, Unpin bool
}

// Target implements [MemberChange].
func (u *UpdateMember) Target() Member { return Member{ID: u.ID, PeerURLs: u.PeerURLs} }

func (u *UpdateMember) opcode() opcode {
	if u.Self {
		return opMoveMember
	}
	return opUpdateMember
}

func (u *UpdateMember) fields(c *codec) {
	number(c, &u.AccessRevision)
	c.fixed(&u.ID)
	c.require(u.ID != 0, "member: id 0")
	c.urls(&u.PeerURLs)
	if u.Self {
		c.flags(&u.Unpin)
	}
	c.require(u.Self || !u.Unpin, "member: an operator's update cannot unpin")
}

func (u *UpdateMember) apply(s *State) Result {
	i, exists := s.cluster.find(u.ID)
	if exists && s.cluster.members[i].Pinned && u.Self && !u.Unpin {
		return Result{Err: &Error{Code: CodeTestFailed, Cause: "the peer URLs were set by 'member update'"}}
	}
	return memberResult(s, s.cluster.update(u.ID, func(m *Member) {
		m.PeerURLs = u.PeerURLs
		m.Pinned = !u.Self
	}))
}

// PromoteMember allows a learner to become a voter. It has no effect on any other member, and fails with
// CodeKeyNotFound for an unknown ID.
type PromoteMember struct {
	Authorization
	ID uint64
}

// Target implements [MemberChange].
func (p *PromoteMember) Target() Member { return Member{ID: p.ID} }

func (*PromoteMember) opcode() opcode { return opPromoteMember }

func (p *PromoteMember) fields(c *codec) {
	number(c, &p.AccessRevision)
	c.fixed(&p.ID)
	c.require(p.ID != 0, "member: id 0")
}

func (p *PromoteMember) apply(s *State) Result {
	return memberResult(s, s.cluster.update(p.ID, func(m *Member) { m.Learner = false }))
}

// RemoveMember removes a member and its labels. The ID cannot be added again while it is among the last
// MaxRemovedMembers removed IDs. The command fails with CodeKeyNotFound for an unknown ID.
type RemoveMember struct {
	Authorization
	ID uint64
}

// Target implements [MemberChange].
func (r *RemoveMember) Target() Member { return Member{ID: r.ID} }

func (*RemoveMember) opcode() opcode          { return opRemoveMember }
func (r *RemoveMember) apply(s *State) Result { return memberResult(s, s.cluster.remove(r.ID)) }

func (r *RemoveMember) fields(c *codec) {
	number(c, &r.AccessRevision)
	c.fixed(&r.ID)
	c.require(r.ID != 0, "member: id 0")
}

// The flags in the snapshot record of a member.
const (
	memberLearner = 1 << iota
	memberPinned
)

// appendMember appends the snapshot record of a member. It ends with a byte of flags, unless none is set.
func appendMember(dst []byte, m *Member) []byte {
	dst = binary.BigEndian.AppendUint64(dst, m.ID)
	dst = binary.AppendUvarint(dst, m.UID)
	dst = wire.AppendString(dst, m.Name)
	dst = wire.AppendStrings(dst, m.PeerURLs)
	dst = wire.AppendStrings(dst, m.ClientURLs)
	if flags := wire.FlagIf(m.Learner, memberLearner) | wire.FlagIf(m.Pinned, memberPinned); flags != 0 {
		dst = append(dst, flags)
	}
	return dst
}

// readMember decodes the output of appendMember, which must be all that is left in r.
func readMember(r *wire.Reader) Member {
	m := Member{
		ID:         r.Uint64(),
		UID:        r.Uvarint(),
		Name:       r.String(MaxNameBytes),
		PeerURLs:   r.Strings(MaxURLs, MaxURLBytes),
		ClientURLs: r.Strings(MaxURLs, MaxURLBytes),
	}

	if len(r.Rest) == 0 {
		return m
	}
	flags := r.Byte()
	if flags == 0 || flags&^(memberLearner|memberPinned) != 0 {
		r.Fail("the flags of a member")
	}
	m.Learner = flags&memberLearner != 0
	m.Pinned = flags&memberPinned != 0
	return m
}
