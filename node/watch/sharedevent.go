package watch

import (
	"sync"
	"sync/atomic"

	"holdfast/kernel"
)

// SharedEvent is an event that many watchers share, with its encoding.
type SharedEvent struct {
	*kernel.Event
	once    sync.Once
	encoded []byte

	producedBytes    *atomic.Int64 // the hub's producedBytes; nil without a hub
	queuedAfterBytes int64         // value of producedBytes when the event was first queued; 0: not queued yet
}

// Encoded returns the event as encoded by encode. It calls encode only the first time. The result is shared
// and must not be changed.
func (shared *SharedEvent) Encoded(encode func(*kernel.Event) []byte) []byte {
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

// size estimates the memory of the event.
func (shared *SharedEvent) size() int {
	size := eventBytes
	for _, node := range []*kernel.Node{shared.Node, shared.Prev} {
		if node != nil {
			size += len(node.Path) + len(node.Value)
		}
	}
	return size
}

// countQueued counts the size of an event when it is queued for its first watcher.
func (h *Hub) countQueued(shared *SharedEvent) {
	if shared.queuedAfterBytes == 0 {
		shared.queuedAfterBytes = h.producedBytes.Add(int64(shared.size()))
	}
}
