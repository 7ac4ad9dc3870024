package raftrpc

import "sync"

// taskQueue runs functions one at a time, in the order in which they were added. It has a goroutine only while it has tasks.
// The zero value is an empty queue.
type taskQueue struct {
	mu      sync.Mutex
	waiting []func()
	running bool
}

// add queues a task without blocking. If the queue is idle, it calls start, which must run its argument on a new goroutine.
func (q *taskQueue) add(start func(func()), task func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, task)
	if !q.running {
		q.running = true
		start(q.run)
	}
}

func (q *taskQueue) run() {
	for task := q.next(); task != nil; task = q.next() {
		task()
	}
}

// next removes and returns the oldest task. If there is none, the queue becomes idle.
func (q *taskQueue) next() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		q.running = false
		return nil
	}
	task := q.waiting[0]
	q.waiting[0] = nil
	q.waiting = q.waiting[1:]
	return task
}
