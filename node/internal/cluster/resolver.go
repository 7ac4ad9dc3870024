package cluster

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"holdfast/transport"
)

const (
	// lookupHeadStart is how long a dial waits for a lookup if it could use a known address instead. It is enough for a
	// nearby name server, and well below the time in which the exit of a leader is detected.
	lookupHeadStart = 25 * time.Millisecond
	// lookupTimeout bounds a lookup. It lets the system's resolver try every name server.
	lookupTimeout = 30 * time.Second
	// attemptDelay is how long a dial waits for one address of a host before it also tries the next (RFC 8305).
	attemptDelay = 250 * time.Millisecond
	// maxAttempts limits the addresses that one dial tries.
	maxAttempts = 8
	// maxNames limits the host names that are remembered, and with them the concurrent lookups.
	maxNames = 1024
)

var errTooManyLookups = errors.New("too many lookups are in progress")

// resolver is the peer network of a node. It resolves host names itself, so that peers stay reachable at their last
// known addresses while lookups are failing or slow.
type resolver struct {
	transport.Network
	ctx        context.Context // bounds the lookups, which outlive the dials that start them
	lookupHost func(ctx context.Context, host string) ([]string, error)

	mu      sync.Mutex
	names   map[string]*hostName
	aliases map[string]alias // keyed by IP address and port
}

// hostName holds what is known about a name. It is guarded by resolver.mu.
type hostName struct {
	ips    []string // from the last successful lookup
	worked string   // the address of the last successful dial
	err    error    // from the last completed lookup
	slow   bool     // the last completed lookup exceeded slowLookup
	latest *lookup  // nil before the first lookup
	// isMember is set if the name is in a member's peer address. Such a name is never evicted.
	isMember bool
}

// lookup is one call of resolver.lookupHost.
type lookup struct {
	began time.Time
	done  context.Context // canceled once the result is in the hostName
}

func (h *hostName) isPending() bool { return h.latest != nil && h.latest.done.Err() == nil }

// lastLookup returns when the latest lookup began, or the zero time.
func (h *hostName) lastLookup() time.Time {
	if h.latest == nil {
		return time.Time{}
	}
	return h.latest.began
}

// candidates returns the addresses to dial, in order. An address that the name no longer resolves to may belong to
// another node, so it is used only while lookups fail.
func (h *hostName) candidates() []string {
	ips := slices.Clone(h.ips)
	if i := slices.Index(ips, h.worked); i >= 0 {
		ips = slices.Insert(slices.Delete(ips, i, i+1), 0, h.worked)
	} else if h.worked != "" && h.err != nil {
		ips = slices.Insert(ips, min(len(ips), 1), h.worked)
	}
	return ips[:min(len(ips), maxAttempts)]
}

// newResolver wraps cfg.Network. If cfg.LookupHost is nil, it leaves names to that network.
func newResolver(ctx context.Context, cfg *Config) *resolver {
	return &resolver{
		Network:    cfg.Network,
		ctx:        ctx,
		lookupHost: cfg.LookupHost,
		names:      map[string]*hostName{},
		aliases:    map[string]alias{},
	}
}

// splitName splits addr. ok is false if its host is not a name that r resolves.
func (r *resolver) splitName(addr string) (name, port string, ok bool) {
	name, port, err := net.SplitHostPort(addr)
	_, notIP := netip.ParseAddr(name)
	return name, port, r.lookupHost != nil && err == nil && name != "" && notIP != nil
}

// entry returns the entry of name, and adds one if necessary. It returns nil if there is no room. The caller holds mu.
func (r *resolver) entry(name string) *hostName {
	if r.names[name] == nil && (len(r.names) < maxNames || r.evict()) {
		r.names[name] = &hostName{}
	}
	return r.names[name]
}

// evict removes the least recently used name that is not needed, and reports whether there was one. The caller holds
// mu.
func (r *resolver) evict() bool {
	unneeded := slices.DeleteFunc(slices.Collect(maps.Keys(r.names)), func(name string) bool {
		return r.names[name].isMember || r.names[name].isPending()
	})
	if len(unneeded) == 0 {
		return false
	}
	delete(r.names, slices.MinFunc(unneeded, func(a, b string) int {
		return cmp.Or(r.names[a].lastLookup().Compare(r.names[b].lastLookup()), cmp.Compare(a, b))
	}))
	return true
}

// startLookup starts a lookup of name, whose entry is h, unless one is in progress. The caller holds mu.
func (r *resolver) startLookup(name string, h *hostName) {
	if h.isPending() {
		return
	}
	done, finish := context.WithCancel(context.Background())
	h.latest = &lookup{began: time.Now(), done: done}
	go func() {
		ctx, cancel := context.WithTimeout(r.ctx, lookupTimeout)
		defer cancel()
		ips, err := r.lookupHost(ctx, name)
		if err == nil && len(ips) == 0 {
			err = &net.DNSError{Err: "no addresses", Name: name, IsNotFound: true}
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		h.err = err
		h.slow = time.Since(h.latest.began) > slowLookup
		if err == nil {
			h.ips = ips
		}
		finish()
	}()
}

// refresh ensures that a lookup of name is in progress. It returns the name's entry, and a copy that needs no lock.
func (r *resolver) refresh(name string) (*hostName, hostName, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.entry(name)
	if h == nil {
		return nil, hostName{}, fmt.Errorf("lookup %s: %w", name, errTooManyLookups)
	}
	r.startLookup(name, h)
	return h, *h, nil
}

// read returns a copy of h that needs no lock.
func (r *resolver) read(h *hostName) *hostName {
	r.mu.Lock()
	defer r.mu.Unlock()
	return new(*h)
}

// wait waits until the lookup of name is complete or ctx is done.
func (l *lookup) wait(ctx context.Context, name string) error {
	select {
	case <-l.done.Done():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("lookup %s: %w", name, ctx.Err())
	}
}

// resolve returns all current addresses of a host:port entry in a join list. Unlike Dial, it never falls back to
// earlier results, because an incomplete list could hide an existing cluster.
func (r *resolver) resolve(ctx context.Context, entry string) (addrs []string, err error) {
	name, port, ok := r.splitName(entry)
	if !ok {
		return []string{entry}, nil
	}
	h, known, err := r.refresh(name)
	if err != nil {
		return nil, err
	}
	if err := known.latest.wait(ctx, name); err != nil {
		return nil, err
	}
	result := r.read(h)
	if result.err != nil {
		return nil, result.err
	}
	for _, ip := range result.ips {
		addr := net.JoinHostPort(ip, port)
		r.recordAlias(addr, name)
		addrs = append(addrs, addr)
	}
	return addrs, nil
}

// Dial implements transport.Network.
func (r *resolver) Dial(ctx context.Context, addr string) (net.Conn, error) {
	name, port, ok := r.splitName(addr)
	if !ok {
		return r.dialIP(ctx, addr)
	}
	conn, err := r.dialName(transport.WithServerName(ctx, name), name, port)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return conn, nil
}

// dialName looks up name and connects to it. If an address is already known, it does not depend on the lookup.
func (r *resolver) dialName(ctx context.Context, name, port string) (net.Conn, error) {
	h, known, err := r.refresh(name)
	if err != nil {
		return nil, err
	}
	pending := known.latest
	if len(known.ips) == 0 {
		if err := pending.wait(ctx, name); err != nil {
			return nil, err
		}
	} else if known.err == nil && !known.slow {
		headStart, cancel := context.WithDeadline(ctx, pending.began.Add(lookupHeadStart))
		_ = pending.wait(headStart, name) // the known addresses remain
		cancel()
	}
	current := r.read(h)
	ips := current.candidates()
	if len(ips) == 0 {
		return nil, current.err
	}

	// Start over if the lookup returns a new address while the dial is in progress.
	hasMoved := func() bool {
		return slices.ContainsFunc(r.read(h).candidates(), func(ip string) bool { return !slices.Contains(ips, ip) })
	}
	untilMoved, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(pending.done, func() {
		if hasMoved() {
			cancel()
		}
	})
	defer stop()
	conn, err := r.dialAny(untilMoved, h, ips, port)
	if err != nil && ctx.Err() == nil && hasMoved() {
		return r.dialAny(ctx, h, r.read(h).candidates(), port)
	}
	return conn, err
}

// attempt is the result of dialing one address.
type attempt struct {
	ip   string
	conn net.Conn
	err  error
}

// dialAny returns the first connection to one of ips, and records its address in h. Each attempt starts when an earlier
// one fails, or after attemptDelay.
func (r *resolver) dialAny(ctx context.Context, h *hostName, ips []string, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan attempt)
	returned := make(chan struct{})
	defer close(returned)
	dial := func(ip string) {
		conn, err := r.Network.Dial(ctx, net.JoinHostPort(ip, port))
		select {
		case results <- attempt{ip: ip, conn: conn, err: err}:
		case <-returned:
			if err == nil {
				_ = conn.Close() // another attempt has won
			}
		}
	}

	var failure error
	for started, failed := 0, 0; failed < len(ips); {
		var next <-chan time.Time
		if started < len(ips) {
			go dial(ips[started])
			started++
			next = time.After(attemptDelay)
		}
		select {
		case <-next:
		case a := <-results:
			if a.err == nil {
				r.mu.Lock()
				h.worked = a.ip
				r.mu.Unlock()
				return a.conn, nil
			}
			failed++
			// Report the preferred address, unless a node has responded at another address.
			if !transport.IsSettingsError(failure) && (a.ip == ips[0] || transport.IsSettingsError(a.err)) {
				failure = a.err
			}
		}
	}
	return nil, failure
}

// alias is the name in a join list from which an address was resolved. Nodes dial the IP address, but the peer's
// certificate may list either the name or the address.
type alias struct {
	name   string
	byName bool // verify certificates against the name first
}

// recordAlias records that addr was resolved from name.
func (r *resolver) recordAlias(addr, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Names can resolve to ever new addresses, so start over when the table is full. Each lookup records its name again.
	if len(r.aliases) >= maxNames {
		clear(r.aliases)
	}
	r.aliases[addr] = alias{name: name, byName: r.aliases[addr].byName}
}

// dialIP connects to an address that needs no lookup, and verifies the certificate against the address or its alias.
func (r *resolver) dialIP(ctx context.Context, addr string) (net.Conn, error) {
	r.mu.Lock()
	a := r.aliases[addr]
	r.mu.Unlock()
	conn, err := r.dialAlias(ctx, addr, a)
	if a.name == "" || !errors.As(err, &x509.HostnameError{}) {
		return conn, err
	}
	// The certificate does not list what was verified, so switch between the name and the address.
	a.byName = !a.byName
	r.mu.Lock()
	r.aliases[addr] = a
	r.mu.Unlock()
	return r.dialAlias(ctx, addr, a)
}

func (r *resolver) dialAlias(ctx context.Context, addr string, a alias) (net.Conn, error) {
	if a.byName {
		ctx = transport.WithServerName(ctx, a.name)
	}
	return r.Network.Dial(ctx, addr)
}
