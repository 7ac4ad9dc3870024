package watch

import (
	"sync"
	"sync/atomic"

	"holdfast/kernel/tree"
)

const (
	// eventBytes is the size of an event without its paths and values.
	eventBytes = 128
	// maxCachedEvents and maxCachedBytes limit each of the two generations of an eventCache.
	maxCachedEvents = 1024
	maxCachedBytes  = 4 << 20
)

// eventSize estimates the memory used by an event.
func eventSize(e *tree.Event) int {
	size := eventBytes
	for _, node := range []*tree.Node{e.Node, e.Prev} {
		if node != nil {
			size += len(node.Path) + len(node.Value)
		}
	}
	return size
}

// SharedEvent is a v2 event with an encoding that its watchers share.
type SharedEvent struct {
	*tree.Event
	once        sync.Once
	encoded     []byte
	cachedBytes *atomic.Int64 // points to eventCache.bytes
}

// Encoded returns the result of encode, which is called at most once. All callers must therefore use the same encoding.
// The result must not be modified.
func (e *SharedEvent) Encoded(encode func(*tree.Event) []byte) []byte {
	e.once.Do(func() {
		e.encoded = encode(e.Event)
		e.cachedBytes.Add(int64(len(e.encoded)))
	})
	return e.encoded
}

// eventCache holds the events that were read recently, so that their watchers get the same SharedEvent. When the
// current generation is full, it replaces the previous one.
type eventCache struct {
	bufferShift       uint // see Limits
	current, previous map[*tree.Event]*SharedEvent
	bytes             atomic.Int64 // size of the events and encodings that were added during the current generation
}

// share returns the cached SharedEvent for e, and creates it if there is none. The caller must hold the hub's lock.
func (c *eventCache) share(e *tree.Event) *SharedEvent {
	if shared := c.current[e]; shared != nil {
		return shared
	}
	if shared := c.previous[e]; shared != nil {
		return shared
	}

	c.rotateIfFull()
	if c.current == nil {
		c.current = map[*tree.Event]*SharedEvent{}
	}
	shared := &SharedEvent{Event: e, cachedBytes: &c.bytes}
	c.current[e] = shared
	c.bytes.Add(int64(eventSize(e)))
	return shared
}

// rotateIfFull starts a new generation if the current one is full. It forgets the previous generation, which bounds the
// memory of the cache, and reuses its map.
func (c *eventCache) rotateIfFull() {
	if len(c.current) >= maxCachedEvents || c.bytes.Load() >= maxCachedBytes>>c.bufferShift {
		c.current, c.previous = c.previous, c.current
		clear(c.current)
		c.bytes.Store(0)
	}
}
