package watch

import (
	"sync"
	"sync/atomic"

	"holdfast/kernel/tree"
)

// SharedEvent is an event shared between watchers. It caches its encoded form.
type SharedEvent struct {
	*tree.Event
	once    sync.Once
	encoded []byte

	producedBytes    *atomic.Int64 // points to Hub.producedBytes; nil if there is no hub
	queuedAfterBytes int64         // value of producedBytes when the event was first queued, or 0
}

// Encoded returns the result of encode, which is called at most once per event. The result must not be modified.
func (shared *SharedEvent) Encoded(encode func(*tree.Event) []byte) []byte {
	shared.once.Do(func() {
		shared.encoded = encode(shared.Event)
		if shared.producedBytes != nil {
			shared.producedBytes.Add(int64(len(shared.encoded)))
		}
	})
	return shared.encoded
}

// eventBytes is the size of a queued event without its paths and values.
const eventBytes = 128

// size estimates the memory used by the event.
func (shared *SharedEvent) size() int {
	size := eventBytes
	for _, node := range []*tree.Node{shared.Node, shared.Prev} {
		if node != nil {
			size += len(node.Path) + len(node.Value)
		}
	}
	return size
}

// countQueued adds an event's size to producedBytes the first time it is queued.
func (h *Hub) countQueued(shared *SharedEvent) {
	if shared.queuedAfterBytes == 0 {
		shared.queuedAfterBytes = h.producedBytes.Add(int64(shared.size()))
	}
}
