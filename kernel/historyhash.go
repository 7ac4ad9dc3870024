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
		h.result(uint64(i), &out.Results[i])
	}
	for _, event := range out.Events {
		refresh := uint64(wire.FlagIf(event.Refresh, 1))
		h.numbers(uint64(event.Action), uint64(event.Index), refresh, uint64(event.Clock.WallOffset))
		keptValue := event.Node != nil && event.Prev != nil && event.Node.Value == event.Prev.Value
		h.node(event.Node, keptValue)
		h.node(event.Prev, keptValue)
	}
	for _, change := range out.Changes {
		kv := change.KV
		h.numbers(uint64(kv.Create), uint64(kv.Mod), uint64(kv.Version), uint64(kv.Lease))
		h.string(kv.Key)
		h.value(kv.Value, change.KeptValue())
	}

	// Compactions and leases change the v3 key space without an event.
	compacted := s.v3.Keys.History().Compacted
	if compacted != 0 || s.v3.size() != 0 {
		h.numbers(uint64(compacted), uint64(s.v3.size()))
	}
	return h.digest.Sum64()
}

// result hashes the result of the command at a position in its entry. An empty result adds nothing to the hash. Neither does
// the text of an error, because a later release may reword it.
func (h *historyHasher) result(position uint64, r *Result) {
	switch {
	case r.Err != nil:
		h.numbers(position, uint64(r.Err.Code), uint64(r.Err.Index))
	case r.Event != nil:
		h.numbers(position, uint64(r.Event.Index))
	case r.V3 != nil && r.V3.Err != nil:
		h.numbers(position)
	case r.V3 != nil:
		succeeded := uint64(wire.FlagIf(r.V3.Succeeded, 1))
		h.numbers(position, uint64(r.V3.Revision), succeeded)
	}
}

// node hashes a tag (0 for no node, 1 for a key, 2 for a directory), followed by the fields of the node.
func (h *historyHasher) node(n *tree.Node, keptValue bool) {
	if n == nil {
		h.numbers(0)
		return
	}
	h.numbers(1+uint64(wire.FlagIf(n.Dir, 1)), uint64(n.Created), uint64(n.Modified), uint64(n.Deadline))
	h.string(n.Path)
	h.value(n.Value, keptValue)
}

// value hashes the value of a changed key. If the change kept the value, it hashes only the length. The value was hashed
// when it was written, and a command of a few bytes must not take as long as one of a megabyte.
func (h *historyHasher) value(v string, kept bool) {
	if kept {
		h.numbers(uint64(len(v)))
		return
	}
	h.string(v)
}

// numbers hashes each number as eight big-endian bytes. It collects them in a buffer to make fewer writes to the
// digest.
func (h *historyHasher) numbers(values ...uint64) {
	var buf [64]byte
	used := 0
	for _, value := range values {
		binary.BigEndian.PutUint64(buf[used:], value)
		used += 8
		if used == len(buf) {
			_, _ = h.digest.Write(buf[:]) // never fails
			used = 0
		}
	}
	_, _ = h.digest.Write(buf[:used]) // never fails
}

func (h *historyHasher) bytes(b []byte) {
	h.numbers(uint64(len(b)))
	_, _ = h.digest.Write(b) // never fails
}

func (h *historyHasher) string(v string) {
	h.numbers(uint64(len(v)))
	_, _ = h.digest.WriteString(v) // never fails
}
