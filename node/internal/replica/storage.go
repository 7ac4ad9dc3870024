package replica

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"holdfast/internal/invariant"
	"holdfast/internal/sizing"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/wal"

	"github.com/dustin/go-humanize"
	"github.com/hashicorp/raft"
)

// keptSnapshots is the number of snapshots retained: the newest, and a fallback in case it is corrupt.
const keptSnapshots = 2

// stores is a member's durable state: its log, its term and vote, and its snapshots.
type stores struct {
	log       *wal.Log
	stable    *wal.Stable
	snapshots *wal.Snapshots
	state     *state // used to check whether the newest snapshot has been applied

	// loaded is the state of the newest snapshot, from the last call of reconcile until takeLoaded. It is nil if there
	// is no snapshot.
	loaded *kernel.State

	endAtOpen     members.LogPosition // the last entry in the log or in a snapshot
	snapshotCache snapshotCache
	stateReaders  atomic.Int32 // transfers of the applied state; see snapshotStore
}

// openStores opens, repairs and reconciles the files in cfg.Dir. options provides the log's callbacks.
func openStores(cfg *Config, s *state, options wal.Options) (_ *stores, err error) {
	st := &stores{state: s}
	options.SegmentBytes = cfg.segmentBytes()
	if cfg.bufferShift() > 0 {
		options.CacheBytes = wal.DefaultCacheBytes >> cfg.bufferShift()
	}
	options.Logf = cfg.Log.Module("wal").Warnf
	if st.log, err = wal.Open(filepath.Join(cfg.Dir, "log"), options); err != nil {
		return nil, err
	}
	if !st.log.HadWatermark() {
		cfg.notifyReached(ProbeNoWatermark)
	}
	stablePath := filepath.Join(cfg.Dir, "stable")
	if st.stable, err = wal.OpenStable(stablePath); err != nil {
		return nil, errors.Join(fmt.Errorf("load raft term and vote: %w", err), st.log.Close())
	}
	if st.snapshots, err = wal.OpenSnapshots(filepath.Join(cfg.Dir, "snapshots"), keptSnapshots); err != nil {
		return nil, errors.Join(err, st.log.Close())
	}
	st.snapshots.LogTo(options.Logf)
	// A member that runs out of memory while it loads the snapshot cannot report that through the cluster.
	if size := slices.Max(append(st.snapshots.DiskBytes(), 0)); cfg.BaseBytes != 0 && size > sizing.Data(cfg.BaseBytes) {
		cfg.Log.Warnf("member %s has too little memory: it can hold %s, but its snapshot has %s; if it crashes, restart it with more memory",
			cfg.Name, humanize.IBytes(2*cfg.BaseBytes), humanize.IBytes(size))
	}
	if err = st.reconcile(); err == nil {
		err = st.findEnd(stablePath)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("verify raft state on disk: %w", err), st.log.Close())
	}
	return st, nil
}

// reconcile makes the log consistent with the snapshots, and loads the newest snapshot.
func (st *stores) reconcile() error {
	return wal.Reconcile(st.log, st.snapshots, func(state io.Reader) (err error) {
		st.loaded, err = st.state.loadReplacement(state, func() {})
		return err
	})
}

// takeLoaded returns and clears st.loaded.
func (st *stores) takeLoaded() *kernel.State {
	k := st.loaded
	st.loaded = nil
	return k
}

// snapshotReadBytes is how much of a snapshot is read at a time while the previous part is decoded.
const snapshotReadBytes = 256 << 10

// loadSnapshot is like [kernel.LoadSnapshot], but reads and verifies the file on another CPU.
func loadSnapshot(source io.Reader) (*kernel.State, error) { return loadSnapshotWithin(source, 0, nil) }

// loadSnapshotWithin is the same for [kernel.LoadSnapshotWithin].
func loadSnapshotWithin(source io.Reader, bytes int64, makeRoom func()) (*kernel.State, error) {
	pipeReader, pipeWriter := io.Pipe()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer pipeReader.Close() // unblocks the goroutine if decoding ends early
	wg.Go(func() {
		_, err := io.CopyBuffer(pipeWriter, source, make([]byte, snapshotReadBytes))
		pipeWriter.CloseWithError(err)
	})
	return kernel.LoadSnapshotWithin(bufio.NewReaderSize(pipeReader, snapshotReadBytes), bytes, makeRoom)
}

// findEnd sets endAtOpen. It fails if there are entries but no term and vote: a member that has lost its vote could
// vote twice in one term.
func (st *stores) findEnd(stablePath string) error {
	lastIndex, err := st.log.LastIndex()
	if err != nil {
		return err
	}
	if lastIndex > 0 {
		var entry raft.Log
		if err := st.log.GetLog(lastIndex, &entry); err != nil {
			return fmt.Errorf("read last log entry: %w", err)
		}
		st.endAtOpen = members.LogPosition{Index: lastIndex, Term: entry.Term}
	}

	snapshots, err := st.snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if len(snapshots) > 0 && snapshots[0].Index > lastIndex {
		st.endAtOpen = members.LogPosition{Index: snapshots[0].Index, Term: snapshots[0].Term}
	}

	if _, err := st.stable.GetUint64(keyTerm); err != nil && st.endAtOpen.Index > 0 {
		return &wal.CorruptionError{
			File:  stablePath,
			Cause: fmt.Sprintf("the raft term and vote are missing, but the log has entries up to index %d", st.endAtOpen.Index),
		}
	}
	return nil
}

// bootstrapInterrupted reports whether the disk contains term 1 and nothing else: no entry, no
// snapshot, no vote.
func (st *stores) bootstrapInterrupted() bool {
	term, termErr := st.stable.GetUint64(keyTerm)
	_, voteErr := st.stable.GetUint64(keyVoteTerm)
	hasVoted := voteErr == nil
	return termErr == nil && term == 1 && !hasVoted && st.endAtOpen.Index == 0
}

// lastVoteTerm returns the term of this member's last vote, 0 if it has never voted.
func (st *stores) lastVoteTerm() uint64 {
	term, err := st.stable.GetUint64(keyVoteTerm)
	if err != nil { // no vote has been stored
		return 0
	}
	return term
}

// isStuck reports whether raft's last entry is neither in the log nor in an applied snapshot. It reads raft's index
// first, because a concurrent append extends the log before it updates that index.
func (st *stores) isStuck(rf *raft.Raft) (bool, error) {
	// Fast path: a non-empty log needs no raft statistics or disk reads.
	if last, err := st.log.LastIndex(); err == nil && last != 0 {
		return false, nil
	}
	stats := rf.Stats()
	last, err := st.log.LastIndex()
	if err != nil {
		return false, fmt.Errorf("read last log index: %w", err)
	}
	end, err := st.appliedSnapshot()
	if err != nil {
		return false, err
	}
	return last == 0 && raftIndexIsBeyond(stats, members.LogPosition{Index: end.index, Term: end.term}), nil
}

// raftIndexIsBeyond reports whether raft's last entry, according to stats, is missing from the snapshot: its index is
// higher, or equal with a different term. In the latter case raft fails the consistency check of every AppendEntries
// request.
func raftIndexIsBeyond(stats map[string]string, s members.LogPosition) bool {
	index, err := strconv.ParseUint(stats["last_log_index"], 10, 64)
	term, termErr := strconv.ParseUint(stats["last_log_term"], 10, 64)
	if err != nil || termErr != nil {
		return true // unrecognized format; an unnecessary restart is harmless
	}
	if index == s.Index {
		return term != s.Term
	}
	return index > s.Index
}

// snapshotCache caches the ends of the intact snapshots.
type snapshotCache struct {
	mu      sync.Mutex
	valid   bool
	changes uint64        // value of Snapshots.Changes when ends was read
	ends    []snapshotEnd // newest first
}

// snapshotEnd is a snapshot's last log index, the term of that entry, the snapshot's size in bytes, and the log index of
// its configuration.
type snapshotEnd struct{ index, term, size, configurationIndex uint64 }

// snapshotEndUpTo returns the end of the newest intact snapshot that ends at or before index, or zeros if there is none.
func (st *stores) snapshotEndUpTo(index uint64) (snapshotEnd, error) {
	cache := &st.snapshotCache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	// Read the change counter first, so that the next call detects a snapshot that completes concurrently.
	changes := st.snapshots.Changes()
	if !cache.valid || changes != cache.changes {
		snapshots, err := st.snapshots.List()
		if err != nil {
			return snapshotEnd{}, err
		}
		cache.valid = true
		cache.changes = changes
		cache.ends = nil
		for _, s := range snapshots {
			cache.ends = append(cache.ends, snapshotEnd{
				index:              s.Index,
				term:               s.Term,
				size:               uint64(s.Size),
				configurationIndex: s.ConfigurationIndex,
			})
		}
	}
	for _, end := range cache.ends {
		if end.index <= index {
			invariant.Check(func() error { return st.verify(end) })
			return end, nil
		}
	}
	return snapshotEnd{}, nil
}

// newestSnapshotEnd returns the end of the newest intact snapshot. Zeros do not prove that there is none, because they
// also follow a failed listing.
func (st *stores) newestSnapshotEnd() snapshotEnd {
	end, _ := st.snapshotEndUpTo(math.MaxUint64)
	return end
}

// newestSnapshotIndex returns the index of newestSnapshotEnd, even if that snapshot has not been applied.
func (st *stores) newestSnapshotIndex() uint64 {
	return st.newestSnapshotEnd().index
}

// hasOnlyInitialState reports whether the disk is known to hold at most the initial configuration, or a restored snapshot.
func (st *stores) hasOnlyInitialState() bool {
	if last, err := st.log.LastIndex(); err != nil || last > 1 {
		return false
	}
	newest, err := st.snapshotEndUpTo(math.MaxUint64)
	return err == nil && newest.index <= uint64(kernel.RestoredIndex)
}

// appliedSnapshot returns the end of the newest snapshot that has been applied, or zeros if there is none. All entries up
// to that index are committed. It skips a snapshot that is being installed, or failed to load.
func (st *stores) appliedSnapshot() (snapshotEnd, error) {
	return st.snapshotEndUpTo(st.state.appliedIndex.Load())
}

// appliedSnapshotEnd is like appliedSnapshot, for callers that need only a lower bound. It returns zeros after an error.
func (st *stores) appliedSnapshotEnd() (index, term uint64) {
	end, _ := st.appliedSnapshot()
	return end.index, end.term
}

// committedConfiguration returns the last applied configuration, or the snapshot's configuration after a restore.
func (st *stores) committedConfiguration() (*members.Configuration, error) {
	if configuration := st.state.configuration.Load(); configuration != nil {
		return configuration, nil
	}
	changes := st.snapshots.Changes()
	restored := st.state.restoredIndex.Load()
	snapshots, err := st.snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("read snapshot configuration: %w", err)
	}
	// List omits damaged snapshots, and an older snapshot may have an earlier configuration.
	if restored > 0 && (len(snapshots) == 0 || snapshots[0].Index < restored) {
		return nil, fmt.Errorf("read snapshot configuration: the snapshot of index %d: %w", restored, wal.ErrCorrupt)
	}
	if len(snapshots) == 0 || snapshots[0].Index > st.state.appliedIndex.Load() {
		return &members.Configuration{}, nil // no configuration has been applied yet
	}
	newest := snapshots[0]
	configuration := &members.Configuration{Index: newest.ConfigurationIndex, Servers: newest.Configuration.Servers}
	// Cache the result, unless a newer configuration or snapshot has arrived in the meantime.
	st.state.mu.Lock()
	defer st.state.mu.Unlock()
	if st.snapshots.Changes() == changes {
		st.state.configuration.CompareAndSwap(nil, configuration)
	}
	return configuration, nil
}

// verify checks that the cached configuration is not older than the configuration of a snapshot that has been applied.
func (st *stores) verify(snapshot snapshotEnd) error {
	if snapshot.index > st.state.appliedIndex.Load() {
		return nil
	}
	if cached := st.state.configuration.Load(); cached != nil && cached.Index < snapshot.configurationIndex {
		return fmt.Errorf("stores: configuration %d is cached, but the snapshot contains configuration %d",
			cached.Index, snapshot.configurationIndex)
	}
	return nil
}
