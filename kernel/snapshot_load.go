package kernel

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/tree"
)

// LoadSnapshot reads a snapshot into a new state. The error wraps the error of r, ErrNewerVersion, or ErrMalformed
// (with the offset) if the snapshot is incomplete or corrupt.
func LoadSnapshot(r io.Reader) (*State, error) {
	l := newLoader()
	if err := l.read(r); err != nil {
		return nil, fmt.Errorf("restore snapshot: %w", err)
	}
	l.s.tree = l.tree.Tree
	l.s.v3 = l.v3.finish()
	l.s.updateOtherSize()
	return l.s, nil
}

// loader builds a state from snapshot records. It validates their order and every field, because the rest of the
// package relies on both.
type loader struct {
	s              *State
	last           byte        // kind of the previous record
	tree           tree.Loader // builds the state's tree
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
	return &loader{s: New(), tree: tree.NewLoader(), v3: newV3Loader()}
}

func (l *loader) read(r io.Reader) error {
	in := &blockReader{r: r}
	if err := in.readHeader(); err != nil {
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
	return in.expectEOF()
}

func (l *loader) load(rec []byte) error {
	r := &wire.Reader{Rest: rec}
	kind := r.Byte()
	if !mayFollow(kind, l.last) {
		return fmt.Errorf("record %q out of place: %w", kind, ErrMalformed)
	}
	l.last = kind
	switch kind {
	case recordState:
		l.loadState(r)
	case recordMember:
		l.loadMember(r)
	case recordRemoved:
		l.loadRemoved(r)
	case recordLabel:
		l.loadLabel(r)
	case recordAccess:
		l.s.access = access.ReadRecord(r)
	case recordLogin:
		l.s.logins.Load(r)
	case recordSecret:
		l.s.secrets = readSecret(r, l.s.secrets)
	case recordNode:
		l.loadNode(r)
	case recordV3:
		l.v3Records++
		l.v3.load(r, l.info == nil)
	case recordEvent:
		l.loadEvent(r)
	case recordJob:
		l.loadJob(r)
	case recordRestore:
		l.loadRestore(r)
	case recordStagedAccess:
		l.loadStagedAccess(r)
	case recordStagedSecret:
		l.loadStagedSecret(r)
	case recordStagedNode:
		l.loadStagedNode(r)
	case recordStagedV3:
		l.loadStagedV3(r)
	case recordEnd:
		l.verifyEnd(r)
	}
	if err := r.End(); err != nil {
		return fmt.Errorf("record %q: %w", kind, err)
	}
	if l.info != nil {
		l.info.add(kind, rec)
	}
	if l.visit != nil && isRestored(kind, rec) {
		return l.visit(rec)
	}
	return nil
}

// mayFollow reports whether a record of this kind may follow one of the kind last, which is 0 for the first record.
func mayFollow(kind, last byte) bool {
	switch last {
	case 0:
		return kind == recordState
	case kind:
		return strings.IndexByte(singleRecords, kind) < 0
	}
	return strings.IndexByte(recordOrder, kind) > strings.IndexByte(recordOrder, last)
}

// isRestored reports whether a restore stages a record.
func isRestored(kind byte, rec []byte) bool {
	switch kind {
	case recordAccess, recordSecret, recordNode:
		return true
	case recordV3:
		return !isV3Change(rec)
	}
	return false
}

func (l *loader) loadState(r *wire.Reader) {
	s := l.s
	s.appliedIndex = LogIndex(r.Uvarint())
	s.index = tree.Index(r.Uvarint())
	s.historyHash = r.Uint64()
	s.clock.session = ClockSession{Term: r.Uvarint(), ArchiveRestores: r.Uvarint()}
	s.clock.now = r.Time(clustertime.Max)
	s.clock.base = r.Time(s.clock.now)
	s.clock.wall = r.Varint()
	historyEvents := r.Uvarint()
	s.cluster.lastUID = r.Uvarint()
	quota := r.Uvarint()
	retention := Retention{Time: r.Time(clustertime.Max), Revisions: r.Int64()}
	level := r.Uvarint()
	r.Fill(s.lineage[:])
	s.version = r.String(MaxNameBytes)
	quotaInRange := MinQuotaBytes <= quota && quota <= MaxQuotaBytes
	switch {
	case r.Err == nil && level > BuildFeatureLevel:
		r.Err = newerFeatureLevel(level)
	case (level == 0) != (s.lineage == Lineage{}):
		r.Fail("feature level or lineage")
	case quota != 0 && !quotaInRange:
		r.Fail("quota")
	case !retention.valid():
		r.Fail("retention")
	case historyEvents < MinHistoryEvents || historyEvents > MaxHistoryEvents:
		r.Fail("capacity of the event history")
	}
	s.level = int(level)
	s.settings = Settings{HistoryEvents: int(historyEvents), QuotaBytes: int64(quota), Retention: retention}
	s.clearHistory()
}

func (l *loader) loadMember(r *wire.Reader) {
	m := readMember(r)
	list := l.s.cluster.members
	validUID := m.UID != 0 && m.UID <= l.s.cluster.lastUID
	if m.ID == 0 || !validUID || len(list) >= MaxMembers {
		r.Fail("a member")
		return
	}
	if len(list) > 0 && list[len(list)-1].ID >= m.ID {
		r.Fail("order of members")
	}
	if slices.ContainsFunc(list, func(other Member) bool { return other.UID == m.UID }) {
		r.Fail("a UID given twice")
	}
	l.s.cluster.members = append(list, m)
}

func (l *loader) loadRemoved(r *wire.Reader) {
	id := r.Uint64()
	_, isMember := l.s.cluster.find(id)
	duplicate := isMember || l.s.MemberRemoved(id)
	full := len(l.s.cluster.removed) >= MaxRemovedMembers
	if id == 0 || duplicate || full {
		r.Fail("a removed member")
		return
	}
	l.s.cluster.removed = append(l.s.cluster.removed, id)
}

func (l *loader) loadNode(r *wire.Reader) {
	n := tree.ReadNode(r)
	if r.Err != nil {
		return
	}
	l.addNode(r, &l.tree, n)
	if n.Modified > l.s.index {
		r.Fail("indices of a node")
	}
	l.nodes++
}

// addNode adds a node to a tree. An inspection only checks it.
func (l *loader) addNode(r *wire.Reader, nodes *tree.Loader, n *tree.Node) {
	add := nodes.Add
	if l.info != nil {
		add = nodes.Check
	}
	if err := add(n); err != nil {
		r.Fail(err.Error())
	}
}

func (l *loader) loadEvent(r *wire.Reader) {
	e := tree.ReadEvent(r)
	if r.Err != nil {
		return
	}
	history := &l.s.history
	consecutive := l.events == 0 || e.Index == history.Last()+1
	if !consecutive || l.events >= history.Limits().Events || e.Index > l.s.index {
		r.Fail("order of events")
		return
	}
	l.events++
	if l.info == nil {
		history.Add(e)
	} else {
		*history = tree.NewHistory(history.Limits(), e.Index) // an inspection keeps only the position
	}
}

// verifyEnd checks that the counts in the final record match what was loaded, and that nothing is missing.
func (l *loader) verifyEnd(r *wire.Reader) {
	s := l.s
	wantRecord := appendEnd(nil, len(s.cluster.members), len(s.cluster.removed), l.nodes, l.events, len(s.secrets),
		len(s.cluster.labels), l.v3Records, s.access.Revision)
	wantCounts := wantRecord[1:] // load has already read the first byte, the record kind
	if !slices.Equal(r.Rest, wantCounts) {
		r.Fail("counts differ")
	}
	r.Rest = nil // the comparison consumed the record
	if s.history.Last() != s.index {
		r.Fail("events missing")
	}
	if l.pendingNodes != 0 || l.pendingRecords != 0 {
		r.Fail("staged nodes or secrets missing")
	}
}

// loadRestore decodes the output of appendRestore. The staged data follows in separate records.
func (l *loader) loadRestore(r *wire.Reader) {
	s := l.s
	s.swapped = swapped{id: r.String(MaxNameBytes), Swapped: Swapped{Index: tree.Index(r.Uvarint())}}
	incomplete := (s.swapped.id == "") != (s.swapped.Index == 0)
	if incomplete || s.swapped.Index > s.index {
		r.Fail("a restore")
	}
	id := r.String(MaxNameBytes)
	if r.Err != nil || id == "" {
		return
	}
	s.staging = &staging{id: id, chunks: r.Uvarint(), v3: newV3(), nodes: tree.NewLoader()}
	r.Fill(s.staging.sum[:])
	s.staging.touched = r.Time(s.clock.now)
	l.pendingRecords = r.Uvarint()
	l.pendingNodes = r.Uvarint()
	if s.staging.chunks == 0 {
		r.Fail("a restore without chunks")
	}
}

func (l *loader) loadStagedAccess(r *wire.Reader) {
	if l.pendingRecords == 0 {
		r.Fail("users and roles too many")
		return
	}
	l.pendingRecords--
	l.s.staging.access = access.ReadRecord(r)
}

func (l *loader) loadStagedSecret(r *wire.Reader) {
	if l.pendingRecords == 0 {
		r.Fail("a staged secret too many")
		return
	}
	l.pendingRecords--
	l.s.staging.secrets = readSecret(r, l.s.staging.secrets)
}

func (l *loader) loadStagedNode(r *wire.Reader) {
	n := tree.ReadNode(r)
	expected := l.s.staging != nil && l.pendingNodes > 0
	if r.Err == nil && !expected {
		r.Fail("a staged node too many")
	}
	if r.Err != nil {
		return
	}
	l.pendingNodes--
	l.addNode(r, &l.s.staging.nodes, n)
}

func (l *loader) loadStagedV3(r *wire.Reader) {
	l.v3Records++
	switch {
	case l.s.staging == nil:
		r.Fail("staged v3 data without a restore")
	case l.info != nil:
		r.Rest = nil // an inspection retains nothing to check the record against
	default:
		l.s.staging.v3.stage(r)
	}
}

func (l *loader) loadLabel(r *wire.Reader) {
	next := Label{Member: r.Uint64(), Name: r.String(MaxNameBytes), Value: r.String(MaxNameBytes)}
	list := l.s.cluster.labels
	_, isMember := l.s.cluster.find(next.Member)
	validOwner := next.Member == 0 || isMember
	incomplete := next.Name == "" || next.Value == ""
	if incomplete || !validOwner || len(list) >= MaxLabels {
		r.Fail("a label")
		return
	}
	if len(list) > 0 && compareLabels(list[len(list)-1], next) >= 0 {
		r.Fail("order of labels")
	}
	l.s.cluster.labels = append(list, next)
}

func (l *loader) loadJob(r *wire.Reader) {
	c := codec{Reader: *r, decoding: true}
	j := new(RestoreJob)
	c.job(&j.ID, &j.Revision, &j.RestoreStep, len(r.Rest))
	*r = c.Reader
	l.s.job = j
	if j.Revision == 0 || len(j.Text) > MaxRestoreJobBytes {
		r.Fail("a job")
	}
}
