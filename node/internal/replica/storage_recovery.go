package replica

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// StoppedMember provides offline access to a member's log, snapshots and vote. It is used to recover from
// that member's data after the cluster has permanently lost its quorum.
//
// raft.RecoverCluster is not used because it saves the state unchanged, whereas the recovered cluster needs
// a new lineage and a member table without the other members.
type StoppedMember struct {
	// State is the result of applying every log entry, committed or not.
	State *kernel.State
	// Committed is the last index known to be committed. LastTerm is the term of the last log entry.
	Committed kernel.LogIndex
	LastTerm  uint64
	// Servers is the latest configuration in the log, and Voters is its voting subset. Former lists the servers of
	// earlier configurations.
	Servers, Voters, Former []members.Peer
	// FormerID is set by a caller that recovers this member under a new ID; see [kernel.State.KeepOnlyMember].
	FormerID uint64

	stores *stores
	term   uint64  // the member's current term
	traces []Trace // of the last entries; see TraceAt
}

// OpenStopped loads the files in dir, with the same checks and repairs as [Open]. Repairs are reported to log.
func OpenStopped(dir string, log io.Writer) (*StoppedMember, error) {
	return openStopped(dir, log, (*StoppedMember).read)
}

// Create creates the files of a restored member in the empty directory dir. initial is the result of
// [kernel.State.Restored], and takes the place of the first entries of the log.
func Create(dir string, initial *kernel.State, voters []members.Peer) error {
	m, err := openStopped(dir, io.Discard, func(m *StoppedMember) error {
		m.State = initial
		m.term = 1
		return m.stores.stable.SetUint64(keyTerm, m.term)
	})
	if err != nil {
		return err
	}
	return errors.Join(m.saveSnapshot(voters), m.Close())
}

// openStopped opens the stores in dir without starting raft, and calls load to fill in the member. It closes the
// stores again if load fails.
func openStopped(dir string, log io.Writer, load func(*StoppedMember) error) (*StoppedMember, error) {
	cfg := &Config{Dir: dir, Log: logs.New(logs.Options{Output: log, NoTime: true})}
	logFatal := func(err error) { cfg.Log.Errorf("fatal: %v", err) }
	stores, err := openStores(cfg, newState(nil, cfg.watchLimits()), wal.Options{Fatal: logFatal})
	if err != nil {
		return nil, err
	}
	m := &StoppedMember{stores: stores}
	if err := load(m); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

// read fills in m from its stores: it loads the newest snapshot, and applies every later log entry, committed or not.
func (m *StoppedMember) read() error {
	commitIndex, err := m.stores.log.GetCommitIndex()
	if err != nil {
		return fmt.Errorf("read the commit index: %w", err)
	}
	m.term, err = m.stores.stable.GetUint64(keyTerm)
	neverStarted := errors.Is(err, wal.ErrNotFound) && m.stores.endAtOpen.Index == 0
	if err != nil && !neverStarted {
		return fmt.Errorf("read the term: %w", err)
	}

	configuration, err := m.restoreSnapshot()
	if err != nil {
		return err
	}

	m.Committed = max(m.State.AppliedIndex(), kernel.LogIndex(commitIndex))
	_, err = applyLog(m.State, m.stores.log, func(entry *raft.Log) error {
		m.LastTerm = entry.Term
		if m.State.AppliedIndex() > m.Committed {
			m.recordTrace()
		}
		if entry.Type == raft.LogConfiguration {
			m.Former = append(m.Former, members.PeersOf(configuration.Servers)...)
			configuration = raft.DecodeConfiguration(entry.Data)
		}
		return nil
	})
	m.Servers = members.PeersOf(configuration.Servers)
	m.Voters = members.PeersOf(members.Voters(configuration.Servers))
	return err
}

// restoreSnapshot sets State to the newest snapshot and returns its configuration.
func (m *StoppedMember) restoreSnapshot() (c raft.Configuration, err error) {
	m.State = cmp.Or(m.stores.takeLoaded(), kernel.New())
	list, err := m.stores.snapshots.List()
	if err != nil || len(list) == 0 {
		return c, err
	}
	m.LastTerm = list[0].Term
	return list[0].Configuration, nil
}

// KeepOnly makes this member the sole member of a cluster with a new lineage. described is this member's entry, and is
// added to the member table if missing.
//
// KeepOnly writes a single snapshot whose index is one past the end of the log. Nothing changes until the snapshot is
// complete. The old log is then obsolete and is removed at the next start, as after a snapshot install. KeepOnly is
// therefore crash-safe and can be retried.
func (m *StoppedMember) KeepOnly(self members.Peer, described kernel.Member, lineage kernel.Lineage) error {
	m.State.KeepOnlyMember(described, m.FormerID, lineage, m.State.AppliedIndex()+1, time.Now().UnixMicro())
	return m.saveSnapshot([]members.Peer{self})
}

// saveSnapshot saves State with a configuration that consists of voters.
func (m *StoppedMember) saveSnapshot(voters []members.Peer) error {
	index := uint64(m.State.AppliedIndex())
	configuration := configurationOf(voters)
	// The snapshot's index is also that of its configuration.
	sink, err := m.stores.snapshots.Create(raft.SnapshotVersionMax, index, m.term, configuration, index, nil)
	if err != nil {
		return err
	}
	if _, err := m.State.Snapshot().WriteTo(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Close closes the member's log.
func (m *StoppedMember) Close() error { return m.stores.log.Close() }
