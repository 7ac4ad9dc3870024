package kernel

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Restore reads a snapshot into a new state. The error wraps the error of r, ErrNewerVersion, or ErrMalformed (with the
// offset) if the snapshot is incomplete or corrupt.
func Restore(r io.Reader) (*State, error) {
	l := newLoader()
	if err := l.read(r); err != nil {
		return nil, fmt.Errorf("restore snapshot: %w", err)
	}
	l.s.tree = l.tree.tree
	l.s.v3 = l.v3.finish()
	l.s.updateOtherSize()
	return l.s, nil
}

// loader builds a state from snapshot records. It validates their order and every field, because the rest of the
// package relies on both.
type loader struct {
	s              *State
	last           byte       // kind of the previous record
	tree           nodeLoader // builds the state's tree
	v3             v3Loader
	nodes, events  int
	v3Records      int    // including the staged ones
	pendingNodes   uint64 // staged nodes that are still expected
	pendingRecords uint64 // staged secret and access records that are still expected
	// info, if not nil, is filled instead of the tree and the event history.
	info *SnapshotInfo
	// visit, if not nil, is called with each record that a restore stages.
	visit func(record []byte) error
}

func newLoader() *loader {
	s := New()
	return &loader{s: s, tree: nodeLoader{tree: s.tree, deadlines: s.deadlines}, v3: newV3Loader()}
}

func (l *loader) read(r io.Reader) error {
	in := &blockReader{r: r}
	if err := in.header(); err != nil {
		return err
	}
	for l.last != recordEnd {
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

func (l *loader) load(rec []byte) error {
	r := &reader{b: rec}
	kind := r.byte()
	position := strings.IndexByte(recordOrder, kind)
	last := strings.IndexByte(recordOrder, l.last)
	repeated := kind == l.last && strings.IndexByte(singleRecords, kind) >= 0
	if position < 0 || position < last || repeated || l.last == 0 && kind != recordState {
		return fmt.Errorf("record %q out of place: %w", kind, ErrMalformed)
	}
	l.last = kind
	switch kind {
	case recordState:
		l.state(r)
	case recordMember:
		l.member(r)
	case recordRemoved:
		l.removed(r)
	case recordLabel:
		l.label(r)
	case recordAccess:
		l.s.access = r.accessRecord()
	case recordLogin:
		l.s.logins.load(r)
	case recordSecret:
		l.s.secrets = r.nextSecret(l.s.secrets)
	case recordNode:
		l.node(r)
	case recordV3:
		l.v3Records++
		l.v3.load(r, l.info == nil)
	case recordEvent:
		l.event(r)
	case recordJob:
		l.job(r)
	case recordRestore:
		l.restore(r)
	case recordStagedAccess:
		l.stagedAccess(r)
	case recordStagedSecret:
		l.stagedSecret(r)
	case recordStagedNode:
		l.stagedNode(r)
	case recordStagedV3:
		l.stagedV3(r)
	case recordEnd:
		l.end(r)
	}
	if err := r.end(); err != nil {
		return fmt.Errorf("record %q: %w", kind, err)
	}
	if l.info != nil {
		l.info.add(kind, rec)
	}
	if l.visit != nil &&
		(kind == recordAccess || kind == recordSecret || kind == recordNode || kind == recordV3 && !isV3Change(rec)) {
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
	quota := r.uvarint()
	level := r.uvarint()
	r.read(s.lineage[:])
	s.version = r.string(MaxNameBytes, true)
	switch {
	case r.err == nil && level > BuildFeatureLevel:
		r.err = newerFeatureLevel(level)
	case (level == 0) != (s.lineage == Lineage{}):
		r.fail("feature level or lineage")
	case quota != 0 && (quota < MinQuotaBytes || quota > MaxQuotaBytes):
		r.fail("quota")
	case size < MinHistoryEvents || size > MaxHistoryEvents:
		r.fail("capacity of the event history")
	}
	s.level = int(level)
	s.settings = Settings{HistoryEvents: int(size), QuotaBytes: int64(quota)}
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
	problem := add(n)
	if problem == "" && n.Modified > l.s.index {
		problem = "indices of a node"
	}
	if problem != "" {
		r.fail(problem)
		return
	}
	l.nodes++
}

func (l *loader) event(r *reader) {
	e := r.event()
	history := l.s.eventHistory
	if r.err == nil && (l.events >= history.size || l.events > 0 && e.Index != history.next || e.Index > l.s.index) {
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
	want := appendEnd(nil, len(s.cluster.members), len(s.cluster.removed), l.nodes, l.events, len(s.secrets),
		len(s.cluster.labels), l.v3Records, s.access.Revision)
	if !slices.Equal(r.b, want[1:]) {
		r.fail("counts differ")
	}
	r.b = nil
	if s.eventHistory.next != s.index+1 {
		r.fail("events missing")
	}
	if l.pendingNodes != 0 || l.pendingRecords != 0 {
		r.fail("staged nodes or secrets missing")
	}
}
