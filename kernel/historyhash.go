package kernel

import (
	"encoding/binary"

	"holdfast/kernel/internal/wire"
	"holdfast/kernel/tree"

	"github.com/cespare/xxhash/v2"
)

// historyHasher computes [State.HistoryHash]. The hash covers the whole log, not only the event history: if a member's
// state diverges, even by one byte of a value, its hash differs from that entry on.
type historyHasher struct{ digest xxhash.Digest }

// next returns the history hash after entry. s must have applied entry, and must still hold the previous hash.
func (h *historyHasher) next(s *State, entry []byte, out *EntryResult) uint64 {
	h.digest.Reset()
	h.numbers(s.historyHash, uint64(s.appliedIndex), uint64(s.index), uint64(s.clock.now))
	h.bytes(entry)
	for i := range out.Results {
		switch r := &out.Results[i]; {
		case r.Err != nil:
			h.numbers(uint64(i), uint64(r.Err.Code), uint64(r.Err.Index))
			h.string(r.Err.Cause)
		case r.Event != nil:
			h.numbers(uint64(i), uint64(r.Event.Index))
		case r.V3 != nil && r.V3.Err != nil:
			h.numbers(uint64(i)) // the text of the error may differ between builds
		case r.V3 != nil:
			h.numbers(uint64(i), uint64(r.V3.Revision), uint64(wire.FlagIf(r.V3.Succeeded, 1)))
		}
	}
	for _, e := range out.Events {
		h.numbers(uint64(e.Action), uint64(e.Index), uint64(wire.FlagIf(e.Refresh, 1)), uint64(e.Clock.WallOffset))
		h.node(e.Node)
		h.node(e.Prev)
	}
	for _, e := range out.Changes {
		h.numbers(uint64(e.KV.Create), uint64(e.KV.Mod), uint64(e.KV.Version), uint64(e.KV.Lease))
		h.string(e.KV.Key)
		h.string(e.KV.Value)
	}
	if history := s.v3.Keys.History(); history.Compacted != 0 || s.v3.size() != 0 {
		h.numbers(uint64(history.Compacted), uint64(s.v3.size()))
	}
	return h.digest.Sum64()
}

// node hashes a tag (0 for no node, 1 for a key, 2 for a directory), followed by the fields of the node.
func (h *historyHasher) node(n *tree.Node) {
	if n == nil {
		h.numbers(0)
		return
	}
	h.numbers(1+uint64(wire.FlagIf(n.Dir, 1)), uint64(n.Created), uint64(n.Modified), uint64(n.Deadline))
	h.string(n.Path)
	h.string(n.Value)
}

func (h *historyHasher) numbers(list ...uint64) {
	var b [64]byte
	n := 0
	for _, v := range list {
		binary.BigEndian.PutUint64(b[n:], v)
		n += 8
		if n == len(b) {
			_, _ = h.digest.Write(b[:]) // never fails
			n = 0
		}
	}
	_, _ = h.digest.Write(b[:n]) // never fails
}

func (h *historyHasher) bytes(b []byte) {
	h.numbers(uint64(len(b)))
	_, _ = h.digest.Write(b) // never fails
}

func (h *historyHasher) string(v string) {
	h.numbers(uint64(len(v)))
	_, _ = h.digest.WriteString(v) // never fails
}
