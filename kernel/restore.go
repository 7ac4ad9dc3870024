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
	case isFirst && !s.job.allows(id):
		return reject(CodeRestoreEnded, id) // it belongs to a job that has ended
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
	// The data to be replaced is not known until the commit, so check only the size of the staged data.
	if quota := s.settings.QuotaBytes; quota != 0 && staged.size() > quota {
		return reject(CodeQuotaExceeded, fmt.Sprintf("the restored data is larger than the quota of %d bytes", quota))
	}

	staged.chunks++
	staged.touched = s.clock.now
	s.staging = staged
	return Result{}
}

// size returns how many bytes the staged data would count against the quota.
func (st *staging) size() int64 {
	return st.nodes.Tree.Size() + st.v3.size() + secretsSize(st.secrets) + st.access.Size()
}

// load adds the records of a chunk to the staged data, and the chunk to the running checksum.
func (st *staging) load(chunk []byte) error {
	st.sum = nextSum(st.sum, chunk)
	r := &wire.Reader{Rest: chunk}
	for len(r.Rest) > 0 {
		record := r.Bytes(MaxChunkBytes)
		if r.Err != nil {
			return r.Err
		}
		if err := st.loadRecord(record); err != nil {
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
	// Chunks and Nodes count the staged data.
	Chunks uint64
	Nodes  int
}

// RootTable is the table that holds the keys directly under the root. Every other table is a top-level directory, and
// has that directory's name.
const RootTable = "_root"

// RootDirTable is the table name of the directory /_root, which would otherwise collide with RootTable.
const RootDirTable = RootTable + "/"

// Swap specifies what a [CommitRestore] replaces.
type Swap struct {
	// Table is the table to replace, or "" for the whole store.
	Table string
	// Overwrite allows replacing an existing table. It is ignored for the whole store.
	Overwrite bool
	// Index and Now are the store index and the cluster time of the source.
	Index tree.Index
	Now   clustertime.Time
	// Origin is the lineage of the source, or zero if unknown, SavedAt is its wall time in Unix microseconds, and
	// Revision is its v3 revision. They are not encoded: the proposer derives MinIndex and MinRevision from them.
	Origin   Lineage
	SavedAt  int64
	Revision int64
	// MinIndex and MinRevision are lower bounds for the store index and the v3 revision after the swap: see
	// SuccessorIndex. MinRevision is ignored for a table.
	MinIndex    tree.Index
	MinRevision tree.Index
	// HistoryEvents is the source's Settings.HistoryEvents. It is ignored for a table.
	HistoryEvents int
	// Chunks and Sum are the number of chunks and their checksum. A Stager computes them.
	Chunks uint64
	Sum    [sha256.Size]byte
}

// CommitRestore atomically replaces the store, or one table, with the staged data. Its event increments the store index
// and clears the event history, so watchers must read the store again.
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
	c.flags(&swap.Overwrite)
	c.text("table", &swap.Table, tree.MaxPathBytes)
	number(c, &swap.Index)
	number(c, &swap.MinIndex)
	number(c, &swap.MinRevision)
	number(c, &swap.Now)
	number(c, &swap.HistoryEvents)
	number(c, &swap.Chunks)
	c.array(swap.Sum[:])
}

// invalidReason returns why the staged data cannot be committed as w specifies, or "".
func (w *Swap) invalidReason(st *staging) string {
	historyOutOfRange := w.HistoryEvents < MinHistoryEvents || w.HistoryEvents > MaxHistoryEvents
	switch {
	case w.Now < 0 || w.Now > clustertime.Max:
		return "cluster time out of range"
	case w.wholeStore() && historyOutOfRange:
		return "event history capacity out of range"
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

func validTable(name string) bool {
	if name == RootDirTable {
		return true
	}
	return !strings.Contains(name, "/") && tree.ValidPath("/"+name)
}

// tableDir returns the directory of a table other than RootTable.
func tableDir(table string) string { return "/" + strings.TrimSuffix(table, "/") }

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
	if problem := swap.invalidReason(staged); problem != "" {
		return reject(CodeInvalidField, fmt.Sprintf("swap: %s: %v", problem, ErrMalformed))
	}

	restoredIndex := swap.Index
	if swap.wholeStore() {
		staged.replaceStore(s, swap)
	} else {
		if failure := staged.replaceTable(s, swap); failure != nil {
			return Result{Err: failure}
		}
		restoredIndex = staged.nodes.Modified
	}

	s.index = max(s.index, restoredIndex, swap.MinIndex) + 1
	s.swapped = swapped{
		id: staged.id,
		Swapped: Swapped{
			Index:     s.index,
			From:      swap.Index,
			Table:     swap.Table,
			Overwrite: swap.Overwrite,
			FromTime:  swap.Now,
		},
	}

	// The swap has no event per node, so no watch can resume from before it.
	result := s.emit(s.event(tree.ActionInternal, s.index, nil, nil))
	s.clearHistory()
	return result
}

// replaceStore replaces all keys, leases and secrets, and adopts the source's cluster time. It replaces users and roles
// only if the source ever had any; otherwise an old archive would disable authentication.
func (st *staging) replaceStore(s *State, swap *Swap) {
	// Skip every revision that a client may have seen, and the next one, at which a watch would resume.
	revision := max(s.v3.Keys.Revision(), st.v3.Keys.Revision()) + indexStep
	s.v3 = st.v3
	minRevision := int64(min(swap.MinRevision, maxRevision))
	s.v3.Keys.ResetHistory(max(revision, minRevision))

	s.tree = st.nodes.Tree
	s.secrets = st.secrets
	if st.access != nil {
		s.access = s.access.Successor(*st.access)
	}
	s.updateOtherSize()
	s.settings.HistoryEvents = swap.HistoryEvents // the quota is not restored, because it depends on this cluster's memory

	// Logins are not restored. Move their deadlines along with the clock, so that they keep their remaining time.
	s.logins.Shift(swap.Now - s.clock.now)
	s.clock.restart(swap.Now)
}

// replaceTable replaces one table with the staged nodes. On failure, the state is unchanged.
func (st *staging) replaceTable(s *State, swap *Swap) *Error {
	oldNodes := tableNodes(&s.tree, swap.Table)
	if len(oldNodes) > 0 && !swap.Overwrite {
		return s.newError(CodeNodeExist, swap.Table)
	}
	if failure := st.checkTable(s, swap.Table, oldNodes); failure != nil {
		return failure
	}
	if failure := s.checkGrowth(st.nodes.Tree.Size() - nodesSize(oldNodes)); failure != nil {
		return failure
	}

	for _, n := range oldNodes {
		s.tree.Delete(n.Path)
	}
	st.nodes.Tree.Scan(func(_ string, n *tree.Node) bool {
		s.tree.Put(resumeTTL(n, swap.Now, s.clock.now))
		return true
	})
	return nil
}

// checkTable returns an error if a staged node is outside the table, or would replace a node other than oldNodes, the
// current nodes of the table.
func (st *staging) checkTable(s *State, table string, oldNodes []*tree.Node) *Error {
	replaced := make(map[string]bool, len(oldNodes))
	for _, n := range oldNodes {
		replaced[n.Path] = true
	}

	var failure *Error
	st.nodes.Tree.Scan(func(path string, n *tree.Node) bool {
		if !inTable(n, table) {
			failure = s.newError(CodeNodeExist, path+" is not in table "+table)
			return false
		}
		// This happens if a top-level key and a top-level directory have the same name.
		if s.tree.Get(path) != nil && !replaced[path] {
			failure = s.newError(CodeNodeExist, path+" belongs to another table")
			return false
		}
		return true
	})
	return failure
}

// resumeTTL returns a node that has as much time left at now as n had at savedAt, the time of its backup.
func resumeTTL(n *tree.Node, savedAt, now clustertime.Time) *tree.Node {
	if n.Deadline == 0 {
		return n // it has no TTL
	}
	remaining := max(n.Deadline-savedAt, 0)
	deadline := min(now+remaining, clustertime.MaxDeadline)

	resumed := *n
	resumed.Deadline = max(deadline, 1) // 0 would mean never
	return &resumed
}

func inTable(n *tree.Node, table string) bool {
	if table == RootTable {
		return !n.Dir && tree.Parent(n.Path) == "/"
	}
	dir := tableDir(table)
	isTableDir := n.Dir && n.Path == dir
	return isTableDir || tree.Below(n.Path, dir)
}

// tableNodes returns the nodes of a table, or nil if it does not exist.
func tableNodes(t *tree.Tree, table string) (list []*tree.Node) {
	// The root table has only the top-level keys. Each top-level directory is a table of its own.
	if table == RootTable {
		t.Children("/", "", func(n *tree.Node) bool {
			if !n.Dir {
				list = append(list, n)
			}
			return true
		})
		return list
	}
	dir := t.Get(tableDir(table))
	if dir == nil || !dir.Dir {
		return nil
	}
	return append(t.ListDescendants(dir.Path), dir)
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
	return &Stager{id: id, propose: propose, chunk: make([]byte, 0, ChunkBytes)}
}

// Node stages a node. Nodes must be staged in path order, including their parent directories.
func (s *Stager) Node(n *tree.Node) error { return s.add(tree.AppendNode([]byte{recordNode}, n)) }

// add appends a record to the current chunk. If the record does not fit, it proposes that chunk first.
func (s *Stager) add(record []byte) error {
	if len(s.chunk) > 0 && len(s.chunk)+len(record)+binary.MaxVarintLen32 > ChunkBytes {
		if err := s.flush(); err != nil {
			return err
		}
	}
	s.chunk = append(binary.AppendUvarint(s.chunk, uint64(len(record))), record...)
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
		Index:         l.s.index,
		Now:           l.s.clock.now,
		Origin:        l.s.lineage,
		SavedAt:       l.s.clock.unixMicro(),
		Revision:      l.v3.Keys.Revision(),
		HistoryEvents: l.s.settings.HistoryEvents,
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
	// Table and Overwrite are as in [Swap].
	Table     string
	Overwrite bool
	// FromTime is the cluster time of the source.
	FromTime clustertime.Time
}
