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
	// maxProblems limits the distinct problems tracked per call site. Additional problems are aggregated.
	maxProblems = 64
	// maxLineBytes limits the length of a problem's message, which may include untrusted input.
	maxLineBytes = 4096
	// maxWhatBytes limits the length of the key that identifies a problem.
	maxWhatBytes = 512
)

// rateLimiter tracks ongoing problems in order to rate-limit their messages.
type rateLimiter struct {
	mu     sync.Mutex
	known  map[string]*problem // keyed by module and message
	counts map[callSite]int    // number of entries in known per call site
}

// callSite identifies the call site that reports a problem; format distinguishes callers that share a wrapper function.
// Problems are limited per call site, so that untrusted input in one message cannot crowd out other messages.
type callSite struct {
	pc     uintptr
	format string
}

// caller returns the call site of the current Logger method.
func caller(format string) callSite {
	var pc [1]uintptr
	runtime.Callers(3, pc[:]) // skip runtime.Callers, this function and the Logger method
	return callSite{pc: pc[0], format: format}
}

type problem struct {
	out               hclog.Logger
	source            callSite
	first             hclog.Level // level of the first message
	what              string
	count             int
	began, last, next time.Time // next is the earliest time for another message
}

// report logs a problem if it is new or has not been logged recently.
func (r *rateLimiter) report(out hclog.Logger, from callSite, first hclog.Level, what, detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	line := what + detail
	line = line[:min(len(line), maxLineBytes)]
	remembered := what[:min(len(what), maxWhatBytes)]
	key := out.Name() + "\n" + remembered
	p := r.known[key]
	if p == nil && r.counts[from] >= maxProblems {
		key = fmt.Sprint(from)
		remembered = "further messages like: " + remembered
		p = r.known[key]
	}
	if p == nil {
		r.known[key] = &problem{
			out:    out,
			source: from,
			first:  first,
			what:   remembered,
			count:  1,
			began:  now,
			last:   now,
			next:   now.Add(firstRepeatAfter),
		}
		r.counts[from]++
		out.Log(first, line)
		return
	}
	p.count++
	p.last = now
	if now.Before(p.next) {
		return
	}
	p.next = now.Add(repeatAfter)
	out.Warn(line + p.summary(p.last))
}

// resolve clears a problem and logs the recovery message, or a generic message if recovery is empty.
func (r *rateLimiter) resolve(module, what, recovery string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := module + "\n" + what[:min(len(what), maxWhatBytes)]
	if p := r.known[key]; p != nil {
		delete(r.known, key)
		r.counts[p.source]--
		if recovery == "" {
			p.out.Info("resolved: " + p.what + p.summary(time.Now()))
		} else {
			p.out.Info(fmt.Sprintf("%s after %v", recovery, time.Since(p.began).Round(100*time.Millisecond)))
		}
	}
}

func (r *rateLimiter) resolveIdle() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, p := range r.known {
		if time.Since(p.last) < idleTimeout {
			continue
		}
		delete(r.known, key)
		r.counts[p.source]--
		if p.count > 1 || p.first < hclog.Warn {
			p.out.Info("no longer occurring: " + p.what + p.summary(p.last))
		}
	}
}

// summary formats the problem's occurrence count and duration.
func (p *problem) summary(end time.Time) string {
	if p.count == 1 {
		return " (once)"
	}
	return fmt.Sprintf(" (%d times in %v)", p.count, end.Sub(p.began).Round(100*time.Millisecond))
}
