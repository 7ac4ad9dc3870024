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

func (k *StageChunk) apply(s *State) Result {
	st := s.staging
	id := k.RestoreID
	first := k.Number == 1
	inProgress := st != nil && st.id == id
	switch {
	case inProgress && k.Number == st.chunks:
		return Result{} // a retry
	case first && s.job.Running() && !s.job.allows(id):
		return reject(CodeRestoreRunning, s.job.ID)
	case first && !s.job.allows(id):
		return reject(CodeRestoreEnded, id)
	case first && st != nil && !inProgress:
		return reject(CodeRestoreRunning, st.id)
	case first && st == nil && s.swapped.id != id:
		st = &staging{id: id, v3: newV3(), nodes: tree.NewLoader()}
	case !inProgress || k.Number != st.chunks+1:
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
	r := &wire.Reader{Rest: chunk}
	for len(r.Rest) > 0 {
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

func (r *CommitRestore) fields(c *codec) {
	w := &r.Swap
	number(c, &r.AccessRevision)
	c.text("restore ID", &r.RestoreID, MaxNameBytes)
	c.flags(&w.Overwrite)
	c.text("table", &w.Table, tree.MaxPathBytes)
	number(c, &w.Index)
	number(c, &w.MinIndex)
	number(c, &w.MinRevision)
	number(c, &w.Now)
	number(c, &w.HistoryEvents)
	number(c, &w.Chunks)
	c.array(w.Sum[:])
}

// invalidReason returns why the staged data cannot be committed as w specifies, or "".
func (w *Swap) invalidReason(st *staging) string {
	historyOutOfRange := w.HistoryEvents < MinHistoryEvents || w.HistoryEvents > MaxHistoryEvents
	switch {
	case w.Now < 0 || w.Now > clustertime.Max:
		return "cluster time out of range"
	case w.Table == "" && historyOutOfRange:
		return "event history capacity out of range"
	case w.Table != "" && !validTable(w.Table):
		return "invalid table name"
	case w.Chunks != st.chunks || w.Sum != st.sum:
		return "the staged chunks do not match their checksum"
	case w.Table == "" && st.nodes.Modified > w.Index:
		return "a node is newer than the store"
	case st.v3.Keys.Revision() > maxRevision:
		return "v3 revision out of range"
	}
	return ""
}

func validTable(name string) bool {
	if name == RootDirTable {
		return true
	}
	return !strings.Contains(name, "/") && tree.ValidPath("/"+name)
}

// tableDir returns the directory of a table other than RootTable.
func tableDir(table string) string { return "/" + strings.TrimSuffix(table, "/") }

func (r *CommitRestore) apply(s *State) Result {
	if s.swapped.id == r.RestoreID {
		return Result{} // a retry
	}
	st := s.staging
	w := &r.Swap
	if st == nil || st.id != r.RestoreID {
		return reject(CodeRestoreEnded, r.RestoreID)
	}
	s.staging = nil
	if problem := w.invalidReason(st); problem != "" {
		return reject(CodeInvalidField, fmt.Sprintf("swap: %s: %v", problem, ErrMalformed))
	}
	highest := w.Index
	if w.Table == "" {
		st.replaceStore(s, w)
	} else {
		if failure := st.replaceTable(s, w); failure != nil {
			return Result{Err: failure}
		}
		highest = st.nodes.Modified
	}
	s.index = max(s.index, highest, w.MinIndex) + 1
	s.swapped = swapped{
		id:      st.id,
		Swapped: Swapped{Index: s.index, From: w.Index, Table: w.Table, Overwrite: w.Overwrite, FromTime: w.Now},
	}
	result := s.emit(s.event(tree.ActionInternal, s.index, nil, nil))
	s.clearHistory()
	return result
}

// replaceStore replaces all keys, leases and secrets, and adopts the source's cluster time. It replaces users and roles
// only if the source ever had any; otherwise an old archive would disable authentication.
func (st *staging) replaceStore(s *State, w *Swap) {
	// Skip every revision that a client may have seen, and the next one, at which a watch would resume.
	revision := max(s.v3.Keys.Revision(), st.v3.Keys.Revision()) + indexStep
	s.v3 = st.v3
	minRevision := int64(min(w.MinRevision, maxRevision))
	s.v3.Keys.ResetHistory(max(revision, minRevision))
	s.tree = st.nodes.Tree
	s.secrets = st.secrets
	if st.access != nil {
		s.access = s.access.Successor(*st.access)
	}
	s.updateOtherSize()
	s.settings.HistoryEvents = w.HistoryEvents // the quota is not restored, because it depends on this cluster's memory
	s.logins.Shift(w.Now - s.clock.now)
	s.clock.restart(w.Now)
}

// replaceTable replaces one table. TTLs resume as if no time had passed since the backup.
func (st *staging) replaceTable(s *State, w *Swap) *Error {
	old := tableNodes(&s.tree, w.Table)
	if len(old) > 0 && !w.Overwrite {
		return s.newError(CodeNodeExist, w.Table)
	}
	replaced := make(map[string]bool, len(old))
	for _, n := range old {
		replaced[n.Path] = true
	}
	problem := ""
	st.nodes.Tree.Scan(func(path string, n *tree.Node) bool {
		switch {
		case !inTable(n, w.Table):
			problem = path + " is not in table " + w.Table
		case s.tree.Get(path) != nil && !replaced[path]:
			problem = path + " belongs to another table" // a key and a directory have the same name
		}
		return problem == ""
	})
	if problem != "" {
		return s.newError(CodeNodeExist, problem)
	}
	if failure := s.checkGrowth(st.nodes.Tree.Size() - nodesSize(old)); failure != nil {
		return failure
	}
	for _, n := range old {
		s.tree.Delete(n.Path)
	}
	st.nodes.Tree.Scan(func(_ string, n *tree.Node) bool {
		if n.Deadline != 0 {
			shifted := *n
			remaining := max(n.Deadline-w.Now, 0)
			deadline := min(s.clock.now+remaining, clustertime.MaxDeadline)
			shifted.Deadline = max(deadline, 1) // 0 would mean never
			n = &shifted
		}
		s.tree.Put(n)
		return true
	})
	return nil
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
