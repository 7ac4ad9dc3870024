package fair

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// freePasses is how many goroutines pass an empty Gate before one of them has to yield. It keeps the Gate cheap while
// the CPUs have spare time.
const freePasses = 8

// Gate divides the CPUs among clients. Go's scheduler is fair to goroutines, so a client with a thousand runnable
// goroutines would get a thousand shares. A goroutine therefore passes a Gate before it works for a client.
//
// The goroutines of a client pass one at a time, and each first yields to all goroutines that are already runnable. With
// idle CPUs, that takes no time. With busy CPUs, each client starts one piece of work per round of the scheduler, and its
// backlog waits here instead of in the run queue. The Gate needs no estimate of the work, and nothing must be released.
// CockroachDB's admission control has the same aim of a short run queue.
//
// A client is a user or, without one, a host. The zero value is ready for use. A Gate is safe for concurrent use.
type Gate struct {
	passes atomic.Int64 // since the gate was last empty

	mu    sync.Mutex
	lanes map[string]*lane // by owner
}

// lane is the queue of one client.
type lane struct {
	turn  chan struct{} // contains an element while a goroutine is at the front
	users int           // the goroutines in the lane; guarded by Gate.mu
}

// TryPass reports whether the caller may proceed without calling Pass.
func (g *Gate) TryPass() bool { return g.passes.Add(1) <= freePasses }

// Pass waits for the client's turn. It returns false if done is closed first.
func (g *Gate) Pass(c Client, done <-chan struct{}) bool {
	if g.TryPass() {
		return true
	}
	l := g.enter(c.Owner())
	defer g.leave(c.Owner(), l)
	select {
	case l.turn <- struct{}{}:
		runtime.Gosched()
		<-l.turn
		return true
	case <-done:
		return false
	}
}

// Block waits for the client's turn, and then lets none of its goroutines pass until unblock is called.
func (g *Gate) Block(c Client) (unblock func()) {
	l := g.enter(c.Owner())
	g.passes.Add(freePasses)
	l.turn <- struct{}{}
	return func() {
		<-l.turn
		g.leave(c.Owner(), l)
	}
}

func (g *Gate) enter(owner string) *lane {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lanes == nil {
		g.lanes = map[string]*lane{}
	}
	l := g.lanes[owner]
	if l == nil {
		l = &lane{turn: make(chan struct{}, 1)}
		g.lanes[owner] = l
	}
	l.users++
	return l
}

func (g *Gate) leave(owner string, l *lane) {
	g.mu.Lock()
	defer g.mu.Unlock()
	l.users--
	if l.users == 0 {
		delete(g.lanes, owner)
	}
	if len(g.lanes) == 0 {
		g.passes.Store(0)
	}
}
