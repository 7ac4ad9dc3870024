package kernel

import (
	"fmt"
	"io"
	"slices"
)

// Restore reads a snapshot into a new state. It returns the reader's own error, wrapped,
// ErrNewerVersion for the format of a newer build, and ErrMalformed, with the offset, for
// anything that is not a complete and intact snapshot. With an error there is no state.
func Restore(r io.Reader) (*State, error) {
	l := newLoader()
	if err := l.read(r); err != nil {
		return nil, fmt.Errorf("restore snapshot: %w", err)
	}
	l.s.tree = l.tree.tree
	l.s.updateOtherSize()
	return l.s, nil
}

// loader builds a state from the records, in the order in which they must come. It checks every
// field, because the rest of the package relies on them.
type loader struct {
	s             *State
	stage         int
	tree          nodeLoader // of the state's tree
	nodes, events uint64
	staged        uint64 // staged nodes that are still to come
	hidden        uint64 // staged secrets, and the record of users and roles, that are still to come
	// info, if not nil, is filled instead of the tree and the event history.
	info *SnapshotInfo
	// visit, if not nil, gets the records of users and roles, of each secret and each node.
	visit func(record []byte) error
}

func newLoader() *loader {
	s := New()
	return &loader{s: s, tree: nodeLoader{tree: s.tree, deadlines: s.deadlines}}
}

func (l *loader) read(r io.Reader) error {
	in := &blockReader{r: r}
	if err := in.header(); err != nil {
		return err
	}
	for l.stage != stageEnd {
		rec, err := in.next()
		if err == nil {
			err = l.load(rec)
		}
		if err != nil {
			return fmt.Errorf("block at byte %d: %w", in.start, err)
		}
	}
	return in.atEnd()
}

// The stages of a snapshot, one for each kind of record.
const (
	stageNone = iota
	stageState
	stageFeature
	stageMember
	stageRemoved
	stageLabel
	stageAccess
	stageSecret
	stageNode
	stageEvent
	stageJob
	stageRestore
	stagePending
	stageHidden
	stageStaged
	stageEnd
)

func stageOf(kind byte) int {
	switch kind {
	case recordState:
		return stageState
	case recordFeature:
		return stageFeature
	case recordMember:
		return stageMember
	case recordRemoved:
		return stageRemoved
	case recordLabel:
		return stageLabel
	case recordAccess:
		return stageAccess
	case recordSecret:
		return stageSecret
	case recordNode:
		return stageNode
	case recordEvent:
		return stageEvent
	case recordJob:
		return stageJob
	case recordRestore:
		return stageRestore
	case recordPending:
		return stagePending
	case recordHidden:
		return stageHidden
	case recordStaged:
		return stageStaged
	case recordEnd:
		return stageEnd
	}
	return stageNone
}

func (l *loader) load(rec []byte) error {
	r := &reader{b: rec}
	kind := r.byte()
	stage := stageOf(kind)
	// Stages never go backwards. The state record comes first and once, the records of the feature level,
	// of users and roles, of a job and of a restore at most once.
	once := slices.Contains([]int{stageFeature, stageAccess, stageJob, stageRestore, stagePending}, stage)
	if stage == stageNone || stage < l.stage || (stage == stageState) != (l.stage == stageNone) || once && l.stage == stage {
		return fmt.Errorf("record %q out of place: %w", kind, ErrMalformed)
	}
	l.stage = stage
	switch stage {
	case stageState:
		l.state(r)
	case stageFeature:
		l.feature(r)
	case stageMember:
		l.member(r)
	case stageRemoved:
		l.removed(r)
	case stageLabel:
		l.label(r)
	case stageAccess:
		l.s.access = r.accessRecord()
	case stageSecret:
		l.s.secrets = r.nextSecret(l.s.secrets)
	case stageNode:
		l.node(r)
	case stageEvent:
		l.event(r)
	case stageJob:
		l.job(r)
	case stageRestore:
		l.restore(r)
	case stagePending:
		l.stagedAccess(r)
	case stageHidden:
		l.stagedSecret(r)
	case stageStaged:
		l.stagedNode(r)
	case stageEnd:
		l.end(r)
	}
	if err := r.end(); err != nil {
		return fmt.Errorf("record %q: %w", kind, err)
	}
	if l.info != nil {
		l.info.add(stage, rec)
	}
	if l.visit != nil && (stage == stageAccess || stage == stageSecret || stage == stageNode) {
		return l.visit(rec)
	}
	return nil
}

func (l *loader) state(r *reader) {
	s := l.s
	s.appliedIndex = LogIndex(r.uvarint())
	s.index = StoreIndex(r.uvarint())
	s.historyHash = r.uint64()
	s.clock.session = ClockSession{Term: r.uvarint(), ArchiveRestores: r.uvarint()}
	s.clock.now = r.time(maxTime)
	s.clock.base = r.time(s.clock.now)
	s.clock.wall = r.varint()
	size := r.uvarint()
	s.cluster.lastUID = r.uvarint()
	s.version = r.string(MaxNameBytes, true)
	if size < MinHistoryEvents || size > MaxHistoryEvents {
		r.fail("capacity of the event history")
		return
	}
	s.settings.HistoryEvents = int(size)
	s.eventHistory = newEventHistory(s.settings, s.index+1)
}

func (l *loader) member(r *reader) {
	m := r.member()
	list := l.s.cluster.members
	if m.ID == 0 || m.UID == 0 || m.UID > l.s.cluster.lastUID || len(list) >= MaxMembers {
		r.fail("a member")
		return
	}
	if len(list) > 0 && list[len(list)-1].ID >= m.ID {
		r.fail("order of members")
	}
	if slices.ContainsFunc(list, func(other Member) bool { return other.UID == m.UID }) {
		r.fail("a UID given twice")
	}
	l.s.cluster.members = append(list, m)
}

func (l *loader) removed(r *reader) {
	id := r.uint64()
	_, known := l.s.cluster.find(id)
	if id == 0 || known || l.s.MemberRemoved(id) || len(l.s.cluster.removed) >= MaxRemovedMembers {
		r.fail("a removed member")
		return
	}
	l.s.cluster.removed = append(l.s.cluster.removed, id)
}

func (l *loader) node(r *reader) {
	n := r.node()
	if r.err != nil {
		return
	}
	add := l.tree.add
	if l.info != nil {
		add = l.tree.next
	}
	wrong := add(n)
	if wrong == "" && n.Modified > l.s.index {
		wrong = "indices of a node"
	}
	if wrong != "" {
		r.fail(wrong)
		return
	}
	l.nodes++
}

func (l *loader) event(r *reader) {
	e := r.event()
	history := l.s.eventHistory
	if r.err == nil && (l.events >= uint64(history.size) || l.events > 0 && e.Index != history.next || e.Index > l.s.index) {
		r.fail("order of events")
	}
	if r.err != nil {
		return
	}
	l.events++
	if l.info == nil {
		history.add(e)
	} else {
		history.next = e.Index + 1
	}
}

func (l *loader) end(r *reader) {
	s := l.s
	for _, n := range [...]uint64{uint64(len(s.cluster.members)), uint64(len(s.cluster.removed)), l.nodes, l.events} {
		if r.uvarint() != n {
			r.fail("counts differ")
		}
	}
	if n := uint64(len(s.secrets)); (n != 0 || s.access.Revision != 0) && r.uvarint() != n {
		r.fail("counts differ")
	}
	if n := s.access.Revision; n != 0 && r.uvarint() != n {
		r.fail("users and roles missing")
	}
	if n := uint64(len(s.cluster.labels)); n != 0 && r.uvarint() != n {
		r.fail("counts differ")
	}
	if s.eventHistory.next != s.index+1 {
		r.fail("events missing")
	}
	if l.staged != 0 || l.hidden != 0 {
		r.fail("staged nodes or secrets missing")
	}
}

// node decodes a node of the tree or of an event.
func (r *reader) node() *Node {
	flags := r.byte()
	if flags >= nodeFlagsEnd {
		r.fail("flags of a node")
	}
	n := &Node{Dir: flags&nodeDir != 0, Path: r.string(MaxPathBytes, true), Value: r.string(MaxValueBytes, true)}
	n.Created, n.Modified = StoreIndex(r.uvarint()), StoreIndex(r.uvarint())
	if flags&nodeDeadline != 0 {
		if n.Deadline = r.time(maxDeadline); n.Deadline == 0 {
			r.fail("deadline of a node")
		}
	}
	if n.Path == "/" || !ValidPath(n.Path) || n.Dir && n.Value != "" || n.Created == 0 || n.Modified == 0 {
		r.fail("a node")
	}
	return n
}

func (r *reader) event() *Event {
	e := &Event{Action: Action(r.byte())}
	flags := r.byte()
	if flags >= eventFlagsEnd || e.Action >= actionEnd {
		r.fail("flags of an event")
	}
	e.Refresh = flags&eventRefresh != 0
	e.Index = StoreIndex(r.uvarint())
	e.Clock = Clock{Now: r.time(maxTime), WallOffset: r.varint()}
	if flags&eventNode != 0 {
		e.Node = r.node()
	}
	if flags&eventPrev != 0 {
		e.Prev = r.node()
	}
	if e.Index == 0 || (e.Node == nil) != (e.Action == ActionInternal) || e.Node == nil && e.Prev != nil {
		r.fail("an event")
	}
	return e
}

// DecodeEvent decodes what AppendEvent wrote. For anything else the error wraps ErrMalformed.
// The event's strings are copies.
func DecodeEvent(b []byte) (*Event, error) {
	r := reader{b: b}
	e := r.event()
	if err := r.end(); err != nil {
		return nil, fmt.Errorf("event: %w", err)
	}
	return e, nil
}
