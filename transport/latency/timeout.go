package latency

import (
	"context"
	"sync"
	"time"
)

// callRoundTrips covers a call on a new connection: one round trip each for DNS and TCP, up to two each for TLS and the
// cluster secret, and one each for the preamble and the request.
const callRoundTrips = 8

// Extend adapts a timeout that suits fast machines to a measured latency, which counts up to [Max].
func Extend(timeout, latency time.Duration) time.Duration {
	return timeout + callRoundTrips*min(latency, Max)
}

// WithTimeout is like [context.WithTimeout] for an operation that connects to peers. The timeout is extended (see
// [Extend]) by the longest duration that is passed to [ObserveDial]. A distant peer thus has enough time even on first
// contact, while a peer that does not respond gets no extension. The context's Deadline is the parent's.
func WithTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(parent)
	c := &timeoutContext{Context: parent, inner: inner, began: time.Now(), timeout: timeout}
	c.timer = time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	return c, func() {
		cancel(nil)
		c.timer.Stop()
	}
}

// ObserveDial extends the timeouts that [WithTimeout] has added to ctx. Call it after each successful step of a dial,
// with the time since the dial began.
func ObserveDial(ctx context.Context, took time.Duration) {
	if c, ok := ctx.Value(timeoutKey{}).(*timeoutContext); ok {
		c.extend(took)
		ObserveDial(c.Context, took)
	}
}

// Expiry returns the time at which the innermost timeout of [WithTimeout] expires unless it is extended further. It returns
// the zero time if ctx has no such timeout.
func Expiry(ctx context.Context) time.Time {
	c, ok := ctx.Value(timeoutKey{}).(*timeoutContext)
	if !ok {
		return time.Time{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.began.Add(Extend(c.timeout, c.slowest))
}

type timeoutKey struct{}

// timeoutContext embeds its parent rather than inner, from which derived contexts would inherit context.Canceled.
type timeoutContext struct {
	context.Context
	inner   context.Context
	began   time.Time
	timeout time.Duration
	timer   *time.Timer

	mu      sync.Mutex
	slowest time.Duration
}

func (c *timeoutContext) extend(took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if took > c.slowest && c.timer.Stop() {
		c.slowest = took
		c.timer.Reset(Extend(c.timeout, took) - time.Since(c.began))
	}
}

// Done implements context.Context.
func (c *timeoutContext) Done() <-chan struct{} { return c.inner.Done() }

// Err implements context.Context.
func (c *timeoutContext) Err() error {
	err := c.inner.Err()
	if err != nil && context.Cause(c.inner) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Value implements context.Context.
func (c *timeoutContext) Value(key any) any {
	if key == (timeoutKey{}) {
		return c
	}
	return c.Context.Value(key)
}
