package logs

import (
	"fmt"
	"io"
	"runtime/debug"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// Options configures a Logger. Only Output is required.
type Options struct {
	Output io.Writer
	Level  hclog.Level // minimum level to log; default: info
	JSON   bool        // write one JSON object per line, with etcd's field names, instead of text
	NoTime bool        // omit timestamps
}

// Logger writes the log messages of one module. A nil *Logger discards everything. Its methods are safe for concurrent
// use.
type Logger struct {
	out     hclog.Logger
	limiter *rateLimiter // shared by all modules
	queue   *Queue       // nil unless the output is a Queue
}

// New returns a root logger that writes to o.Output.
func New(o Options) *Logger {
	options := &hclog.LoggerOptions{Level: o.Level, Output: lineWriter{to: o.Output}, DisableTime: o.NoTime}
	if o.JSON {
		options.Output = jsonWriter{to: options.Output}
		options.JSONFormat = true
		options.JSONEscapeDisabled = true
		options.TimeFormat = jsonTimeFormat
	}
	queue, _ := o.Output.(*Queue)
	return &Logger{
		queue:   queue,
		out:     hclog.New(options),
		limiter: &rateLimiter{known: map[string]*problem{}, counts: map[callSite]int{}},
	}
}

// Module returns a logger for the named module. All modules share one level.
func (l *Logger) Module(name string) *Logger {
	if l == nil {
		return nil
	}
	return &Logger{out: l.out.ResetNamed(name), limiter: l.limiter, queue: l.queue}
}

// Flush calls [Queue.Flush] if the output is a Queue.
func (l *Logger) Flush() {
	if l != nil && l.queue != nil {
		l.queue.Flush()
	}
}

// Raw returns the underlying hclog.Logger. Messages written to it are not deduplicated.
func (l *Logger) Raw() hclog.Logger {
	if l == nil {
		return hclog.NewNullLogger()
	}
	return l.out
}

// SetLevel sets the minimum log level for all modules.
func (l *Logger) SetLevel(level hclog.Level) {
	if l != nil {
		l.out.SetLevel(level)
	}
}

// Infof logs a message about normal operation.
func (l *Logger) Infof(format string, args ...any) { l.log(hclog.Info, format, args) }

// Errorf logs a failure. Unlike warnings, errors are not rate-limited.
func (l *Logger) Errorf(format string, args ...any) { l.log(hclog.Error, format, args) }

func (l *Logger) log(level hclog.Level, format string, args []any) {
	if l != nil {
		l.out.Log(level, fmt.Sprintf(format, args...))
	}
}

// Panic logs a recovered panic, followed by one entry for each line of the current stack trace.
func (l *Logger) Panic(what string, value any) {
	l.Errorf("%s: %v", what, value)
	for line := range strings.Lines(string(debug.Stack())) {
		l.Errorf("  %s", strings.ReplaceAll(strings.TrimSpace(line), "\t", " "))
	}
}

// Warnf logs a problem that needs an operator's attention. Identical messages are rate-limited. The format must be a
// constant.
func (l *Logger) Warnf(format string, args ...any) {
	if l != nil {
		l.limiter.report(l.out, caller(format), hclog.Warn, fmt.Sprintf(format, args...), "")
	}
}

// WarnRecurring logs the warning "what: detail". Messages with the same what are rate-limited.
func (l *Logger) WarnRecurring(what string, detail any) {
	if l != nil {
		l.limiter.report(l.out, caller(""), hclog.Warn, what, fmt.Sprintf(": %v", detail))
	}
}

// InfoRecurring is like WarnRecurring, but for problems that are usually transient, such as a restarting member. The
// message becomes a warning only if the problem persists.
func (l *Logger) InfoRecurring(what string, detail any) {
	if l != nil {
		l.limiter.report(l.out, caller(""), hclog.Info, what, fmt.Sprintf(": %v", detail))
	}
}

// Resolve marks a recurring problem as resolved, if it is active. Problems also expire when they stop occurring; see
// ResolveIdle.
func (l *Logger) Resolve(what string) {
	if l != nil {
		l.limiter.resolve(l.out.Name(), what, "")
	}
}

// Recovered is like Resolve, but logs "MESSAGE after DURATION" instead of repeating the text of the problem.
func (l *Logger) Recovered(what, message string) {
	if l != nil {
		l.limiter.resolve(l.out.Name(), what, message)
	}
}

// ResolveIdle resolves the problems that have not occurred recently. It should be called every few seconds.
func (l *Logger) ResolveIdle() {
	if l != nil {
		l.limiter.resolveIdle()
	}
}
