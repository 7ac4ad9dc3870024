package replica

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// errStalled says why a leader sends nothing to its followers.
var errStalled = errors.New("the leader's disk is not responding; a new leader must be elected")

// pendingStore knows since when raft waits for the disk to store entries.
//
// raft stores the entries of a leader on its main goroutine, and sends heartbeats on others. So a leader whose disk hangs
// would keep its followers quiet, and the cluster would take no writes until the log gives up (hashicorp/raft#503). Instead
// such a leader falls silent after an election timeout, and the others elect one whose disk works.
type pendingStore struct {
	base  time.Time
	since atomic.Int64 // nanoseconds from base; 0: nothing is being stored
}

func (p *pendingStore) begin() { p.since.Store(max(int64(time.Since(p.base)), 1)) }

func (p *pendingStore) end() { p.since.Store(0) }

// check returns an error if entries have been waiting for the disk for longer than a limit.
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
