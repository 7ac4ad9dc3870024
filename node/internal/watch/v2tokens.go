package watch

import "time"

// maxExpirySeconds caps the expiry timer, because timers do not follow changes of the wall clock.
const maxExpirySeconds = 60

// tokenExpiry reauthorizes watches when a token expires, using one timer for all watches. It is guarded by the hub's
// lock.
type tokenExpiry struct {
	next  uint64 // next token expiry in Unix time, or 0 if there is none
	timer *time.Timer
}

// scheduleExpiry sets the timer for the next token expiry. The caller must hold mu.
func (h *V2Hub) scheduleExpiry() {
	e := &h.expiry
	e.next = 0
	if !h.access.Enabled || h.closed {
		return // a pending timer fires harmlessly
	}
	now := time.Now()
	e.next = h.access.NextExpiry(uint64(now.Unix()))
	if e.next == 0 {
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

// expireTokens terminates the watches whose token has expired.
func (h *V2Hub) expireTokens() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if next := h.expiry.next; next != 0 && next <= uint64(time.Now().Unix()) {
		h.match()
		h.endForbidden(h.access)
		return
	}
	h.scheduleExpiry()
}
