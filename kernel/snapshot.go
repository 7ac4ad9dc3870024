package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"

	"holdfast/kernel/access"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// A snapshot is a header followed by blocks. Each block has a length and a CRC-32C. It contains
// as many records as fit into snapshotBlockBytes, or one larger record.
//
// The records follow recordOrder, and end with their counts. The bytes depend only on the state.
// docs/formats.md describes the format.
const (
	snapshotMagic      = "HOLDFAST"
	snapshotVersion    = 3 // 1 and 2 were used by development builds only
	snapshotBlockBytes = 64 << 10
	// firstBlockBytes is the initial capacity of the block buffer, which is enough for a small store.
	firstBlockBytes = 4 << 10
	// maxRecordBytes is the longest record: a v3 key with its value.
	maxRecordBytes = mvcc.MaxRequestBytes + 512
	maxBlockBytes  = maxRecordBytes + binary.MaxVarintLen32
)

const (
	recordState        = 'S'
	recordMember       = 'M'
	recordRemoved      = 'R'
	recordLabel        = 'L'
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
	recordOrder   = "SMRLAUKNVEJTBHGWZ"
	singleRecords = "SAJTBZ"
)

// Snapshot is a point-in-time copy of a state. It can be serialized while the state continues to change.
type Snapshot struct {
	tree    tree.Tree
	v3      V3
	events  []*tree.Event
	members []Member
	removed []uint64
	labels  []Label
	secrets []Secret
	access  *access.Access
	logins  *access.Logins
	head    []byte // the encoded state record
	job     []byte // the encoded record of the last job, if any
	restore []byte // the encoded restore record, if any

	stagedNodes   *tree.Tree // nil unless a restore is in progress
	stagedSecrets []Secret
	stagedAccess  *access.Access
	stagedV3      V3

	appliedIndex LogIndex
	index        tree.Index
	settings     Settings
}

// Snapshot returns a copy of the state in O(1). Nodes are shared copy-on-write.
func (s *State) Snapshot() *Snapshot {
	sn := &Snapshot{
		tree:         s.tree.View(),
		events:       s.history.All(),
		members:      s.cluster.members,
		removed:      s.cluster.removed,
		labels:       s.cluster.labels,
		secrets:      s.secrets,
		access:       s.access,
		head:         s.appendStateRecord(nil),
		appliedIndex: s.appliedIndex,
		index:        s.index,
		settings:     s.settings,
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
	const recordBytes = 16 // a typical record without its key and value, in place of their overhead in memory
	history := s.v3.Keys.History()
	versions := int64(s.v3.Keys.Len()) + history.Revision - history.Compacted
	v3 := s.v3.size() + history.Size() - versions*(mvcc.OverheadBytes-recordBytes)
	v2 := s.tree.Size() - int64(s.tree.Len())*(tree.ItemOverheadBytes-recordBytes)
	size := max(v3, versions*recordBytes) + v2 + s.history.Size() + s.otherSize
	if s.staging != nil {
		size += s.staging.nodes.Tree.Size() + s.staging.v3.size()
	}
	return size
}

// WithoutRestore drops the restore job, any staged data and the logins, which are meaningless outside this cluster.
func (sn *Snapshot) WithoutRestore() {
	sn.job = nil
	sn.restore = nil
	sn.stagedNodes = nil
	sn.stagedSecrets = nil
	sn.stagedAccess = nil
	sn.stagedV3 = V3{}
	sn.logins = access.NewLoginTable().View()
}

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
	a := sn.access
	return Contents{
		Nodes: uint64(sn.tree.Len() + sn.v3.Keys.Len()), Secrets: uint64(len(sn.secrets)),
		Access: uint64(len(a.Users) + len(a.Roles) + len(a.Tokens)),
	}
}

func (s *State) appendStateRecord(b []byte) []byte {
	b = append(b, recordState)
	b = binary.AppendUvarint(b, uint64(s.appliedIndex))
	b = binary.AppendUvarint(b, uint64(s.index))
	b = binary.BigEndian.AppendUint64(b, s.historyHash)
	b = appendSession(b, s.clock.session)
	b = binary.AppendUvarint(b, uint64(s.clock.now))
	b = binary.AppendUvarint(b, uint64(s.clock.base))
	b = binary.AppendVarint(b, s.clock.wall)
	b = binary.AppendUvarint(b, uint64(s.settings.HistoryEvents))
	b = binary.AppendUvarint(b, s.cluster.lastUID)
	b = binary.AppendUvarint(b, uint64(s.settings.QuotaBytes))
	b = appendNumbers(b, int64(s.settings.Retention.Time), s.settings.Retention.Revisions)
	b = binary.AppendUvarint(b, uint64(s.level))
	return wire.AppendString(append(b, s.lineage[:]...), s.version)
}

// WriteTo implements [io.WriterTo]. It buffers one block at a time, and is safe to call while the state changes. The
// error wraps the first write error.
func (sn *Snapshot) WriteTo(w io.Writer) (int64, error) {
	out := &blockWriter{w: w, buf: make([]byte, 0, firstBlockBytes)}
	out.raw(append([]byte(snapshotMagic), snapshotVersion))
	var b []byte
	sn.records(out.record, func(n *tree.Node) bool {
		b = tree.AppendNode(append(b[:0], recordNode), n)
		out.record(b)
		return out.err == nil
	})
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
	out := &blockSizer{n: int64(len(snapshotMagic) + 1)}
	nodes := 0
	var b []byte
	sampled := func() bool {
		nodes++
		return nodes <= sampledFirst || nodes%sampledEach == 1
	}
	visitRecord := func(record []byte) {
		if record[0] == recordV3 && sampled() {
			sample(record)
		}
		out.record(record)
	}
	visitNode := func(n *tree.Node) bool {
		if sampled() {
			b = tree.AppendNode(append(b[:0], recordNode), n)
			sample(b)
		}
		out.add(1 + tree.EncodedSize(n))
		return true
	}
	sn.records(visitRecord, visitNode)
	return out.n
}

// records calls record for each encoded record, and node for each node, in the order of the
// snapshot. It skips the remaining nodes when node returns false.
func (sn *Snapshot) records(record func([]byte), node func(*tree.Node) bool) {
	record(sn.head)
	for i := range sn.members {
		record(appendMember([]byte{recordMember}, &sn.members[i]))
	}
	var b []byte
	for _, id := range sn.removed {
		b = binary.BigEndian.AppendUint64(append(b[:0], recordRemoved), id)
		record(b)
	}
	for i := range sn.labels {
		b = appendLabel(append(b[:0], recordLabel), &sn.labels[i])
		record(b)
	}
	b = access.AppendRecord(b[:0], recordAccess, sn.access)
	if len(b) > 0 {
		record(b)
	}
	for _, l := range sn.logins.All() {
		b = access.AppendLogin(append(b[:0], recordLogin), l)
		record(b)
	}
	for i := range sn.secrets {
		b = appendSecret(append(b[:0], recordSecret), &sn.secrets[i])
		record(b)
	}
	nodes := 0
	sn.tree.Scan(func(_ string, n *tree.Node) bool {
		nodes++
		return node(n)
	})
	v3 := 0
	for rec := range sn.v3.records(recordV3) {
		record(rec)
		v3++
	}
	for _, e := range sn.events {
		b = tree.AppendEvent(append(b[:0], recordEvent), e)
		record(b)
	}
	for _, rec := range [][]byte{sn.job, sn.restore} {
		if len(rec) > 0 {
			record(rec)
		}
	}
	if sn.stagedAccess != nil {
		record(access.AppendRecord(nil, recordStagedAccess, sn.stagedAccess))
	}
	for i := range sn.stagedSecrets {
		b = appendSecret(append(b[:0], recordStagedSecret), &sn.stagedSecrets[i])
		record(b)
	}
	if sn.stagedNodes != nil {
		sn.stagedNodes.Scan(func(_ string, n *tree.Node) bool {
			b = tree.AppendNode(append(b[:0], recordStagedNode), n)
			record(b)
			return true
		})
		for rec := range sn.stagedV3.records(recordStagedV3) {
			record(rec)
			v3++
		}
	}
	record(appendEnd(b[:0], len(sn.members), len(sn.removed), nodes, len(sn.events), len(sn.secrets), len(sn.labels),
		v3, sn.access.Revision))
}

// appendEnd appends the end record, whose counts let a reader detect missing blocks.
func appendEnd(b []byte, members, removed, nodes, events, secrets, labels, v3 int, accessRevision uint64) []byte {
	b = append(b, recordEnd)
	for _, n := range []int{members, removed, nodes, events, secrets, labels} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	b = binary.AppendUvarint(b, accessRevision)
	if v3 > 0 {
		b = binary.AppendUvarint(b, uint64(v3))
	}
	return b
}

// StateHash returns a hexadecimal SHA-256 of the data that clients can see: the nodes, the event history capacity, the
// v3 keys and leases, the secrets, and the users and roles. It excludes the log, the events, the v3 revision and the
// members, so a cluster that was restored from another one has the same hash.
func (sn *Snapshot) StateHash() string {
	h := sha256.New()
	b := binary.AppendUvarint(nil, uint64(sn.settings.HistoryEvents))
	h.Write(b)
	sn.tree.Scan(func(_ string, n *tree.Node) bool {
		b = tree.AppendNode(b[:0], n)
		h.Write(b)
		return true
	})
	for rec := range sn.v3.records(recordV3) {
		if isV3Change(rec) {
			break
		}
		if rec[1] != v3Revisions {
			h.Write(rec)
		}
	}
	for i := range sn.secrets {
		b = appendSecret(append(b[:0], recordSecret), &sn.secrets[i])
		h.Write(b)
	}
	if sn.access.Revision != 0 {
		h.Write(sn.access.Append([]byte{recordAccess}))
	}
	return hex.EncodeToString(h.Sum(nil))
}

// appendRestore appends the record of the staging area and the last completed restore, or nothing if neither exists.
func appendRestore(b []byte, last *swapped, st *staging) []byte {
	if st == nil && last.id == "" {
		return b
	}
	b = wire.AppendString(append(b, recordRestore), last.id)
	b = binary.AppendUvarint(b, uint64(last.Index))
	if st == nil {
		return wire.AppendString(b, "")
	}
	b = wire.AppendString(b, st.id)
	b = binary.AppendUvarint(b, st.chunks)
	b = append(b, st.sum[:]...)
	b = binary.AppendUvarint(b, uint64(st.touched))
	records := uint64(len(st.secrets))
	if st.access != nil {
		records++
	}
	b = binary.AppendUvarint(b, records)
	return binary.AppendUvarint(b, uint64(st.nodes.Tree.Len()))
}
