package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/node/internal/datadir"
	"holdfast/node/internal/wait"
	"holdfast/wal/durable"
)

const (
	// nameCheckInterval is how often the results of lookups are examined, and failed lookups are repeated.
	nameCheckInterval = time.Second
	// nameRefreshInterval is how often the name of a member is looked up while lookups succeed.
	nameRefreshInterval = 5 * time.Second
	// slowLookup is how long a lookup may take before it is reported as failing.
	slowLookup = 2 * time.Second
)

var errSlowLookup = fmt.Errorf("the name server did not respond within %v", slowLookup)

// nameMonitor periodically looks up the host names of the other members. Connections last long and may be dialed by
// either end, so dials alone would neither notice an outage nor leave an address to fall back on. It reports the
// lookups that fail, and saves the addresses for the next start.
type nameMonitor struct {
	mgr      *Manager
	resolver *resolver
	warnings atomic.Pointer[[]string]

	failingSince map[string]time.Time
	saved        map[string][]string // the content of the addresses file
}

// nameStatus is the state of a member's host name.
type nameStatus struct {
	name    string
	ips     []string // in a stable order
	problem error    // nil if lookups succeed
}

// load passes the saved addresses to the resolver. They are only a fallback, so a failure is not fatal.
func (m *nameMonitor) load() {
	path := datadir.AddressesPath(m.mgr.cfg.DataDir)
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &m.saved)
	}
	if err == nil {
		m.resolver.restore(m.saved)
	} else if !errors.Is(err, fs.ErrNotExist) {
		m.mgr.warnf("DNS: ignoring the saved peer addresses in %s: %v", path, err)
	}
}

// run monitors the names until ctx is canceled.
func (m *nameMonitor) run(ctx context.Context) {
	for ctx.Err() == nil {
		statuses := m.resolver.checkMembers(m.peerAddrs())
		if ctx.Err() == nil { // stopping makes lookups fail
			m.report(statuses)
		}
		m.save(statuses)
		wait.Tick(ctx, nameCheckInterval)
	}
	m.save(m.resolver.checkMembers(m.peerAddrs()))
}

// peerAddrs returns the peer addresses of the other members. An idle server has none.
func (m *nameMonitor) peerAddrs() (addrs []string) {
	if member := m.mgr.Member(); member != nil {
		for _, server := range member.replica.Servers() {
			if server.ID != member.id {
				addrs = append(addrs, server.Addr)
			}
		}
	}
	for _, server := range m.mgr.tracker.servers() {
		addrs = append(addrs, server.PeerAddr)
	}
	return addrs
}

// report updates the warnings, and logs each failure and recovery once.
func (m *nameMonitor) report(statuses []nameStatus) {
	var warnings []string
	failingSince := map[string]time.Time{}
	for _, s := range statuses {
		since, wasFailing := m.failingSince[s.name]
		switch {
		case s.problem == nil && wasFailing:
			m.mgr.logf("DNS: lookups of %s succeed again after %v", s.name, time.Since(since).Round(time.Second))
		case s.problem != nil && !wasFailing:
			m.mgr.warnf("%s (%v)", s.warning(), s.problem)
			since = time.Now()
		}
		if s.problem != nil {
			failingSince[s.name] = since
			warnings = append(warnings, s.warning())
		}
	}
	m.failingSince = failingSince
	m.warnings.Store(&warnings)
}

// warning describes a failing lookup. It omits the error, whose text can change with every attempt.
func (s nameStatus) warning() string {
	if len(s.ips) == 0 {
		return fmt.Sprintf("the DNS lookup of peer %s is failing, and no earlier address is known", s.name)
	}
	return fmt.Sprintf("the DNS lookup of peer %s is failing; using its last known address, %s", s.name, s.ips[0])
}

// save writes the addresses if they have changed. Only a member does so, because it has locked the data directory.
func (m *nameMonitor) save(statuses []nameStatus) {
	addresses := map[string][]string{}
	for _, s := range statuses {
		if len(s.ips) > 0 {
			addresses[s.name] = s.ips
		}
	}
	if m.mgr.Member() == nil || len(addresses) == 0 || maps.EqualFunc(addresses, m.saved, slices.Equal) {
		return
	}
	content, err := json.Marshal(addresses)
	if err == nil {
		err = durable.ReplaceFile(datadir.AddressesPath(m.mgr.cfg.DataDir), content)
	}
	if err != nil {
		m.mgr.cfg.Log.WarnRecurring("DNS: cannot save the peer addresses", err)
		return
	}
	m.saved = addresses
}

// addWarnings extends others, which may be nil, with the warnings about failing lookups.
func (m *nameMonitor) addWarnings(others func() []string) func() []string {
	return func() (list []string) {
		if others != nil {
			list = others()
		}
		if own := m.warnings.Load(); own != nil {
			list = slices.Concat(list, *own)
		}
		return list
	}
}

// restore adds saved addresses, as if an earlier lookup had returned them.
func (r *resolver) restore(saved map[string][]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(saved)) {
		if h := r.entry(name); h != nil {
			h.ips = saved[name]
		}
	}
}

// checkMembers returns the status of the names in the members' addresses, sorted by name, and starts the lookups that
// are due.
func (r *resolver) checkMembers(addrs []string) (statuses []nameStatus) {
	var names []string
	for _, addr := range addrs {
		if name, _, ok := r.splitName(addr); ok {
			names = append(names, name)
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for name, h := range r.names {
		h.isMember = slices.Contains(names, name)
	}
	for _, name := range sortedDistinct(names) {
		h := r.entry(name)
		if h == nil {
			continue // until a lookup of another name is complete
		}
		h.isMember = true
		status := nameStatus{name: name, ips: h.stableCandidates(), problem: h.problem()}
		if status.problem != nil || time.Since(h.lastLookup()) >= nameRefreshInterval {
			r.startLookup(name, h)
		}
		statuses = append(statuses, status)
	}
	return statuses
}

// problem returns the reason why lookups of the name are failing, or nil.
func (h *hostName) problem() error {
	switch {
	case h.err != nil:
		return h.err
	case h.slow || h.isPending() && time.Since(h.lastLookup()) > slowLookup:
		return errSlowLookup
	}
	return nil
}

// stableCandidates is like candidates, but does not depend on the order of a lookup's results, which may rotate.
func (h *hostName) stableCandidates() []string {
	sorted := *h
	sorted.ips = sortedDistinct(h.ips)
	return sorted.candidates()
}
