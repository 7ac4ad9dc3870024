package logs

import (
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// lasting is how long a fault is there until it is logged for the second time.
	lasting = 10 * time.Second
	// repeatAfter is the pause between two later lines about it.
	repeatAfter = 10 * time.Minute
	// quiet is how long a fault was not seen when it is over.
	quiet = 30 * time.Second
	// maxFaults limits the faults of one source that are remembered. Further ones are counted together.
	maxFaults = 64
	// maxLineBytes limits the text that is logged for a fault. Untrusted input can be part of it.
	maxLineBytes = 4096
	// maxWhatBytes limits the text by which a fault is remembered.
	maxWhatBytes = 512
)

// faults are those that are there.
type faults struct {
	mu     sync.Mutex
	known  map[string]*fault // by module and what
	counts map[source]int    // of known
}

// source is the statement that reports a fault. Untrusted input can vary the text of a fault but not its source, so
// it cannot crowd out the faults of other sources. The format distinguishes the callers of a wrapper.
type source struct {
	pc     uintptr
	format string
}

// caller returns the source of a call to a method of Logger.
func caller(format string) source {
	var pc [1]uintptr
	runtime.Callers(3, pc[:]) // skips Callers, this function and the method
	return source{pc[0], format}
}

type fault struct {
	out               hclog.Logger
	source            source
	first             hclog.Level // of its first line
	what              string
	times             int
	began, last, next time.Time // next is when it is logged again
}

// seen logs a fault if it is new, or if it was not logged for long.
func (s *faults) seen(out hclog.Logger, from source, first hclog.Level, what, detail string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	line := what + detail
	line = line[:min(len(line), maxLineBytes)]
	remembered := what[:min(len(what), maxWhatBytes)]
	key := out.Name() + "\n" + remembered
	f := s.known[key]
	if f == nil && s.counts[from] >= maxFaults {
		key, remembered = fmt.Sprint(from), "further messages like: "+remembered
		f = s.known[key]
	}
	if f == nil {
		s.known[key] = &fault{out, from, first, remembered, 1, now, now, now.Add(lasting)}
		s.counts[from]++
		out.Log(first, line)
		return
	}
	f.times++
	f.last = now
	if now.Before(f.next) {
		return
	}
	f.next = now.Add(repeatAfter)
	out.Warn(line + f.until(f.last))
}

// over ends a fault and logs the recovery message, or a generic message if that is empty.
func (s *faults) over(module, what, recovery string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := module + "\n" + what[:min(len(what), maxWhatBytes)]
	if f := s.known[key]; f != nil {
		delete(s.known, key)
		s.counts[f.source]--
		if recovery == "" {
			f.out.Info("resolved: " + f.what + f.until(time.Now()))
		} else {
			f.out.Info(fmt.Sprintf("%s after %v", recovery, time.Since(f.began).Round(100*time.Millisecond)))
		}
	}
}

func (s *faults) endQuiet() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, f := range s.known {
		if time.Since(f.last) < quiet {
			continue
		}
		delete(s.known, key)
		s.counts[f.source]--
		if f.times > 1 || f.first < hclog.Warn {
			f.out.Info("no longer occurring: " + f.what + f.until(f.last))
		}
	}
}

// until says how often and how long the fault was there.
func (f *fault) until(end time.Time) string {
	if f.times == 1 {
		return " (once)"
	}
	return fmt.Sprintf(" (%d times in %v)", f.times, end.Sub(f.began).Round(100*time.Millisecond))
}
