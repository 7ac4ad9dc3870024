package logs

import (
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// firstRepeatAfter is how long a problem lasts before it is logged a second time.
	firstRepeatAfter = 10 * time.Second
	// repeatAfter is the interval between subsequent messages about the same problem.
	repeatAfter = 10 * time.Minute
	// idleTimeout is how long a problem must be absent to count as resolved.
	idleTimeout = 30 * time.Second
	// maxProblems limits the distinct problems tracked per source. Additional problems are aggregated.
	maxProblems = 64
	// maxLineBytes limits the length of a problem's message, which may include untrusted input.
	maxLineBytes = 4096
	// maxWhatBytes limits the length of the key that identifies a problem.
	maxWhatBytes = 512
)

// problems tracks ongoing problems in order to rate-limit their messages.
type problems struct {
	mu     sync.Mutex
	known  map[string]*problem // keyed by module and message
	counts map[source]int      // number of entries in known per source
}

// source identifies the call site that reports a problem; format distinguishes callers that share a wrapper function.
// Problems are limited per source, so that untrusted input in one message cannot crowd out other messages.
type source struct {
	pc     uintptr
	format string
}

// caller returns the call site of the current Logger method.
func caller(format string) source {
	var pc [1]uintptr
	runtime.Callers(3, pc[:]) // skip runtime.Callers, this function and the Logger method
	return source{pc: pc[0], format: format}
}

type problem struct {
	out               hclog.Logger
	source            source
	first             hclog.Level // level of the first message
	what              string
	times             int
	began, last, next time.Time // next is the earliest time for another message
}

// report logs a problem if it is new or has not been logged recently.
func (s *problems) report(out hclog.Logger, from source, first hclog.Level, what, detail string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	line := what + detail
	line = line[:min(len(line), maxLineBytes)]
	remembered := what[:min(len(what), maxWhatBytes)]
	key := out.Name() + "\n" + remembered
	f := s.known[key]
	if f == nil && s.counts[from] >= maxProblems {
		key = fmt.Sprint(from)
		remembered = "further messages like: " + remembered
		f = s.known[key]
	}
	if f == nil {
		s.known[key] = &problem{
			out:    out,
			source: from,
			first:  first,
			what:   remembered,
			times:  1,
			began:  now,
			last:   now,
			next:   now.Add(firstRepeatAfter),
		}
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

// resolve clears a problem and logs the recovery message, or a generic message if recovery is empty.
func (s *problems) resolve(module, what, recovery string) {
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

func (s *problems) resolveIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, f := range s.known {
		if time.Since(f.last) < idleTimeout {
			continue
		}
		delete(s.known, key)
		s.counts[f.source]--
		if f.times > 1 || f.first < hclog.Warn {
			f.out.Info("no longer occurring: " + f.what + f.until(f.last))
		}
	}
}

// until formats the problem's occurrence count and duration.
func (f *problem) until(end time.Time) string {
	if f.times == 1 {
		return " (once)"
	}
	return fmt.Sprintf(" (%d times in %v)", f.times, end.Sub(f.began).Round(100*time.Millisecond))
}
