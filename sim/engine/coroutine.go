package engine

import "iter"

// coroutine runs the code of one process in turns. The event loop resumes it, and it yields when its
// process waits. Only one coroutine runs at a time.
//
// A switch is a change of stacks (iter.Pull), not a message to another goroutine, which the Go
// scheduler would have to wake up on another thread.
type coroutine struct {
	next    func() (struct{}, bool)
	suspend func(struct{}) bool
	stop    func() // ends body: the yield in which it waits returns false
}

// newCoroutine prepares to run body. It starts with the first call of resume.
func newCoroutine(body func()) *coroutine {
	c := &coroutine{}
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.suspend = yield
		body()
	})
	return c
}

// resume runs body until it yields or returns. A panic in body is passed on to the caller.
func (c *coroutine) resume() { c.next() }

// yield is called by body. It returns when body is resumed: true to go on, false if body has to end.
func (c *coroutine) yield() bool { return c.suspend(struct{}{}) }
