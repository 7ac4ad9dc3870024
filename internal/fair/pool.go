package fair

const (
	// poolReserve is the inverse of the part of a Pool that one client must leave to the others.
	poolReserve = 8
	// ownerFactor is how much smaller the reserve of a whole user or host is than the reserve of one of its addresses.
	ownerFactor = 4
)

// Pool divides a resource that clients hold for as long as they like, so that waiting for it is pointless.
//
// Each client must leave as much free as it holds, up to an eighth of the capacity. The first one can thus take seven
// eighths, and each further one half of the rest.
//
// A client is an address of a user, including the origin behind a proxy. Origins can be forged, so the same rule applies
// to each user or, without one, each host as a whole, with a quarter of the reserve. One client of a proxy thus cannot
// starve the proxy's other clients, and a proxy cannot starve other hosts.
//
// A Pool is not safe for concurrent use.
type Pool struct {
	capacity, free    int
	byClient, byOwner holdings
}

// holdings records how much each client holds. It has no zero values.
type holdings map[Client]int

func (h holdings) add(c Client, amount int) {
	h[c] += amount
	if h[c] == 0 {
		delete(h, c)
	}
}

// NewPool returns a pool with the given capacity.
func NewPool(capacity int) *Pool {
	return &Pool{capacity: capacity, free: capacity, byClient: holdings{}, byOwner: holdings{}}
}

// ownerOf is like [Client.Owner], but keeps a user apart from a host of the same name.
func ownerOf(c Client) Client {
	if c.User != "" {
		return Client{User: c.User}
	}
	return Client{Host: c.Host}
}

// TryAcquire reports whether the client may hold an additional amount, which it must then release.
func (p *Pool) TryAcquire(c Client, amount int) bool {
	maxReserve := p.capacity / poolReserve
	clientReserve := min(p.byClient[c]+amount, maxReserve)
	ownerReserve := min(p.byOwner[ownerOf(c)]+amount, maxReserve) / ownerFactor
	if p.free-amount < max(clientReserve, ownerReserve) {
		return false
	}
	p.add(c, amount)
	return true
}

// Release returns an amount that the client has acquired.
func (p *Pool) Release(c Client, amount int) { p.add(c, -amount) }

func (p *Pool) add(c Client, amount int) {
	p.free -= amount
	p.byClient.add(c, amount)
	p.byOwner.add(ownerOf(c), amount)
}

// Resize changes the capacity. Clients keep what they hold, even if that exceeds it.
func (p *Pool) Resize(capacity int) {
	p.free += capacity - p.capacity
	p.capacity = capacity
}

// Load returns the amount that all clients hold, and the amount that is free.
func (p *Pool) Load() (held, free int) { return p.capacity - p.free, p.free }
