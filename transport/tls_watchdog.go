package transport

import (
	"fmt"
	"maps"
	"net"
	"sync"
	"time"
)

// recheckInterval is how often the certificates of established connections are checked again.
const recheckInterval = time.Second

// watchdog closes the connections of a [TLS] network whose peers are no longer trusted. It works below every protocol,
// so that none can keep a connection open, and requests never wait for it.
type watchdog struct {
	onRevoke func(peer net.Addr, cause error) // may be nil

	mu        sync.Mutex
	rechecks  map[*tlsConn]func() error // the open connections, with the results of TLSConfig.Monitor
	scheduled bool                      // a sweep is pending or running
}

// add watches c until it is closed.
func (w *watchdog) add(c *tlsConn, recheck func() error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.closed.Load() { // during the handshake
		return
	}
	w.rechecks[c] = recheck
	if !w.scheduled {
		w.scheduled = true
		time.AfterFunc(recheckInterval, w.sweep)
	}
}

// remove stops watching c, which must already be marked as closed.
func (w *watchdog) remove(c *tlsConn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.rechecks, c)
}

// sweep checks all connections, and schedules the next sweep if any remain.
func (w *watchdog) sweep() {
	w.mu.Lock()
	rechecks := maps.Clone(w.rechecks) // a check may read files, which must not delay other connections
	w.mu.Unlock()
	for c, recheck := range rechecks {
		if cause := recheck(); cause != nil {
			w.revoke(c, cause)
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.scheduled = len(w.rechecks) > 0; w.scheduled {
		time.AfterFunc(recheckInterval, w.sweep)
	}
}

// revoke closes c, whose reads and writes then report the cause.
func (w *watchdog) revoke(c *tlsConn, cause error) {
	peer := c.RemoteAddr()
	err := fmt.Errorf("transport: the certificate of %v is no longer accepted: %w%.0w", peer, cause, net.ErrClosed)
	c.revoked.Store(&err)
	if c.Close() == nil && w.onRevoke != nil { // an error means that it was already closed
		w.onRevoke(peer, cause)
	}
}
