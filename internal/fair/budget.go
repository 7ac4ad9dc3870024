package fair

import (
	"context"
	"fmt"
	"sync"

	"holdfast/internal/invariant"
)

// guestFraction is the part of a Budget that all [Guests] may hold together.
const guestFraction = 16

// Budget divides a resource among the clients that currently use it, in any unit. A client waits only while the budget
// is exhausted and the client holds at least an equal share of it. It thus never waits for another client, and the
// budget is exceeded until those that hold more than their share have released it. A client that holds nothing gets any
// amount.
//
// A client is a user or, without one, a host. Its requests are granted in the order of their arrival, taking turns
// among its addresses. All [Guests] are one client, and get at most a sixteenth of the budget.
//
// A Budget is safe for concurrent use. Its decisions never depend on map iteration order.
type Budget struct {
	capacity int

	mu      sync.Mutex
	total   int
	held    map[string]int             // by owner; never zero
	claims  map[string]*Shares[*claim] // by owner; never empty, and only for owners in held
	waiting int
}

// claim is a request that waits for its amount.
type claim struct {
	amount  int
	granted chan struct{}
}

// NewBudget returns a budget with the given capacity, which must be positive.
func NewBudget(capacity int) *Budget {
	return &Budget{capacity: capacity, held: map[string]int{}, claims: map[string]*Shares[*claim]{}}
}

// verify recomputes the totals, which also detects a release of more than a client holds. The caller must hold b.mu.
func (b *Budget) verify() error {
	if len(b.held) > invariant.MaxItems {
		return nil
	}
	var total, waiting int
	for _, held := range b.held {
		total += held
	}
	for owner, queue := range b.claims {
		if queue.Total() == 0 || b.held[owner] == 0 {
			return fmt.Errorf("budget: %q holds %d and has a queue of %d requests", owner, b.held[owner], queue.Total())
		}
		waiting += queue.Total()
	}
	if total != b.total || waiting != b.waiting {
		return fmt.Errorf("budget: counted %d held and %d waiting, want %d and %d", b.total, b.waiting, total, waiting)
	}
	return nil
}

// Capacity returns the argument of NewBudget.
func (b *Budget) Capacity() int { return b.capacity }

// TryAcquire is like Acquire, but returns false instead of waiting.
func (b *Budget) TryAcquire(c Client, amount int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tryAcquire(c.Owner(), amount)
}

func (b *Budget) tryAcquire(owner string, amount int) bool {
	if b.claims[owner] != nil || !b.allows(owner, amount) {
		return false
	}
	b.add(owner, amount)
	return true
}

// Acquire waits until the client may hold an additional amount, which it must later release. If ctx is done first, it
// acquires nothing and returns the cause.
func (b *Budget) Acquire(ctx context.Context, c Client, amount int) error {
	owner := c.Owner()
	b.mu.Lock()
	if b.tryAcquire(owner, amount) {
		b.mu.Unlock()
		return nil
	}
	queue := b.claims[owner]
	if queue == nil {
		queue = new(Shares[*claim])
		b.claims[owner] = queue
	}
	waiter := &claim{amount: amount, granted: make(chan struct{})}
	place := queue.Add(c, waiter, 1)
	b.waiting++
	b.mu.Unlock()

	select {
	case <-waiter.granted:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if queue.Remove(place) {
		b.waiting--
	} else {
		b.add(owner, -amount) // it was granted in the meantime
	}
	b.grant(owner)
	invariant.Check(b.verify)
	return context.Cause(ctx)
}

// Release returns an amount that the client has acquired.
func (b *Budget) Release(c Client, amount int) {
	owner := c.Owner()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.add(owner, -amount)
	b.grant(owner)
	invariant.Check(b.verify)
}

// Load returns the amount that all clients hold, and the number of requests that are waiting.
func (b *Budget) Load() (held, waiting int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.total, b.waiting
}

// allows reports whether owner may hold an additional amount. The caller must hold b.mu.
func (b *Budget) allows(owner string, amount int) bool {
	held := b.held[owner]
	switch {
	case held == 0:
		return true
	case owner == Guests:
		return held+amount <= b.capacity/guestFraction
	}
	return b.total+amount <= b.capacity || held+amount <= b.capacity/len(b.held)
}

// add changes what owner holds. The caller must hold b.mu.
func (b *Budget) add(owner string, amount int) {
	b.total += amount
	if held := b.held[owner] + amount; held > 0 {
		b.held[owner] = held
	} else {
		delete(b.held, owner)
	}
}

// grant admits as many of owner's waiting requests as the budget allows. The caller must hold b.mu.
//
// The requests of other clients need no attention: a client with waiting requests holds something, and its next release
// takes into account whatever has become free.
func (b *Budget) grant(owner string) {
	queue := b.claims[owner]
	if queue == nil {
		return
	}
	for queue.Total() > 0 && b.allows(owner, queue.peekNext().amount) {
		next := queue.popNext()
		b.waiting--
		b.add(owner, next.amount)
		close(next.granted)
	}
	if queue.Total() == 0 {
		delete(b.claims, owner)
	}
}
