package engine

import "iter"

// coroutine runs the code of one process. The event loop resumes it, and it yields when the process blocks. Only one
// coroutine runs at a time.
//
// It uses iter.Pull, which switches stacks directly and avoids the cost of waking a goroutine on another thread.
type coroutine struct {
	next    func() (struct{}, bool)
	suspend func(struct{}) bool
	stop    func() // terminates body by making its pending yield return false
}

// newCoroutine returns a coroutine that starts body on the first call to resume.
func newCoroutine(body func()) *coroutine {
	c := &coroutine{}
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.suspend = yield
		body()
	})
	return c
}

// resume runs body until it yields or returns. A panic in body propagates to the caller.
func (c *coroutine) resume() { c.next() }

// yield suspends body until it is resumed. It returns false if body must exit.
func (c *coroutine) yield() bool { return c.suspend(struct{}{}) }
