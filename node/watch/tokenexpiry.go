package watch

import (
	"time"

	"holdfast/kernel"
)

// maxExpirySeconds is how long the hub relies on its timer, which does not notice that the wall clock was set.
const maxExpirySeconds = 60

// tokenExpiry makes the hub check its watches when a token expires. One timer serves all watches. The hub's lock
// guards it.
type tokenExpiry struct {
	access *kernel.Access // the one with these tokens
	next   uint64         // when the next of them expires, in Unix time; 0 for never
	timer  *time.Timer
}

// scheduleExpiry sets the timer for the next token of a that expires. mu is held.
func (h *Hub) scheduleExpiry(a *kernel.Access) {
	e := &h.expiry
	if e.access, e.next = a, 0; !a.Enabled || h.ended {
		return // if the timer is still set, it finds nothing to do
	}
	now := time.Now()
	if e.next = a.NextExpiry(uint64(now.Unix())); e.next == 0 {
		return
	}
	seconds := min(e.next-uint64(now.Unix()), maxExpirySeconds)
	wait := time.Duration(seconds)*time.Second - time.Duration(now.Nanosecond())
	if e.timer == nil {
		e.timer = time.AfterFunc(wait, h.expireTokens)
		return
	}
	e.timer.Reset(wait)
}

// expireTokens ends the watches whose token has expired.
func (h *Hub) expireTokens() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if next := h.expiry.next; next != 0 && next <= uint64(time.Now().Unix()) {
		h.endForbidden(h.expiry.access)
		return
	}
	h.scheduleExpiry(h.expiry.access)
}
