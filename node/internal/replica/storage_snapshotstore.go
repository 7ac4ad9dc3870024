package replica

import (
	"errors"
	"fmt"
	"io"
	"math"

	"holdfast/kernel"

	"github.com/hashicorp/raft"
)

// appliedSnapshotID identifies the applied state among the snapshots.
const appliedSnapshotID = "applied"

// snapshotStore is the raft.SnapshotStore of a member. In place of the snapshots on disk, it can offer the applied state,
// which it encodes as it is read. raft lists the snapshots in two cases:
//
//   - At its start, to find the last applied entry. The member has already replayed its log; see fsm.replayCommitted.
//   - To send a snapshot. A new member then neither replays a long log nor waits until the leader has written a file.
//
// raft compacts the log only after it has written or received a snapshot, so the files always cover the compacted entries.
type snapshotStore struct {
	raft.SnapshotStore
	cfg         *Config
	stores      *stores
	offersState func() bool
}

// List implements raft.SnapshotStore.
func (s snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	newest, err := s.stores.snapshotEndUpTo(math.MaxUint64)
	if err != nil {
		return nil, err
	}
	if !s.offersState() || s.stores.state.appliedIndex.Load() <= newest.index {
		return s.SnapshotStore.List()
	}
	meta, _, err := s.copyState()
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, nil
}

// Open implements raft.SnapshotStore. The applied state may have advanced since List, but raft sends the metadata from Open.
func (s snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if id != appliedSnapshotID {
		return s.SnapshotStore.Open(id)
	}
	meta, snapshot, err := s.copyState()
	if err != nil {
		return nil, nil, err
	}
	s.cfg.notifyReached(ProbeSnapshotFromMemory)
	meta.Size = snapshot.EncodedSize(func([]byte) {})
	reader, writer := io.Pipe()
	s.stores.stateReaders.Add(1)
	go func() { // also ends if the reader is closed
		defer s.stores.stateReaders.Add(-1)
		_, err := snapshot.WriteTo(writer)
		writer.CloseWithError(err)
	}()
	return meta, reader, nil
}

// copyState returns a copy of the applied state in O(1), and its metadata without the size. It can fail during a
// concurrent snapshot, in which case raft tries again.
func (s snapshotStore) copyState() (*raft.SnapshotMeta, *kernel.Snapshot, error) {
	if _, err := s.stores.committedConfiguration(); err != nil { // also caches the configuration in the state
		return nil, nil, err
	}
	state := s.stores.state
	state.mu.Lock()
	snapshot := state.kernel.Snapshot()
	configuration := state.configuration.Load()
	err := state.broken
	state.mu.Unlock()
	if err != nil {
		return nil, nil, err
	}
	if configuration == nil {
		return nil, nil, errors.New("the applied configuration is not known")
	}

	var last raft.Log
	if err := s.stores.log.GetLog(uint64(snapshot.AppliedIndex()), &last); err != nil {
		return nil, nil, fmt.Errorf("read the last applied entry: %w", err)
	}
	return &raft.SnapshotMeta{
		Version:            raft.SnapshotVersionMax,
		ID:                 appliedSnapshotID,
		Index:              last.Index,
		Term:               last.Term,
		Configuration:      raft.Configuration{Servers: configuration.Servers},
		ConfigurationIndex: configuration.Index,
	}, snapshot, nil
}
