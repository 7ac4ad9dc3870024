package gossip

import (
	"net"
	"sync"
	"time"
)

// nameTTL is how long the result of a lookup is used before it is refreshed.
const nameTTL = 2 * time.Second

// maxLookups limits the number of concurrent lookups.
const maxLookups = 64

// nameCache resolves the host names of nodes without blocking memberlist.
type nameCache struct {
	mu      sync.Mutex
	entries map[string]resolvedName // keyed by host:port
	lookups int                     // number of lookups in progress
}

type resolvedName struct {
	addr    string // IP address and port; empty if the name has never resolved
	expires time.Time
}

// resolve calls use with the cached address for name, and refreshes an expired entry in the background. If no address
// is cached, use is called when the lookup succeeds.
func (c *nameCache) resolve(name string, use func(addr string)) {
	c.mu.Lock()
	cached := c.entries[name]
	now := time.Now()
	if now.After(cached.expires) && c.lookups < maxLookups {
		c.startLookupLocked(name, cached.addr, now.Add(nameTTL), use)
	}
	c.mu.Unlock()
	if cached.addr != "" {
		use(cached.addr)
	}
}

// startLookupLocked looks up name in the background, and calls use with the result if cachedAddr is empty. It extends
// the entry until expires, so that other callers do not start the same lookup. The caller must hold c.mu.
func (c *nameCache) startLookupLocked(name, cachedAddr string, expires time.Time, use func(addr string)) {
	c.makeRoomLocked()
	c.entries[name] = resolvedName{addr: cachedAddr, expires: expires}
	c.lookups++
	go func() {
		addr, ok := c.lookup(name, expires)
		if ok && cachedAddr == "" {
			use(addr)
		}
	}()
}

// makeRoomLocked ensures that an entry can be added. A full cache is emptied, which bounds its size and only costs new
// lookups. The caller must hold c.mu.
func (c *nameCache) makeRoomLocked() {
	if c.entries == nil || len(c.entries) >= maxNodes {
		c.entries = map[string]resolvedName{}
	}
}

// lookup performs a lookup that startLookupLocked has counted, and caches a successful result.
func (c *nameCache) lookup(name string, expires time.Time) (addr string, ok bool) {
	resolved, err := net.ResolveUDPAddr("udp", name)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lookups--
	if err != nil {
		return "", false
	}
	addr = resolved.String()
	c.entries[name] = resolvedName{addr: addr, expires: expires}
	return addr, true
}
