package raftrpc

import "sync"

// taskQueue holds functions that must run one at a time, in the order in which they were added. The zero value is an empty
// queue.
type taskQueue struct {
	mu      sync.Mutex
	waiting []func()
	running bool
}

// add queues a task. The caller must arrange for run to be called afterward.
func (q *taskQueue) add(task func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, task)
}

// run runs tasks until the queue is empty. It returns immediately if another goroutine is doing so.
func (q *taskQueue) run() {
	q.mu.Lock()
	for !q.running && len(q.waiting) > 0 {
		task := q.waiting[0]
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
		q.running = true
		q.mu.Unlock()
		task()
		q.mu.Lock()
		q.running = false
	}
	q.mu.Unlock()
}

// hasWaiting reports whether any task has not started yet.
func (q *taskQueue) hasWaiting() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) > 0
}
