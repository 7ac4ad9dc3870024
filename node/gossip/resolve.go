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
		c.known[name] = resolvedName{addr: last.addr, due: now.Add(nameTTL)}
		c.lookups++
		go func() {
			to, err := net.ResolveUDPAddr("udp", name)
			c.mu.Lock()
			c.lookups--
			if err == nil {
				c.known[name] = resolvedName{addr: to.String(), due: now.Add(nameTTL)}
			}
			c.mu.Unlock()
			if err == nil && last.addr == "" {
				use(to.String())
			}
		}()
	}
	c.mu.Unlock()
	if last.addr != "" {
		use(last.addr)
	}
}
