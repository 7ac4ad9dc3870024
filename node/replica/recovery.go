package replica

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/logs"
	"holdfast/node/members"
	"holdfast/wal"
)

// StoppedMember is the log, the snapshots and the vote of a member that does not run. It is used when the
// majority of a cluster is lost, to continue with what this member has.
//
// raft.RecoverCluster is not used: it saves the state as the log leaves it. The state of the new cluster needs
// another lineage and no other members.
type StoppedMember struct {
	// State has all entries of the log, whether or not they were committed.
	State *kernel.State
	// Committed is the last log index that this member knew to be committed, and LastTerm the term of its
	// last entry.
	Committed kernel.LogIndex
	LastTerm  uint64
	// Servers is the latest configuration in the log, and Voters are those of them that vote. Former are the servers of
	// earlier configurations.
	Servers, Voters, Former []Server

	stores *stores
	term   uint64 // the member's current term
}

// OpenStopped opens the files in dir with the same checks and repairs as [Open], and reads all of them.
// Lines about repairs go to log.
func OpenStopped(dir string, log io.Writer) (*StoppedMember, error) {
	return openStopped(dir, log, (*StoppedMember).read)
}

// CreateStopped creates the files of a member in the empty directory dir, and gives it the state of another cluster.
// KeepOnly must follow, which saves that state.
func CreateStopped(dir string, state *kernel.State) (*StoppedMember, error) {
	return openStopped(dir, io.Discard, func(m *StoppedMember) error {
		// A leader in the term of the state's clock session would continue that session instead of opening its own.
		m.State, m.term = state, state.ClockSession().Term+1
		return m.stores.stable.SetUint64(keyTerm, m.term)
	})
}

func openStopped(dir string, log io.Writer, load func(*StoppedMember) error) (*StoppedMember, error) {
	cfg := &Config{Dir: dir, Log: logs.New(logs.Options{Output: log, NoTime: true})}
	stores, err := openStores(cfg, newState(nil), wal.Options{Fatal: func(err error) { cfg.Log.Errorf("fatal: %v", err) }})
	if err != nil {
		return nil, err
	}
	m := &StoppedMember{stores: stores}
	if err := load(m); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

func (m *StoppedMember) read() error {
	known, err := m.stores.log.GetCommitIndex()
	if err != nil {
		return fmt.Errorf("read the commit index: %w", err)
	}
	if m.term, err = m.stores.stable.GetUint64(keyTerm); err != nil {
		return fmt.Errorf("read the term: %w", err)
	}
	latest, err := m.restoreSnapshot()
	if err != nil {
		return err
	}
	m.Committed = max(m.State.AppliedIndex(), kernel.LogIndex(known))
	_, err = applyLog(m.State, m.stores.log, func(l *raft.Log) error {
		m.LastTerm = l.Term
		if l.Type == raft.LogConfiguration {
			m.Former = append(m.Former, members.ServersOf(latest.Servers)...)
			latest = raft.DecodeConfiguration(l.Data)
		}
		return nil
	})
	m.Servers, m.Voters = members.ServersOf(latest.Servers), members.ServersOf(members.Voters(latest.Servers))
	return err
}

// restoreSnapshot sets State to that of the newest snapshot, and returns the configuration there.
func (m *StoppedMember) restoreSnapshot() (c raft.Configuration, err error) {
	m.State = kernel.New()
	list, err := m.stores.snapshots.List()
	if err != nil || len(list) == 0 {
		return c, err
	}
	meta, state, err := m.stores.snapshots.Open(list[0].ID)
	if err != nil {
		return c, err
	}
	defer state.Close()
	if m.State, err = kernel.Restore(state); err != nil {
		return c, fmt.Errorf("snapshot %s: %w", meta.ID, err)
	}
	m.LastTerm = meta.Term
	return meta.Configuration, nil
}

// KeepOnly makes this member the only one of a cluster with another lineage. described is used if it is not in the table
// of members.
//
// It writes one snapshot, which contains everything and ends one entry after the log. Until the snapshot is
// complete, nothing has changed. After that the old log is obsolete, and the next start removes it, as it
// does when a leader has sent a snapshot. So there is no moment at which a crash does harm, and KeepOnly may
// be called again.
func (m *StoppedMember) KeepOnly(self Server, described kernel.Member, lineage kernel.Lineage) error {
	m.State.KeepOnlyMember(described, lineage, m.State.AppliedIndex()+1, time.Now().UnixMicro())
	end := uint64(m.State.AppliedIndex())
	sole := raft.Configuration{Servers: []raft.Server{{ID: members.ServerID(self.ID), Address: raft.ServerAddress(self.Addr)}}}
	sink, err := m.stores.snapshots.Create(raft.SnapshotVersionMax, end, m.term, sole, end, nil)
	if err != nil {
		return err
	}
	if _, err := m.State.Snapshot().WriteTo(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Close closes the files.
func (m *StoppedMember) Close() error { return m.stores.log.Close() }
