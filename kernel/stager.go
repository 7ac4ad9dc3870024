package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"

	"holdfast/kernel/tree"
)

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
