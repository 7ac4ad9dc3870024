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
func LoadSnapshot(r io.Reader) (*State, error) { return newLoader().state(r) }

// state reads a snapshot, and returns its state.
func (l *loader) state(r io.Reader) (*State, error) {
	if err := l.read(r); err != nil {
		return nil, fmt.Errorf("restore snapshot: %w", err)
	}
	l.s.tree = l.tree.Tree
	l.s.v3 = l.v3.finish()
	l.s.repack()
	l.s.updateOtherSize()
	if l.s.staging != nil {
		l.s.staging.updateSize()
	}
	return l.s, nil
}

// repack lets the garbage collector free the loaded values once they are replaced. It takes O(n).
func (s *State) repack() {
	s.tree.Repack()
	s.v3.Keys.Repack()
}

// loader builds a state from snapshot records. It validates their order and every field, because the rest of the
// package relies on both.
type loader struct {
	s              *State
	last           byte        // kind of the previous record
	tree           tree.Loader // builds the state's tree
	v3             v3Loader
	nodes, events  int
	nodeBytes      int64  // the size of the nodes, as the quota counts it
	v3Records      int    // including the staged ones
	pendingNodes   uint64 // staged nodes that are still expected
	pendingRecords uint64 // staged secret and access records that are still expected
	// info, if not nil, is filled instead of the tree and the event history.
	info *SnapshotInfo
	// visit, if not nil, is called with each record that a restore stages.
	visit func(record []byte) error
	// room and makeRoom are as in LoadSnapshotWithin. makeRoom may be nil.
	room     int64
	makeRoom func()
}

func newLoader() *loader {
	return &loader{s: New(), tree: tree.NewLoader(), v3: newV3Loader()}
}

// inspecting reports whether the loader only verifies and counts the data, instead of building a state from it.
func (l *loader) inspecting() bool { return l.info != nil }

// read loads all records of a snapshot, and checks that nothing follows the end record.
func (l *loader) read(r io.Reader) error {
	blocks := &blockReader{r: r}
	if err := blocks.readHeader(); err != nil {
		return err
	}
	for l.last != recordEnd {
		record, err := blocks.next()
		if err == nil {
			err = l.load(record)
		}
		if err != nil {
			return fmt.Errorf("block at byte %d: %w", blocks.start, err)
		}
		l.checkRoom()
	}
	return blocks.expectEOF()
}

// load decodes one record and adds it to the state. The methods that it calls report their errors through the reader.
func (l *loader) load(record []byte) error {
	r := &wire.Reader{Rest: record}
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
	case recordRecovery:
		l.loadRecovery(r)
	case recordLabel:
		l.loadLabel(r)
	case recordSettings:
		l.loadSettings(r)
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
		keep := !l.inspecting()
		l.v3.load(r, keep)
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
		l.checkEnd(r)
	}
	if err := r.End(); err != nil {
		return fmt.Errorf("record %q: %w", kind, err)
	}

	if l.inspecting() {
		l.info.add(kind, record)
	}
	if l.visit != nil && isRestored(kind, record) {
		return l.visit(record)
	}
	return nil
}

// mayFollow reports whether a record of this kind may follow one of the kind last, which is 0 for the first record.
func mayFollow(kind, last byte) bool {
	if last == 0 {
		return kind == recordState
	}
	if kind == last {
		mayRepeat := strings.IndexByte(singleRecords, kind) < 0
		return mayRepeat
	}
	// An unknown kind has position -1, so it never follows anything.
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

// loadState decodes and validates the output of State.appendStateRecord. It reports errors through r.
func (l *loader) loadState(r *wire.Reader) {
	s := l.s
	s.appliedIndex = LogIndex(r.Uvarint())
	s.index = tree.Index(r.Uvarint())
	s.historyHash = r.Uint64()
	s.clock.session = ClockSession{Term: r.Uvarint(), ArchiveRestores: r.Uvarint()}
	s.clock.now = r.Time(clustertime.Max)
	s.clock.base = r.Time(s.clock.now)
	s.clock.wall = r.Varint()
	s.unixMilli = r.Varint()
	historyEvents := r.Uvarint()
	s.cluster.lastUID = r.Uvarint()
	s.settings = Settings{HistoryEvents: int(historyEvents), QuotaBytes: readQuota(r), QuotaOverride: readQuota(r), CapacityBytes: readQuota(r)}
	level := r.Uvarint()
	r.Fill(s.lineage[:])
	s.version = r.String(MaxNameBytes)
	if level >= LendingLevel && level <= BuildFeatureLevel {
		s.settings.MemoryBytes = readQuota(r)
	}

	switch {
	case r.Err == nil && level > BuildFeatureLevel:
		r.Err = newerFeatureLevel(level)
	// The first RaiseFeatureLevel sets both the level and the lineage, so a state has both or neither.
	case (level == 0) != (s.lineage == Lineage{}):
		r.Fail("feature level or lineage")
	case historyEvents < MinHistoryEvents || historyEvents > MaxHistoryEvents:
		r.Fail("capacity of the event history")
	}

	s.level = int(level)
	s.clearHistory()
}

// readQuota reads a size that is 0 or a valid quota. It reports errors through r.
func readQuota(r *wire.Reader) int64 {
	bytes := r.Int64()
	if bytes != 0 && !isQuota(bytes) {
		r.Fail("quota")
	}
	return bytes
}

// loadSettings adds the settings of the next member that has any. It reports errors through r.
func (l *loader) loadSettings(r *wire.Reader) {
	var settings PublishSettings
	*r = codec{Reader: *r, decoding: true}.run(&settings).Reader
	table := &l.s.cluster
	_, isMember := table.find(settings.ID)
	if !isMember || len(table.settings) > 0 && table.settings[len(table.settings)-1].ID >= settings.ID {
		r.Fail("the settings of a member")
		return
	}
	table.settings = append(table.settings, MemberSettings(settings))
}

// loadMember adds the next member. Members must be sorted by ID, and their UIDs must be unique. It reports errors
// through r.
func (l *loader) loadMember(r *wire.Reader) {
	member := readMember(r)
	loaded := l.s.cluster.members
	validUID := member.UID != 0 && member.UID <= l.s.cluster.lastUID
	if member.ID == 0 || !validUID || len(loaded) >= MaxMembers {
		r.Fail("a member")
		return
	}
	if len(loaded) > 0 && loaded[len(loaded)-1].ID >= member.ID {
		r.Fail("order of members")
	}
	if slices.ContainsFunc(loaded, func(other Member) bool { return other.UID == member.UID }) {
		r.Fail("a UID given twice")
	}
	l.s.cluster.members = append(loaded, member)
}

// loadRemoved adds the ID of a removed member. It reports errors through r.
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

// loadRecovery adds the next recovery. It reports errors through r.
func (l *loader) loadRecovery(r *wire.Reader) {
	var recovery Recovery
	r.Fill(recovery.From[:])
	recovery.Survivor = r.Uint64()
	if recovery.From == (Lineage{}) || recovery.Survivor == 0 || len(l.s.recoveries) >= MaxRecoveries {
		r.Fail("a recovery")
		return
	}
	l.s.recoveries = append(l.s.recoveries, recovery)
}

// loadNode adds the next v2 node, which must not be newer than the store. It reports errors through r.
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
	l.nodeBytes += n.Size()
}

// addNode adds a node to a tree. An inspection only checks it.
func (l *loader) addNode(r *wire.Reader, nodes *tree.Loader, n *tree.Node) {
	add := nodes.Add
	if l.inspecting() {
		add = nodes.Check
	}
	if err := add(n); err != nil {
		r.Fail(err.Error())
	}
}

// loadEvent adds the next event to the v2 history. It reports errors through r.
func (l *loader) loadEvent(r *wire.Reader) {
	event := tree.ReadEvent(r)
	if r.Err != nil {
		return
	}

	history := &l.s.history
	consecutive := l.events == 0 || event.Index == history.Last()+1
	historyFull := l.events >= history.Limits().Events
	if !consecutive || historyFull || event.Index > l.s.index {
		r.Fail("order of events")
		return
	}

	l.events++
	if l.inspecting() {
		// Keep only the index, against which the next event is checked.
		*history = tree.NewHistory(history.Limits(), event.Index)
		return
	}
	history.Add(event)
}

// checkEnd checks that the counts in the final record match what was loaded, and that nothing is missing.
func (l *loader) checkEnd(r *wire.Reader) {
	s := l.s
	wantRecord := appendEnd(nil, endRecord{
		members:        len(s.cluster.members),
		removed:        len(s.cluster.removed),
		nodes:          l.nodes,
		events:         l.events,
		secrets:        len(s.secrets),
		labels:         len(s.cluster.labels),
		accessRevision: s.access.Revision,
		v3Records:      l.v3Records,
	})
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
	completedID := r.String(MaxNameBytes)
	completedIndex := tree.Index(r.Uvarint())
	s.swapped = swapped{id: completedID, Swapped: Swapped{Index: completedIndex}}
	hasID := completedID != ""
	hasIndex := completedIndex != 0
	if hasID != hasIndex || completedIndex > s.index {
		r.Fail("a restore")
	}

	// The rest of the record is present only if a restore is in progress.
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

// loadStagedAccess adds the users and roles of the restore in progress. It reports errors through r.
func (l *loader) loadStagedAccess(r *wire.Reader) {
	if l.pendingRecords == 0 {
		r.Fail("users and roles too many")
		return
	}
	l.pendingRecords--
	l.s.staging.access = access.ReadRecord(r)
}

// loadStagedSecret adds a secret to the restore in progress. It reports errors through r.
func (l *loader) loadStagedSecret(r *wire.Reader) {
	if l.pendingRecords == 0 {
		r.Fail("a staged secret too many")
		return
	}
	l.pendingRecords--
	l.s.staging.secrets = readSecret(r, l.s.staging.secrets)
}

// loadStagedNode adds a node to the restore in progress, whose record has announced how many there are. It reports
// errors through r.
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

// loadStagedV3 adds a v3 record to the restore in progress. It reports errors through r.
func (l *loader) loadStagedV3(r *wire.Reader) {
	l.v3Records++
	switch {
	case l.s.staging == nil:
		r.Fail("staged v3 data without a restore")
	case l.inspecting():
		r.Rest = nil // an inspection retains nothing to check the record against
	default:
		l.s.staging.v3.stage(r)
	}
}

// loadLabel adds the next label. Labels must be sorted, and belong to the cluster (member 0) or to a loaded member. It
// reports errors through r.
func (l *loader) loadLabel(r *wire.Reader) {
	label := Label{Member: r.Uint64(), Name: r.String(MaxNameBytes), Value: r.String(MaxNameBytes)}
	loaded := l.s.cluster.labels
	_, isMember := l.s.cluster.find(label.Member)
	validOwner := label.Member == 0 || isMember
	incomplete := label.Name == "" || label.Value == ""
	if incomplete || !validOwner || len(loaded) >= MaxLabels {
		r.Fail("a label")
		return
	}
	if len(loaded) > 0 && compareLabels(loaded[len(loaded)-1], label) >= 0 {
		r.Fail("order of labels")
	}
	l.s.cluster.labels = append(loaded, label)
}

// loadJob decodes the record of the last restore job. It reports errors through r.
func (l *loader) loadJob(r *wire.Reader) {
	// A job is encoded like a command. The codec reads from a copy of r, so copy its position and error back.
	decoder := codec{Reader: *r, decoding: true}
	job := new(RestoreJob)
	decoder.job(&job.ID, &job.Revision, &job.RestoreStep, len(r.Rest))
	*r = decoder.Reader

	l.s.job = job
	if job.Revision == 0 || len(job.Text) > MaxRestoreJobBytes {
		r.Fail("a job")
	}
}
