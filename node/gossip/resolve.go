package gossip

import (
	"net"
	"sync"
	"time"
)

// nameTTL is how long the result of a lookup is used before it is refreshed.
const nameTTL = 2 * time.Second

// nameCache resolves the host names of nodes without blocking memberlist.
type nameCache struct {
	mu      sync.Mutex
	known   map[string]resolvedName // keyed by host:port
	lookups int                     // number of lookups in progress
}

type resolvedName struct {
	addr string // IP address and port; empty if the name has never resolved
	due  time.Time
}

// resolve calls use with the cached address for name, and refreshes an expired entry in the background. If no address
// is cached, use is called when the lookup succeeds.
func (c *nameCache) resolve(name string, use func(addr string)) {
	c.mu.Lock()
	last := c.known[name]
	if now := time.Now(); now.After(last.due) && c.lookups < maxStreams {
		if c.known == nil || len(c.known) >= maxNodes {
			c.known = map[string]resolvedName{}
		}
		due := now.Add(nameTTL)
		c.known[name] = resolvedName{addr: last.addr, due: due}
		c.lookups++
		go func() {
			addr, ok := c.lookup(name, due)
			if ok && last.addr == "" {
				use(addr)
			}
		}()
	}
	c.mu.Unlock()
	if last.addr != "" {
		use(last.addr)
	}
}

// lookup performs a lookup that resolve has counted, and caches a successful result until due.
func (c *nameCache) lookup(name string, due time.Time) (addr string, ok bool) {
	resolved, err := net.ResolveUDPAddr("udp", name)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lookups--
	if err != nil {
		return "", false
	}
	addr = resolved.String()
	c.known[name] = resolvedName{addr: addr, due: due}
	return addr, true
}
