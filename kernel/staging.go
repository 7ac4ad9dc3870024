package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// A restore replaces the whole store or one table. StageChunk commands load the new nodes into a staging area that is
// invisible to clients, and one CommitRestore swaps them in. An interrupted restore therefore leaves the store
// unchanged.
//
// Both commands are idempotent, so they can be retried when their outcome is unknown.

// ChunkBytes is the target size of a chunk. MaxChunkBytes is the limit, which leaves room for the largest v3 key and
// value.
const (
	MaxChunkBytes = mvcc.MaxRequestBytes + 64
	ChunkBytes    = 1 << 20
)

// staging contains the nodes, secrets, users and roles of a restore that has not been swapped in.
type staging struct {
	id     string
	chunks uint64            // chunks applied so far
	sum    [sha256.Size]byte // running checksum of the chunks; see nextSum
	// touched is the cluster time of the last chunk.
	touched clustertime.Time
	// secrets are append-only, because snapshots share them.
	secrets []Secret
	access  *access.Access // nil if no users and roles are staged
	v3      V3             // without history
	nodes   tree.Loader
}

// swapped is the last restore that was completed.
type swapped struct {
	id      string
	Swapped // only Index is saved in snapshots
}

// nextSum extends the running checksum of the chunks.
func nextSum(sum [sha256.Size]byte, chunk []byte) [sha256.Size]byte {
	h := sha256.New()
	h.Write(sum[:])
	h.Write(chunk)
	return [sha256.Size]byte(h.Sum(nil))
}

// StageChunk adds records to the staging area of a restore. A [Stager] creates these commands. An invalid chunk
// (CodeInvalidField) or one that exceeds the quota (CodeQuotaExceeded) aborts the restore. The command also fails with
// CodeRestoreRunning during another restore, and with CodeRestoreEnded if this one is no longer in progress.
type StageChunk struct {
	Authorization
	RestoreID string
	// Number counts the chunks from 1. The first one starts the restore.
	Number uint64
	// Records are snapshot records, each preceded by its length, at most MaxChunkBytes in total.
	Records string
}

func (*StageChunk) opcode() opcode { return opStageChunk }

func (k *StageChunk) fields(c *codec) {
	number(c, &k.AccessRevision)
	c.text("restore ID", &k.RestoreID, MaxNameBytes)
	number(c, &k.Number)
	c.text("chunk", &k.Records, MaxChunkBytes)
}

func (k *StageChunk) apply(s *State) Result {
	st := s.staging
	id := k.RestoreID
	first := k.Number == 1
	switch {
	case st != nil && st.id == id && k.Number == st.chunks:
		return Result{} // a retry
	case first && s.job.Running() && !s.job.allows(id):
		return reject(CodeRestoreRunning, s.job.ID)
	case first && !s.job.allows(id):
		return reject(CodeRestoreEnded, id)
	case first && st != nil && st.id != id:
		return reject(CodeRestoreRunning, st.id)
	case first && st == nil && s.swapped.id != id:
		st = &staging{id: id, v3: newV3(), nodes: tree.NewLoader()}
	case st == nil || st.id != id || k.Number != st.chunks+1:
		return reject(CodeRestoreEnded, id)
	}
	s.staging = nil
	if err := st.load([]byte(k.Records)); err != nil {
		return reject(CodeInvalidField, fmt.Sprintf("chunk %d: %v", k.Number, err))
	}
	// The data to be replaced is not known until the commit, so check only the size of the staged data.
	if quota := s.settings.QuotaBytes; quota != 0 && st.size() > quota {
		return reject(CodeQuotaExceeded, fmt.Sprintf("the restored data is larger than the quota of %d bytes", quota))
	}
	st.chunks++
	st.touched = s.clock.now
	s.staging = st
	return Result{}
}

// size returns how many bytes the staged data would count against the quota.
func (st *staging) size() int64 {
	return st.nodes.Tree.Size() + st.v3.size() + secretsSize(st.secrets) + st.access.Size()
}

func (st *staging) load(chunk []byte) error {
	st.sum = nextSum(st.sum, chunk)
	for r := (&wire.Reader{Rest: chunk}); len(r.Rest) > 0; {
		rec := wire.Reader{Rest: r.Bytes(MaxChunkBytes)}
		if r.Err != nil {
			return r.Err
		}
		switch kind := rec.Byte(); kind {
		case recordAccess:
			if st.access != nil {
				rec.Fail("users and roles twice")
			}
			st.access = access.ReadRecord(&rec)
		case recordSecret:
			st.secrets = readSecret(&rec, st.secrets)
		case recordNode:
			n := tree.ReadNode(&rec)
			if rec.Err == nil {
				if err := st.nodes.Add(n); err != nil {
					rec.Fail(err.Error())
				}
			}
		case recordV3:
			st.v3.stage(&rec)
		default:
			return fmt.Errorf("record %q: %w", kind, ErrMalformed)
		}
		if err := rec.End(); err != nil {
			return err
		}
	}
	return nil
}

// AbortRestore discards the staging area of a restore. It fails with CodeRestoreEnded if that restore is not in
// progress.
type AbortRestore struct{ RestoreID string }

func (*AbortRestore) opcode() opcode    { return opAbortRestore }
func (a *AbortRestore) fields(c *codec) { c.text("restore ID", &a.RestoreID, MaxNameBytes) }

func (a *AbortRestore) apply(s *State) Result {
	if s.staging == nil || s.staging.id != a.RestoreID {
		return reject(CodeRestoreEnded, a.RestoreID)
	}
	s.staging = nil
	return Result{}
}

// Restoring describes a restore in progress.
type Restoring struct {
	// ID is "" if no restore is in progress.
	ID string
	// Chunks and Nodes count the staged data.
	Chunks uint64
	Nodes  int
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

// restore decodes the output of appendRestore. The staged data follows in separate records.
func (l *loader) restore(r *wire.Reader) {
	s := l.s
	s.swapped = swapped{id: r.String(MaxNameBytes, true), Swapped: Swapped{Index: tree.Index(r.Uvarint())}}
	if (s.swapped.id == "") != (s.swapped.Index == 0) || s.swapped.Index > s.index {
		r.Fail("a restore")
	}
	id := r.String(MaxNameBytes, true)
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

func (l *loader) stagedAccess(r *wire.Reader) {
	if l.pendingRecords == 0 {
		r.Fail("users and roles too many")
		return
	}
	l.pendingRecords--
	l.s.staging.access = access.ReadRecord(r)
}

func (l *loader) stagedSecret(r *wire.Reader) {
	if l.pendingRecords == 0 {
		r.Fail("a staged secret too many")
		return
	}
	l.pendingRecords--
	l.s.staging.secrets = readSecret(r, l.s.staging.secrets)
}

func (l *loader) stagedNode(r *wire.Reader) {
	n := tree.ReadNode(r)
	if r.Err == nil && (l.s.staging == nil || l.pendingNodes == 0) {
		r.Fail("a staged node too many")
	}
	if r.Err != nil {
		return
	}
	l.pendingNodes--
	l.addNode(r, &l.s.staging.nodes, n)
}

func (l *loader) stagedV3(r *wire.Reader) {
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
