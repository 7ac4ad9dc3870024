package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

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
	MaxChunkBytes = mvcc.MaxRequestBytes + 1024
	ChunkBytes    = 1 << 20
)

// InitialRestoreID identifies the restore that gives a new cluster its data. From InitialRestoreLevel on, that restore has ended once the
// cluster version is set. A deposed leader that is still loading the data therefore cannot overwrite a client's write.
const (
	InitialRestoreID    = "initial"
	InitialRestoreLevel = 2
)

// isTooLate reports whether a restore may no longer start or be committed; see InitialRestoreID.
func (s *State) isTooLate(restoreID string) bool {
	return restoreID == InitialRestoreID && s.version != "" && s.level >= InitialRestoreLevel
}

// MaxSourceBytes is the maximum length of [Swap.Source].
const MaxSourceBytes = 1024

// staging contains the nodes, secrets, users and roles of a restore that has not been swapped in.
type staging struct {
	id     string
	chunks uint64            // chunks applied so far
	sum    [sha256.Size]byte // running checksum of the chunks; see nextSum
	bytes  int64             // what the staged data would count against the quota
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
// (CodeInvalidField) or one that fails [Usage.CheckRestore] aborts the restore. The command also fails with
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

// apply adds the chunk to the staging area, which the first chunk of a restore creates.
func (k *StageChunk) apply(s *State) Result {
	staged := s.staging
	id := k.RestoreID
	isFirst := k.Number == 1
	inProgress := staged != nil && staged.id == id
	completed := s.swapped.id == id
	switch {
	case inProgress && k.Number == staged.chunks:
		return Result{} // a retry of the previous chunk
	case isFirst && s.job.Running() && !s.job.allows(id):
		return reject(CodeRestoreRunning, s.job.ID)
	case isFirst && (!s.job.allows(id) || s.isTooLate(id)):
		return reject(CodeRestoreEnded, id) // it belongs to a job or a setup that has ended
	case isFirst && staged != nil && !inProgress:
		return reject(CodeRestoreRunning, staged.id)
	case isFirst && staged == nil && !completed:
		staged = &staging{id: id, v3: newV3(), nodes: tree.NewLoader()}
	case !inProgress || k.Number != staged.chunks+1:
		return reject(CodeRestoreEnded, id)
	}

	// Any failure from here on aborts the restore, so the staging area is put back only on success.
	s.staging = nil
	if err := staged.load([]byte(k.Records)); err != nil {
		return reject(CodeInvalidField, fmt.Sprintf("chunk %d: %v", k.Number, err))
	}
	staged.updateSize()
	if failure := s.Usage().CheckRestore(staged.bytes); failure != nil {
		return Result{Err: failure}
	}

	staged.chunks++
	staged.touched = s.clock.now
	s.staging = staged
	return Result{}
}

// updateSize recomputes st.bytes. It must be called after the staged data has changed.
func (st *staging) updateSize() {
	st.bytes = st.nodes.Tree.Size() + st.v3.size() + secretsSize(st.secrets) + st.access.Size()
}

// abortOversizedRestore runs at the end of each entry. It aborts a restore that no longer fits in memory because the store
// has grown, so that a stalled restore cannot exhaust the members.
func (s *State) abortOversizedRestore() {
	if s.staging == nil {
		return
	}
	if failure := s.Usage().CheckRestore(s.staging.bytes); failure != nil && failure.Code == CodeRestoreTooLarge {
		s.staging = nil
	}
}

// load adds the records of a chunk to the staged data, and the chunk to the running checksum.
func (st *staging) load(chunk []byte) error {
	st.sum = nextSum(st.sum, chunk)
	return splitRecords(chunk, st.loadRecord)
}

// appendRecord appends a snapshot record to a chunk.
func appendRecord(chunk, record []byte) []byte {
	chunk = binary.AppendUvarint(chunk, uint64(len(record)))
	return append(chunk, record...)
}

// splitRecords calls visit for each record of a chunk, and returns the first error.
func splitRecords(chunk []byte, visit func(record []byte) error) error {
	r := &wire.Reader{Rest: chunk}
	for len(r.Rest) > 0 {
		record := r.Bytes(MaxChunkBytes)
		if r.Err != nil {
			return r.Err
		}
		if err := visit(record); err != nil {
			return err
		}
	}
	return nil
}

// loadRecord adds one snapshot record to the staged data. It rejects the kinds of records that are not restored.
func (st *staging) loadRecord(record []byte) error {
	r := wire.Reader{Rest: record}
	switch kind := r.Byte(); kind {
	case recordAccess:
		if st.access != nil {
			r.Fail("users and roles twice")
		}
		st.access = access.ReadRecord(&r)
	case recordSecret:
		st.secrets = readSecret(&r, st.secrets)
	case recordNode:
		node := tree.ReadNode(&r)
		if r.Err != nil {
			return r.Err
		}
		if err := st.nodes.Add(node); err != nil {
			r.Fail(err.Error())
		}
	case recordV3:
		st.v3.stage(&r)
	default:
		return fmt.Errorf("record %q: %w", kind, ErrMalformed)
	}
	return r.End()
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
	// Chunks and Nodes count the staged data. Nodes includes v3 keys.
	Chunks uint64
	Nodes  int
}

// Swap specifies what a [CommitRestore] replaces.
type Swap struct {
	// Table is the table to replace, or "" for the whole store.
	Table string
	// Overwrite allows replacing an existing table. It is ignored for the whole store.
	Overwrite bool
	// IncludeLeased is as in [repair.Rule], and is implied by Overwrite. It is ignored for the whole store.
	IncludeLeased bool
	// Index and Now are the store index and the cluster time of the source.
	Index tree.Index
	Now   clustertime.Time
	// Origin is the lineage of the source, or zero if unknown, SavedAt is its wall time in Unix microseconds, and
	// Revision is its v3 revision. They are not encoded: the proposer derives MinIndex and MinRevision from them.
	Origin   Lineage
	SavedAt  int64
	Revision int64
	// MinIndex and MinRevision are lower bounds for the store index and the v3 revision after the swap: see
	// SuccessorIndex. They are 0 if the source is this cluster. A table ignores MinRevision, and also MinIndex if it has
	// no v2 nodes.
	MinIndex    tree.Index
	MinRevision tree.Index
	// Source describes the data and who requested the restore, for display. It is at most MaxSourceBytes.
	Source string
	// Chunks and Sum are the number of chunks and their checksum. A Stager computes them.
	Chunks uint64
	Sum    [sha256.Size]byte
}

// CommitRestore atomically replaces the store, or one table, with the staged data. Its event increments the store index.
// After a restore of the whole store, all watchers must read the keys again. After a restore of a table, only its v2
// watchers must (see tree.Event.Table), and the changes to its v3 keys are ordinary events.
//
// It fails with CodeRestoreEnded if the restore is not in progress. Any other failure aborts the restore:
// CodeInvalidField if Swap does not match the staged data, CodeNodeExist, or CodeQuotaExceeded.
type CommitRestore struct {
	Authorization
	RestoreID string
	Swap      Swap
}

func (*CommitRestore) opcode() opcode { return opCommitRestore }

// fields encodes or decodes the command. It omits the fields of Swap that only the proposer uses.
func (r *CommitRestore) fields(c *codec) {
	swap := &r.Swap
	number(c, &r.AccessRevision)
	c.text("restore ID", &r.RestoreID, MaxNameBytes)
	hasSource := swap.Source != ""
	c.flags(&swap.Overwrite, &hasSource, &swap.IncludeLeased)
	c.text("table", &swap.Table, tree.MaxPathBytes)
	number(c, &swap.Index)
	number(c, &swap.MinIndex)
	number(c, &swap.MinRevision)
	number(c, &swap.Now)
	number(c, &swap.Chunks)
	c.array(swap.Sum[:])
	if hasSource {
		c.text("source", &swap.Source, MaxSourceBytes)
		c.require(swap.Source != "", "source is empty")
	}
}

// invalidReason returns why the staged data cannot be committed as w specifies, or "".
func (w *Swap) invalidReason(st *staging) string {
	switch {
	case w.Now < 0 || w.Now > clustertime.Max:
		return "cluster time out of range"
	case !w.wholeStore() && !validTable(w.Table):
		return "invalid table name"
	case w.Chunks != st.chunks || w.Sum != st.sum:
		return "the staged chunks do not match their checksum"
	case w.wholeStore() && st.nodes.Modified > w.Index:
		return "a node is newer than the store"
	case st.v3.Keys.Revision() > maxRevision:
		return "v3 revision out of range"
	}
	return ""
}

// wholeStore reports whether the swap replaces the whole store, rather than one table.
func (w *Swap) wholeStore() bool { return w.Table == "" }

// apply swaps the staged data in, and moves the store index past every index of that data.
func (r *CommitRestore) apply(s *State) Result {
	if s.swapped.id == r.RestoreID {
		return Result{} // a retry
	}
	staged := s.staging
	swap := &r.Swap
	if staged == nil || staged.id != r.RestoreID {
		return reject(CodeRestoreEnded, r.RestoreID)
	}

	// The restore ends here, whether or not the swap succeeds.
	s.staging = nil
	if s.isTooLate(r.RestoreID) {
		return reject(CodeRestoreEnded, r.RestoreID)
	}
	if problem := swap.invalidReason(staged); problem != "" {
		return reject(CodeInvalidField, fmt.Sprintf("swap: %s: %v", problem, ErrMalformed))
	}

	var result Result
	var effects []string
	if swap.wholeStore() {
		effects = s.Credentials().RestoreEffects(Credentials{Access: staged.access, Secrets: staged.secrets})
		result = staged.replaceStore(s, swap)
	} else {
		result = staged.replaceTable(s, swap)
	}
	if result.Err != nil {
		return result
	}

	s.swapped = swapped{
		id: staged.id,
		Swapped: Swapped{
			Index:         s.index,
			From:          swap.Index,
			Table:         swap.Table,
			Overwrite:     swap.Overwrite,
			IncludeLeased: swap.IncludeLeased,
			FromTime:      swap.Now,
			Source:        swap.Source,
			Effects:       strings.Join(effects, "; "),
			UnixMilli:     s.unixMilli,
		},
	}
	return result
}

// replaceStore replaces all keys, leases and secrets, and adopts the source's cluster time. For users and roles, see
// [access.Access.Restore].
func (st *staging) replaceStore(s *State, swap *Swap) Result {
	// Skip every revision that a client may have seen, and the next one, at which a watch would resume.
	revision := max(s.v3.Keys.Revision(), st.v3.Keys.Revision()) + indexStep
	s.v3 = st.v3
	minRevision := int64(min(swap.MinRevision, maxRevision))
	s.v3.Keys.ResetHistory(max(revision, minRevision))
	s.v3.ResetUnixMilli = s.unixMilli

	s.tree = st.nodes.Tree
	s.repack()
	s.secrets = st.secrets
	s.access = s.access.Restore(st.access)
	s.updateOtherSize()

	// Logins are not restored. Move their deadlines along with the clock, so that they keep their remaining time.
	s.logins.Shift(swap.Now - s.clock.now)
	s.clock.restart(swap.Now)

	// The swap has no event per node, so no watch can resume from before it.
	s.index = max(s.index, swap.Index, swap.MinIndex)
	result := s.emitInternal()
	s.clearHistory()
	return result
}

// Stager generates the commands of a restore, buffering one chunk at a time.
type Stager struct {
	id      string
	propose func(Command) error
	chunk   []byte
	chunks  uint64
	sum     [sha256.Size]byte
}

// NewStager returns a Stager for the restore with the given ID, which must be unique and at most MaxNameBytes. Its
// methods call propose for each command, and return its errors.
func NewStager(id string, propose func(Command) error) *Stager {
	return &Stager{id: id, propose: propose}
}

// Revision stages the v3 revision of the source. It must precede all leases and v3 keys.
func (s *Stager) Revision(revision int64) error {
	return s.add(appendNumbers([]byte{recordV3, v3Revisions}, revision, revision, 0))
}

// Item stages an item of a table. Items must be staged in the order of [TableItem.Compare], including the parent
// directories of nodes and the leases of keys.
func (s *Stager) Item(item *TableItem) error { return s.add(item.record()) }

// add appends a record to the current chunk. If the record does not fit, it proposes that chunk first.
func (s *Stager) add(record []byte) error {
	if len(s.chunk) > 0 && len(s.chunk)+len(record)+binary.MaxVarintLen32 > ChunkBytes {
		if err := s.flush(); err != nil {
			return err
		}
	}
	s.chunk = appendRecord(s.chunk, record)
	return nil
}

func (s *Stager) flush() error {
	s.chunks++
	s.sum = nextSum(s.sum, s.chunk)
	err := s.propose(&StageChunk{RestoreID: s.id, Number: s.chunks, Records: string(s.chunk)})
	s.chunk = s.chunk[:0]
	return err
}

// Snapshot stages the nodes, v3 keys, leases, secrets, users and roles of a snapshot, and returns the Swap that
// replaces the whole store with them. It fails like [InspectSnapshot], or with an error from propose.
func (s *Stager) Snapshot(r io.Reader) (Swap, error) {
	l := newLoader()

	// With info set, the loader verifies the records without keeping them in memory.
	l.info = new(SnapshotInfo)
	l.visit = s.add
	if err := l.read(r); err != nil {
		return Swap{}, fmt.Errorf("restore: %w", err)
	}
	return Swap{
		Index:    l.s.index,
		Now:      l.s.clock.now,
		Origin:   l.s.lineage,
		SavedAt:  l.s.clock.unixMicro(),
		Revision: l.v3.Keys.Revision(),
	}, nil
}

// Swap flushes the last chunk and commits the restore. It sets w.Chunks and w.Sum.
func (s *Stager) Swap(w Swap) error {
	// Even an empty restore needs one chunk, which starts it.
	if len(s.chunk) > 0 || s.chunks == 0 {
		if err := s.flush(); err != nil {
			return err
		}
	}
	w.Chunks = s.chunks
	w.Sum = s.sum
	return s.propose(&CommitRestore{RestoreID: s.id, Swap: w})
}

// Swapped describes a CommitRestore that was applied.
type Swapped struct {
	// Index is the store index of the commit, and From is the store index of the source.
	Index, From tree.Index
	// Table, Overwrite and IncludeLeased are as in [Swap].
	Table                    string
	Overwrite, IncludeLeased bool
	// FromTime is the cluster time of the source.
	FromTime clustertime.Time
	// Source is as in [Swap]. Effects is the result of [Credentials.RestoreEffects], separated by semicolons.
	Source, Effects string
	// UnixMilli is the leader's wall clock when it added the commit to the log.
	UnixMilli int64
}
