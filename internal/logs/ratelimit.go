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

// report logs a problem if it is new or has not been logged recently. what identifies the problem, and detail is
// appended to the message. The first message has the level first, and repeats are warnings.
func (r *rateLimiter) report(out hclog.Logger, site callSite, first hclog.Level, what, detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	line := what + detail
	line = line[:min(len(line), maxLineBytes)]
	description := what[:min(len(what), maxWhatBytes)]
	key := out.Name() + "\n" + description
	ongoing := r.known[key]
	if ongoing == nil && r.counts[site] >= maxProblems {
		// The call site has too many distinct problems, so the rest share one entry.
		key = fmt.Sprint(site)
		description = "further messages like: " + description
		ongoing = r.known[key]
	}

	if ongoing == nil {
		r.known[key] = &problem{
			out:    out,
			source: site,
			first:  first,
			what:   description,
			count:  1,
			began:  now,
			last:   now,
			next:   now.Add(firstRepeatAfter),
		}
		r.counts[site]++
		out.Log(first, line)
		return
	}

	ongoing.count++
	ongoing.last = now
	if now.Before(ongoing.next) {
		return
	}
	ongoing.next = now.Add(repeatAfter)
	out.Warn(line + ongoing.summary(ongoing.last))
}

// resolve clears a problem and logs the recovery message, or a generic message if recovery is empty.
func (r *rateLimiter) resolve(module, what, recovery string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := module + "\n" + what[:min(len(what), maxWhatBytes)]
	resolved := r.known[key]
	if resolved == nil {
		return
	}
	delete(r.known, key)
	r.counts[resolved.source]--

	if recovery == "" {
		resolved.out.Info("resolved: " + resolved.what + resolved.summary(time.Now()))
		return
	}
	duration := time.Since(resolved.began).Round(100 * time.Millisecond)
	resolved.out.Info(fmt.Sprintf("%s after %v", recovery, duration))
}

// resolveIdle forgets the problems that have not occurred for idleTimeout. It logs their end, except for a warning that
// occurred only once.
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
