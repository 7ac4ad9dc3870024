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
	// repeatAfter is the pause between two later lines about it.
	repeatAfter = 10 * time.Minute
	// idleTimeout is how long a problem must be absent to count as resolved.
	idleTimeout = 30 * time.Second
	// maxProblems limits the problems of one source that are remembered. Further ones are counted together.
	maxProblems = 64
	// maxLineBytes limits the text that is logged for a problem. Untrusted input can be part of it.
	maxLineBytes = 4096
	// maxWhatBytes limits the text by which a problem is remembered.
	maxWhatBytes = 512
)

// problems tracks the ongoing problems, so that each is logged rarely.
type problems struct {
	mu     sync.Mutex
	known  map[string]*problem // by module and what
	counts map[source]int      // of known
}

// source is the statement that reports a problem. Untrusted input can vary the text of a problem but not its source, so
// it cannot crowd out the problems of other sources. The format distinguishes the callers of a wrapper.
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

type problem struct {
	out               hclog.Logger
	source            source
	first             hclog.Level // of its first line
	what              string
	times             int
	began, last, next time.Time // next is when it is logged again
}

// report logs a problem if it is new, or if it was not logged for long.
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
		key, remembered = fmt.Sprint(from), "further messages like: "+remembered
		f = s.known[key]
	}
	if f == nil {
		s.known[key] = &problem{out, from, first, remembered, 1, now, now, now.Add(firstRepeatAfter)}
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

// resolve ends a problem and logs the recovery message, or a generic message if that is empty.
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

// until says how often and how long the problem was there.
func (f *problem) until(end time.Time) string {
	if f.times == 1 {
		return " (once)"
	}
	return fmt.Sprintf(" (%d times in %v)", f.times, end.Sub(f.began).Round(100*time.Millisecond))
}
