package wal

import (
	"fmt"
	"sync"
	"time"

	"holdfast/internal/invariant"

	"github.com/hashicorp/raft"
)

// cache holds decoded entries, bounded by their size on disk. Eviction is FIFO, which suits the readers: up-to-date
// followers read the end of the log, and a lagging follower reads each entry once.
type cache struct {
	mu      sync.Mutex
	max     int
	bytes   int
	entries map[uint64]raft.Log
	order   []uint64 // indices in insertion order; order[:head] has been evicted
	head    int
}

func newCache(maxBytes int) *cache {
	return &cache{max: maxBytes, entries: make(map[uint64]raft.Log)}
}

func entryBytes(e *raft.Log) int { return frameHeaderBytes + len(e.Data) + len(e.Extensions) }

func (c *cache) get(index uint64) (raft.Log, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[index]
	return e, ok
}

// add caches an entry, and evicts the oldest entries until the cache is within its limit. It ignores an entry that is
// already cached or that is larger than the whole cache.
func (c *cache) add(e raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, cached := c.entries[e.Index]
	if cached || entryBytes(&e) > c.max {
		return
	}

	c.entries[e.Index] = e
	c.order = append(c.order, e.Index)
	c.bytes += entryBytes(&e)

	for c.bytes > c.max {
		oldest := c.entries[c.order[c.head]]
		c.bytes -= entryBytes(&oldest)
		delete(c.entries, oldest.Index)
		c.head++
	}
	c.compactOrder()
}

// compactOrder drops the evicted indices from c.order once they make up most of it. The caller holds c.mu.
func (c *cache) compactOrder() {
	const minEvicted = 1024 // fewer are not worth the copying
	if c.head > minEvicted && c.head > len(c.order)/2 {
		c.order = append(c.order[:0], c.order[c.head:]...)
		c.head = 0
	}
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
	c.order = nil
	c.head = 0
	c.bytes = 0
}

// verify recomputes the size of the cache, and checks that it has no entry at next, the index after the end of the log.
func (c *cache) verify(next uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, cached := c.entries[next]; cached {
		return fmt.Errorf("log cache: entry %d is not in the log", next)
	}
	if queued := len(c.order) - c.head; queued != len(c.entries) {
		return fmt.Errorf("log cache: the eviction queue has %d entries, want %d", queued, len(c.entries))
	}
	if len(c.entries) > invariant.MaxItems {
		return nil
	}
	bytes := 0
	for _, e := range c.entries {
		bytes += entryBytes(&e)
	}
	if bytes != c.bytes {
		return fmt.Errorf("log cache: counted %d bytes, want %d", c.bytes, bytes)
	}
	return nil
}

// normalized returns an entry exactly as it would be read from disk, so that the cache is transparent: a UTC time
// without a monotonic reading, and nil instead of empty slices.
func normalized(e *raft.Log) raft.Log {
	n := *e
	n.AppendedAt = time.Unix(e.AppendedAt.Unix(), int64(e.AppendedAt.Nanosecond())).UTC()
	if len(n.Data) == 0 {
		n.Data = nil
	}
	if len(n.Extensions) == 0 {
		n.Extensions = nil
	}
	return n
}
