package fair

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// maxDelay is the longest wait for a CPU at which a Gate stays open. Taking turns costs a busy server a fifth of its
// throughput, so it is reserved for overload.
const maxDelay = 20 * time.Millisecond

// Gate divides overloaded CPUs among clients. Go's scheduler is fair to goroutines, so a client with a thousand runnable
// goroutines would get a thousand shares. A goroutine therefore passes a Gate before it works for a client.
//
// Usually the Gate is open, and only one goroutine at a time probes the scheduler by yielding to all runnable goroutines.
// If it has not returned within maxDelay, the Gate closes. The goroutines of each client then pass one at a time, and each
// of them yields. Every client thus starts one piece of work per round of the scheduler, and its backlog waits here
// instead of in the run queue. The Gate opens again once no client has a long backlog.
//
// It needs no estimate of the work, and nothing must be released. CockroachDB's admission control has the same aim of a
// short run queue.
//
// A client is a user or, without one, a host. A Gate is safe for concurrent use.
type Gate struct {
	created  time.Time    // the origin of the times below
	closesAt atomic.Int64 // a time.Duration; written with mu held

	mu       sync.Mutex
	lanes    map[string]*lane // by owner
	lastLate time.Duration    // when the last goroutine left that had waited for longer than maxDelay
	blocks   int              // the calls of Block that are in effect
}

// lane is the queue of one client.
type lane struct {
	turn  chan struct{} // contains an element while a goroutine is at the front
	users int           // the goroutines in the lane; guarded by Gate.mu
}

// NewGate returns a Gate.
func NewGate() *Gate { return &Gate{created: time.Now(), lanes: map[string]*lane{}} }

func (g *Gate) now() time.Duration { return time.Since(g.created) }

// IsOpen reports whether the caller may proceed without calling Pass.
func (g *Gate) IsOpen() bool { return g.now() < time.Duration(g.closesAt.Load()) }

// Pass waits for the client's turn. It returns false if done is closed first.
func (g *Gate) Pass(c Client, done <-chan struct{}) bool {
	if g.IsOpen() {
		return true
	}
	arrived := g.now()
	g.mu.Lock()
	isProbe := len(g.lanes) == 0
	if isProbe {
		g.closesAt.Store(int64(arrived + maxDelay))
	}
	l := g.enter(c)
	g.mu.Unlock()

	passed := false
	select {
	case l.turn <- struct{}{}:
		if isProbe || !g.IsOpen() {
			runtime.Gosched()
		}
		<-l.turn
		passed = true
	case <-done:
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.leave(c, l)
	now := g.now()
	if now-arrived > maxDelay {
		g.lastLate = now
	}
	if passed && now-g.lastLate > maxDelay && g.blocks == 0 {
		g.closesAt.Store(int64(now + maxDelay))
	}
	return passed
}

// Block waits for the client's turn, and then lets none of its goroutines pass until unblock is called.
func (g *Gate) Block(c Client) (unblock func()) {
	g.mu.Lock()
	g.blocks++
	g.closesAt.Store(0)
	l := g.enter(c)
	g.mu.Unlock()

	l.turn <- struct{}{}
	return func() {
		<-l.turn
		g.mu.Lock()
		defer g.mu.Unlock()
		g.blocks--
		g.leave(c, l)
	}
}

// enter adds the caller to the client's lane. The caller must hold g.mu.
func (g *Gate) enter(c Client) *lane {
	l := g.lanes[c.Owner()]
	if l == nil {
		l = &lane{turn: make(chan struct{}, 1)}
		g.lanes[c.Owner()] = l
	}
	l.users++
	return l
}

// leave removes the caller from the client's lane. The caller must hold g.mu.
func (g *Gate) leave(c Client, l *lane) {
	l.users--
	if l.users == 0 {
		delete(g.lanes, c.Owner())
	}
}
