package fair

import (
	"fmt"
	"sync"

	"holdfast/internal/invariant"
)

// Queue limits how many callers run concurrently. Waiting callers are admitted round-robin by client, so a client that
// sends many requests delays only itself. The limits must be set before first use. A Queue is safe for concurrent use.
type Queue struct {
	// Running, Waiting and WaitingPerClient are the maximum numbers of running callers, queued callers, and queued
	// callers per client.
	Running, Waiting, WaitingPerClient int

	mu       sync.Mutex
	running  int
	waiters  Shares[*waiter]
	rejected uint64
}

type waiter struct {
	share    *Share[*waiter]
	admitted chan bool
}

// Acquire blocks until the caller is admitted. It returns false if the queue is full or the caller is evicted from it.
// If it returns true, the caller must call Release.
func (q *Queue) Acquire(c Client) bool {
	w := &waiter{admitted: make(chan bool, 1)}
	q.mu.Lock()
	switch {
	case q.running < q.Running:
		q.running++
		w.admitted <- true
	case q.isFull(c):
		q.rejected++
		w.admitted <- false
	default: // wait for Release to admit the caller, or for a later caller to evict it
		if q.waiters.Total() >= q.Waiting {
			q.evict(c)
		}
		w.share = q.waiters.Add(c, w, 1)
	}
	invariant.Check(q.verify)
	q.mu.Unlock()
	return <-w.admitted
}

// Rejects reports whether Acquire would reject the client now, and if so counts the rejection.
func (q *Queue) Rejects(c Client) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running < q.Running || !q.isFull(c) {
		return false
	}
	q.rejected++
	return true
}

// isFull reports whether another caller from c must be rejected. A full queue still admits c if another client has at
// least two more waiters, one of which is then evicted.
func (q *Queue) isFull(c Client) bool {
	if q.waiters.Held(c) >= q.WaitingPerClient {
		return true
	}
	if q.waiters.Total() < q.Waiting {
		return false
	}
	_, lead := q.waiters.Largest(c)
	return lead <= 1
}

// evict makes room for c by rejecting the newest waiter of the client with the most waiters.
func (q *Queue) evict(c Client) {
	newest, _ := q.waiters.NewestOfLargest(c)
	q.waiters.Remove(newest.share)
	q.rejected++
	newest.admitted <- false
}

// Release releases the caller's slot and admits the next waiter.
func (q *Queue) Release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer invariant.Check(q.verify)
	if q.waiters.Total() == 0 {
		q.running--
		return
	}
	// The slot passes directly to the next waiter, so the number of running callers is unchanged.
	next := q.waiters.popNext()
	next.admitted <- true
}

// verify checks that each slot is released once, and that callers wait only while no slot is free. The caller must hold q.mu.
func (q *Queue) verify() error {
	if q.running < 0 || q.running > q.Running || (q.waiters.Total() > 0 && q.running < q.Running) {
		return fmt.Errorf("queue: %d of %d slots are in use, and %d callers are waiting", q.running, q.Running, q.waiters.Total())
	}
	return nil
}

// Load returns how many callers are waiting, and how many have been rejected so far.
func (q *Queue) Load() (waiting int, rejected uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waiters.Total(), q.rejected
}
