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
	expiry := &h.expiry
	expiry.next = 0
	if !h.access.Enabled || h.closed {
		return // a pending timer fires harmlessly
	}
	now := time.Now()
	expiry.next = h.access.NextExpiry(uint64(now.Unix()))
	if expiry.next == 0 {
		return
	}

	// Tokens expire on a whole second of the wall clock. Timers do not follow changes of that clock, so the
	// delay is capped.
	seconds := min(expiry.next-uint64(now.Unix()), maxExpirySeconds)
	delay := time.Duration(seconds)*time.Second - time.Duration(now.Nanosecond())
	if expiry.timer == nil {
		expiry.timer = time.AfterFunc(delay, h.expireTokens)
		return
	}
	expiry.timer.Reset(delay)
}

// expireTokens is called by the expiry timer. It ends the watches whose token has expired, and sets the timer again.
// The timer may fire before any token is due, because its delay is capped.
func (h *V2Hub) expireTokens() {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := h.expiry.next
	isDue := next != 0 && next <= uint64(time.Now().Unix())
	if isDue {
		h.match()
		h.endForbidden(h.access) // also sets the timer
		return
	}
	h.scheduleExpiry()
}
