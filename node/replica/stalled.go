package replica

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// errStalled is the reason why a leader with a hung disk stops sending heartbeats.
var errStalled = errors.New("the leader's disk is not responding; a new leader must be elected")

// pendingStore tracks how long raft has been waiting for a log write.
//
// A leader stores entries on raft's main goroutine but sends heartbeats from other goroutines. With a hung disk it
// would keep suppressing elections, and block all writes until the log times out (hashicorp/raft#503). To prevent this,
// the leader stops sending heartbeats after an election timeout, so that the followers elect a new leader.
type pendingStore struct {
	base  time.Time
	since atomic.Int64 // nanoseconds since base, or 0 if no write is pending
}

func (p *pendingStore) begin() { p.since.Store(max(int64(time.Since(p.base)), 1)) }

func (p *pendingStore) end() { p.since.Store(0) }

// check returns an error if a log write has been pending for longer than limit.
func (p *pendingStore) check(limit time.Duration) error {
	since := p.since.Load()
	if since == 0 {
		return nil
	}
	if lasts := time.Since(p.base) - time.Duration(since); lasts > limit {
		return fmt.Errorf("%w: a log write has been pending for %v", errStalled, lasts.Round(time.Millisecond))
	}
	return nil
}
