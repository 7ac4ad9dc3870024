package httpd

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// warningTime is how long a server warns after it was short of a resource.
	warningTime = time.Minute
	// sustainedWait is how long requests must keep waiting for memory before that is a warning. A pause of more than
	// maxWaitPause ends such a period.
	sustainedWait = 10 * time.Second
	maxWaitPause  = 2 * time.Second
)

// shortage is something that the server has done because it was short of a resource.
type shortage int

const (
	delayedRequests shortage = iota
	rejectedRequests
	tooManyStreams
	tooManyConnections
	closedConnections
)

var shortageWarnings = [...]string{
	delayedRequests:    "requests keep waiting for memory: find the busiest clients with 'holdfast top', or give the node more memory",
	rejectedRequests:   "requests were rejected for lack of memory: find the busiest clients with 'holdfast top', or give the node more memory",
	tooManyStreams:     "the limit on v3 streams was reached, so new ones were rejected: close unused streams, or give the node more memory",
	tooManyConnections: "the limit on client connections was reached: close unused connections, or give the node more memory and file descriptors",
	closedConnections:  "clients were disconnected to free the memory of their unread responses and unfinished requests: see the node's log, or give it more memory",
}

// pressure remembers the recent shortages. The zero value is ready for use, and its methods are safe for concurrent use.
type pressure struct {
	warnUntil [len(shortageWarnings)]atomic.Int64 // Unix nanoseconds

	mu sync.Mutex
	// firstWait and lastWait are the bounds of the latest period in which requests have waited.
	firstWait, lastWait time.Time
}

func (p *pressure) record(s shortage) { p.warnUntil[s].Store(time.Now().Add(warningTime).UnixNano()) }

// recordWait records that a request has waited for memory from began until now.
func (p *pressure) recordWait(began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if began.Sub(p.lastWait) > maxWaitPause {
		p.firstWait = began
	}
	p.lastWait = time.Now()
	if p.lastWait.Sub(p.firstWait) >= sustainedWait {
		p.record(delayedRequests)
	}
}

// Warnings describes what the server has done within the last minute because it was short of memory or connections. A
// short burst that was only delayed causes no warning.
func (s *Server) Warnings() (list []string) {
	for kind, text := range shortageWarnings {
		if time.Now().UnixNano() < s.pressure.warnUntil[kind].Load() {
			list = append(list, text)
		}
	}
	return list
}
