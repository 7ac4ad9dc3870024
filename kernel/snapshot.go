package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"

	"holdfast/kernel/access"
	"holdfast/kernel/author"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// A snapshot is a header followed by blocks. Each block has a length and a CRC-32C. It contains
// as many records as fit into snapshotBlockBytes, or one larger record.
//
// The records follow recordOrder, and end with their counts. The bytes depend only on the state.
// docs/internals/formats.md describes the format.
const (
	snapshotMagic      = "HOLDFAST"
	snapshotVersion    = 6 // lower versions were used by development builds only
	snapshotBlockBytes = 64 << 10
	// firstBlockBytes is the initial capacity of the block buffer, which is enough for a small store.
	firstBlockBytes = 4 << 10
	// maxRecordBytes is the longest record: a v3 key with its value and two stamps.
	maxRecordBytes = mvcc.MaxRequestBytes + 2048
	maxBlockBytes  = maxRecordBytes + binary.MaxVarintLen32
)

const (
	recordState        = 'S'
	recordMember       = 'M'
	recordRemoved      = 'R'
	recordRecovery     = 'P'
	recordLabel        = 'L'
	recordSettings     = 'C'
	recordAccess       = 'A'
	recordLogin        = 'U'
	recordSecret       = 'K'
	recordNode         = 'N'
	recordV3           = 'V'
	recordEvent        = 'E'
	recordJob          = 'J'
	recordRestore      = 'T'
	recordStagedSecret = 'H'
	recordStagedAccess = 'B'
	recordStagedNode   = 'G'
	recordStagedV3     = 'W'
	recordEnd          = 'Z'
)

// recordOrder lists the kinds of records in the order of a snapshot. Those in singleRecords occur at most once.
const (
	recordOrder   = "SMRPLCAUKNVEJTBHGWZ"
	singleRecords = "SAJTBZ"
)

// Snapshot is a point-in-time copy of a state. It can be serialized while the state continues to change.
type Snapshot struct {
	tree       tree.Tree
	v3         V3
	events     []*tree.Event
	members    []Member
	removed    []uint64
	recoveries []Recovery
	labels     []Label
	settings   []MemberSettings
	secrets    []Secret
	access     *access.Access
	logins     *access.Logins
	head       []byte // the encoded state record
	job        []byte // the encoded record of the last job, if any
	restore    []byte // the encoded restore record, if any

	stagedNodes   *tree.Tree // nil unless a restore is in progress
	stagedSecrets []Secret
	stagedAccess  *access.Access
	stagedV3      V3

	appliedIndex LogIndex
	index        tree.Index
}

// Snapshot returns a copy of the state in O(1). Nodes are shared copy-on-write.
func (s *State) Snapshot() *Snapshot {
	sn := &Snapshot{
		tree:         s.tree.View(),
		events:       s.history.All(),
		members:      s.cluster.members,
		removed:      s.cluster.removed,
		recoveries:   s.recoveries,
		labels:       s.cluster.labels,
		secrets:      s.secrets,
		access:       s.access,
		head:         s.appendStateRecord(nil),
		appliedIndex: s.appliedIndex,
		index:        s.index,
		settings:     s.cluster.settings,
		job:          s.job.appendJob(nil),
		restore:      appendRestore(nil, &s.swapped, s.staging),
		v3:           s.v3.view(),
		logins:       s.Logins(),
	}
	if s.staging != nil {
		sn.stagedNodes = new(s.staging.nodes.Tree.View())
		sn.stagedSecrets = s.staging.secrets
		sn.stagedAccess = s.staging.access
		sn.stagedV3 = s.staging.v3.view()
	}
	return sn
}

// EstimateSnapshotSize returns roughly how many bytes a snapshot would have, in O(1).
func (s *State) EstimateSnapshotSize() int64 {
	// The sizes that the state tracks include a fixed memory overhead per item. In a snapshot, an item takes only about
	// recordBytes in addition to its key and value, and a v3 version also has a stamp.
	const recordBytes = 16
	const v3RecordBytes = recordBytes + 24

	history := s.v3.Keys.History()
	v3Versions := int64(s.v3.Keys.Len()) + history.Revision - history.Compacted
	v3Bytes := s.v3.size() + history.Size() - v3Versions*(mvcc.OverheadBytes-v3RecordBytes)
	v3Bytes = max(v3Bytes, v3Versions*v3RecordBytes)
	v2Bytes := s.tree.Size() - int64(s.tree.Len())*(tree.ItemOverheadBytes-recordBytes)

	size := v3Bytes + v2Bytes + s.history.Size() + s.otherSize
	if s.staging != nil {
		size += s.staging.nodes.Tree.Size() + s.staging.v3.size()
	}
	return size
}

// WithoutRestore drops the restore job and any staged data, which a restore ignores. Later entries of the log can depend
// on them, so they cannot be applied to the result.
func (sn *Snapshot) WithoutRestore() {
	sn.job = nil
	sn.restore = nil
	sn.stagedNodes = nil
	sn.stagedSecrets = nil
	sn.stagedAccess = nil
	sn.stagedV3 = V3{}
}

// WithoutLogins drops the logins, which are meaningless outside this cluster. The result of an entry never depends on them.
func (sn *Snapshot) WithoutLogins() { sn.logins = access.NewLoginTable().View() }

// WithoutV3Keys returns a copy that has no v3 keys and no v3 history, but still has the revision and the leases.
func (sn *Snapshot) WithoutV3Keys() *Snapshot {
	copied := *sn
	revision := sn.v3.Keys.Revision()
	copied.v3.Keys = mvcc.NewAt(revision, revision)
	return &copied
}

// V3 returns the v3 key space of the snapshot. The caller must not modify it.
func (sn *Snapshot) V3() V3 { return sn.v3 }

// AppliedIndex returns the log index of the last entry that the snapshot includes.
func (sn *Snapshot) AppliedIndex() LogIndex { return sn.appliedIndex }

// Index returns the store index of the snapshot.
func (sn *Snapshot) Index() tree.Index { return sn.index }

// Access returns the users and roles in the snapshot. The caller must not modify them.
func (sn *Snapshot) Access() *access.Access { return sn.access }

// Contents counts the data in a snapshot, so that a user can see what a restore would overwrite.
type Contents struct {
	Nodes   uint64 // v2 keys and directories, including hidden ones, and v3 keys
	Secrets uint64
	Access  uint64 // users, roles and tokens
}

// Contents counts the snapshot's data in O(1).
func (sn *Snapshot) Contents() Contents {
	return Contents{
		Nodes:   uint64(sn.tree.Len() + sn.v3.Keys.Len()),
		Secrets: uint64(len(sn.secrets)),
		Access:  uint64(len(sn.access.Users) + len(sn.access.Roles) + len(sn.access.Tokens)),
	}
}

// appendStateRecord appends the first record of a snapshot, which holds the indices, the clock and the settings.
// loader.loadState reads the fields in the same order.
func (s *State) appendStateRecord(b []byte) []byte {
	b = append(b, recordState)
	b = binary.AppendUvarint(b, uint64(s.appliedIndex))
	b = binary.AppendUvarint(b, uint64(s.index))
	b = binary.BigEndian.AppendUint64(b, s.historyHash)
	b = appendSession(b, s.clock.session)
	b = binary.AppendUvarint(b, uint64(s.clock.now))
	b = binary.AppendUvarint(b, uint64(s.clock.base))
	b = binary.AppendVarint(b, s.clock.wall)
	b = binary.AppendVarint(b, s.unixMilli)
	b = binary.AppendUvarint(b, uint64(s.settings.HistoryEvents))
	b = binary.AppendUvarint(b, s.cluster.lastUID)
	b = appendNumbers(b, s.settings.QuotaBytes, s.settings.QuotaOverride, s.settings.CapacityBytes)
	b = binary.AppendUvarint(b, uint64(s.level))
	b = append(b, s.lineage[:]...)
	b = wire.AppendString(b, s.version)
	if s.level >= LendingLevel {
		b = appendNumbers(b, s.settings.MemoryBytes)
	}
	return b
}

// WriteTo implements [io.WriterTo]. It buffers one block at a time, and is safe to call while the state changes. The
// error wraps the first write error.
func (sn *Snapshot) WriteTo(w io.Writer) (int64, error) {
	out := &blockWriter{w: w, buf: make([]byte, 0, firstBlockBytes)}
	out.raw(append([]byte(snapshotMagic), snapshotVersion))

	var buf []byte
	writeNode := func(n *tree.Node) bool {
		buf = tree.AppendNode(append(buf[:0], recordNode), n)
		out.record(buf)
		return out.err == nil
	}
	sn.records(out.record, writeNode)

	out.flush()
	if out.err != nil {
		return out.n, fmt.Errorf("write snapshot: %w", out.err)
	}
	return out.n, nil
}

// EncodedSize samples the first 256 nodes, and then every 64th.
const (
	sampledFirst = 256
	sampledEach  = 64
)

// EncodedSize returns the number of bytes that WriteTo would write, without encoding most nodes. It calls sample with a
// subset of the encoded nodes and v3 records; sample must not retain them.
func (sn *Snapshot) EncodedSize(sample func(record []byte)) int64 {
	sizer := &blockSizer{n: int64(len(snapshotMagic) + 1)}

	// Sample every item of a small store, but only a fraction of a large one.
	seen := 0
	var buf []byte
	sampleNext := func() bool {
		seen++
		return seen <= sampledFirst || seen%sampledEach == 1
	}

	visitRecord := func(record []byte) {
		if record[0] == recordV3 && sampleNext() {
			sample(record)
		}
		sizer.record(record)
	}
	visitNode := func(n *tree.Node) bool {
		if sampleNext() {
			buf = tree.AppendNode(append(buf[:0], recordNode), n)
			sample(buf)
		}
		sizer.add(1 + tree.EncodedSize(n)) // one byte for the kind of the record
		return true
	}

	sn.records(visitRecord, visitNode)
	return sizer.n
}

// records calls visitRecord for each encoded record, and visitNode for each v2 node, in the order of the snapshot. It
// skips the remaining nodes when visitNode returns false. A record is valid only until visitRecord returns.
func (sn *Snapshot) records(visitRecord func([]byte), visitNode func(*tree.Node) bool) {
	counts := endRecord{
		members:        len(sn.members),
		removed:        len(sn.removed),
		events:         len(sn.events),
		secrets:        len(sn.secrets),
		labels:         len(sn.labels),
		accessRevision: sn.access.Revision,
	}

	visitRecord(sn.head)
	sn.clusterRecords(visitRecord)
	sn.tree.Scan(func(_ string, n *tree.Node) bool {
		counts.nodes++
		return visitNode(n)
	})
	for record := range sn.v3.records(recordV3) {
		visitRecord(record)
		counts.v3Records++
	}

	var buf []byte
	for _, event := range sn.events {
		buf = tree.AppendEvent(append(buf[:0], recordEvent), event)
		visitRecord(buf)
	}

	stagedV3Records := sn.restoreRecords(visitRecord)
	counts.v3Records += stagedV3Records
	visitRecord(appendEnd(buf[:0], counts))
}

// clusterRecords calls visit for the records of the members, recoveries, labels, settings, users and roles, logins and secrets.
func (sn *Snapshot) clusterRecords(visit func(record []byte)) {
	for i := range sn.members {
		visit(appendMember([]byte{recordMember}, &sn.members[i]))
	}
	var buf []byte
	for _, id := range sn.removed {
		buf = binary.BigEndian.AppendUint64(append(buf[:0], recordRemoved), id)
		visit(buf)
	}
	for _, recovery := range sn.recoveries {
		buf = append(append(buf[:0], recordRecovery), recovery.From[:]...)
		visit(binary.BigEndian.AppendUint64(buf, recovery.Survivor))
	}
	for i := range sn.labels {
		buf = appendLabel(append(buf[:0], recordLabel), &sn.labels[i])
		visit(buf)
	}
	for _, settings := range sn.settings {
		buf = codec{out: append(buf[:0], recordSettings)}.run(new(PublishSettings(settings))).out
		visit(buf)
	}

	// Users and roles have no record until they are first changed.
	buf = access.AppendRecord(buf[:0], recordAccess, sn.access)
	if len(buf) > 0 {
		visit(buf)
	}
	for _, login := range sn.logins.All() {
		buf = access.AppendLogin(append(buf[:0], recordLogin), login)
		visit(buf)
	}
	for i := range sn.secrets {
		buf = appendSecret(append(buf[:0], recordSecret), &sn.secrets[i])
		visit(buf)
	}
}

// restoreRecords calls visit for the records that describe restores, and for the data that a restore in progress has
// staged. It returns the number of v3 records among them, which the end record counts.
func (sn *Snapshot) restoreRecords(visit func(record []byte)) (v3Records int) {
	if len(sn.job) > 0 {
		visit(sn.job)
	}
	if len(sn.restore) > 0 {
		visit(sn.restore)
	}

	if sn.stagedAccess != nil {
		visit(access.AppendRecord(nil, recordStagedAccess, sn.stagedAccess))
	}
	var buf []byte
	for i := range sn.stagedSecrets {
		buf = appendSecret(append(buf[:0], recordStagedSecret), &sn.stagedSecrets[i])
		visit(buf)
	}
	if sn.stagedNodes == nil {
		return 0 // no restore is in progress
	}

	sn.stagedNodes.Scan(func(_ string, n *tree.Node) bool {
		buf = tree.AppendNode(append(buf[:0], recordStagedNode), n)
		visit(buf)
		return true
	})
	for record := range sn.stagedV3.records(recordStagedV3) {
		visit(record)
		v3Records++
	}
	return v3Records
}

// endRecord is the last record of a snapshot. It counts the earlier records, so that a reader can detect missing blocks.
type endRecord struct {
	members, removed, nodes, events, secrets, labels int

	accessRevision uint64 // 0 if there is no record of users and roles
	v3Records      int    // including the staged ones
}

// appendEnd appends the encoding of the record that ends a snapshot.
func appendEnd(b []byte, end endRecord) []byte {
	b = append(b, recordEnd)
	b = binary.AppendUvarint(b, uint64(end.members))
	b = binary.AppendUvarint(b, uint64(end.removed))
	b = binary.AppendUvarint(b, uint64(end.nodes))
	b = binary.AppendUvarint(b, uint64(end.events))
	b = binary.AppendUvarint(b, uint64(end.secrets))
	b = binary.AppendUvarint(b, uint64(end.labels))
	b = binary.AppendUvarint(b, end.accessRevision)

	// The snapshot of a cluster that has never used the v3 API has no v3 records, and omits their count too.
	if end.v3Records > 0 {
		b = binary.AppendUvarint(b, uint64(end.v3Records))
	}
	return b
}

// StateHash returns a hexadecimal SHA-256 of the data that clients can see: the nodes, the
// v3 keys and leases, the secrets, and the users and roles. It excludes the log, the events, the v3 revision, the
// stamps and the members, so a cluster that was restored from another one has the same hash.
func (sn *Snapshot) StateHash() string {
	hash := sha256.New()
	var buf []byte
	sn.tree.Scan(func(_ string, n *tree.Node) bool {
		buf = tree.AppendNode(buf[:0], n)
		hash.Write(buf)
		return true
	})

	for l := range sn.v3.Leases.All() {
		l.Granted = author.Stamp{}
		l.Revision = 0
		buf = appendLease(append(buf[:0], recordV3, v3Lease), l)
		hash.Write(buf)
	}
	for kv := range sn.v3.Keys.All() {
		unstamped := kv.WithoutStamp()
		buf = appendKey(append(buf[:0], recordV3, v3Key), &unstamped)
		hash.Write(buf)
	}

	for i := range sn.secrets {
		buf = appendSecret(append(buf[:0], recordSecret), &sn.secrets[i])
		hash.Write(buf)
	}
	if sn.access.Revision != 0 {
		hash.Write(sn.access.Append([]byte{recordAccess}))
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// appendRestore appends the record of the staging area and the last completed restore, or nothing if neither exists.
func appendRestore(b []byte, completed *swapped, staged *staging) []byte {
	if staged == nil && completed.id == "" {
		return b
	}
	b = append(b, recordRestore)
	b = wire.AppendString(b, completed.id)
	b = binary.AppendUvarint(b, uint64(completed.Index))

	if staged == nil {
		return wire.AppendString(b, "") // an empty ID means that no restore is in progress
	}
	b = wire.AppendString(b, staged.id)
	b = binary.AppendUvarint(b, staged.chunks)
	b = append(b, staged.sum[:]...)
	b = binary.AppendUvarint(b, uint64(staged.touched))

	// The staged data follows in separate records. Their counts let a reader detect missing ones.
	secretAndAccessRecords := uint64(len(staged.secrets))
	if staged.access != nil {
		secretAndAccessRecords++
	}
	b = binary.AppendUvarint(b, secretAndAccessRecords)
	return binary.AppendUvarint(b, uint64(staged.nodes.Tree.Len()))
}
