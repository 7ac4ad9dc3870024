package wal

import (
	"sync/atomic"
	"time"
)

// Stats reports the size of a log and its write counters.
type Stats struct {
	// FirstIndex and LastIndex are the indices of the oldest and newest entries, or 0 if the log is empty. Segments is
	// the number of segment files, and Bytes is the total size of their records.
	FirstIndex, LastIndex uint64
	Segments              int
	Bytes                 uint64
	// EntriesWritten and BytesWritten count what StoreLogs has stored since Open. BytesWritten includes record headers.
	EntriesWritten, BytesWritten uint64
	// CacheBytes is the size of the cached entries, CacheLimitBytes its limit.
	CacheBytes, CacheLimitBytes int
}

type counters struct{ entries, bytes atomic.Uint64 }

// Stats returns the current statistics. It also works on a failed or closed log.
func (l *Log) Stats() Stats {
	s := Stats{
		EntriesWritten: l.written.entries.Load(), BytesWritten: l.written.bytes.Load(),
		CacheLimitBytes: l.opts.CacheBytes,
	}
	l.cache.mu.Lock()
	s.CacheBytes = l.cache.bytes
	l.cache.mu.Unlock()
	l.mu.RLock()
	defer l.mu.RUnlock()
	s.Segments = len(l.segs)
	for _, one := range l.segs {
		s.Bytes += uint64(one.size)
	}
	if first, next := l.segs[0].first, l.segs[len(l.segs)-1].next(); first != next {
		s.FirstIndex = first
		s.LastIndex = next - 1
	}
	return s
}

// reportSync calls Options.ObserveSync with the duration of a sync.
func (l *Log) reportSync(began time.Time) {
	if l.opts.ObserveSync != nil {
		l.opts.ObserveSync(time.Since(began))
	}
}
