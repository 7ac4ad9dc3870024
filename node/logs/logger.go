package logs

import (
	"fmt"
	"io"
	"runtime/debug"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// Options configure a log. The zero value of a field is its default, but Output is required.
type Options struct {
	Output io.Writer
	Level  hclog.Level // the least level that is written; default: info
	JSON   bool        // a JSON object a line, instead of text
	NoTime bool        // lines do not begin with the time
}

// Logger is the log of one module. A nil *Logger discards everything. Its methods may be called from
// any goroutine.
type Logger struct {
	out      hclog.Logger
	problems *problems // of all modules
}

// New returns a log.
func New(o Options) *Logger {
	return &Logger{
		out: hclog.New(&hclog.LoggerOptions{
			Level: o.Level, Output: lineWriter{o.Output}, JSONFormat: o.JSON, JSONEscapeDisabled: true, DisableTime: o.NoTime,
		}),
		problems: &problems{known: map[string]*problem{}, counts: map[source]int{}},
	}
}

// Module returns the log of a module. All modules have the same level.
func (l *Logger) Module(name string) *Logger {
	if l == nil {
		return nil
	}
	return &Logger{l.out.ResetNamed(name), l.problems}
}

// Raw returns the log for packages that log to an hclog.Logger. What they log is not checked for repetitions.
func (l *Logger) Raw() hclog.Logger {
	if l == nil {
		return hclog.NewNullLogger()
	}
	return l.out
}

// SetLevel changes the least level that is written, for all modules.
func (l *Logger) SetLevel(level hclog.Level) {
	if l != nil {
		l.out.SetLevel(level)
	}
}

// Infof logs what happens in normal operation.
func (l *Logger) Infof(format string, args ...any) { l.log(hclog.Info, format, args) }

// Errorf logs why something has ended.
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

// Warnf logs what an operator should look at. The same text is logged rarely while it is repeated.
// The format must be a constant.
func (l *Logger) Warnf(format string, args ...any) {
	if l != nil {
		l.problems.report(l.out, caller(format), hclog.Warn, fmt.Sprintf(format, args...), "")
	}
}

// WarnRecurring logs the warning "what: detail". Repetitions with the same what are logged rarely.
func (l *Logger) WarnRecurring(what string, detail any) {
	if l != nil {
		l.problems.report(l.out, caller(""), hclog.Warn, what, fmt.Sprintf(": %v", detail))
	}
}

// InfoRecurring is like WarnRecurring for a problem that is normal while brief, such as a member that restarts. It is
// logged as a warning only if it persists.
func (l *Logger) InfoRecurring(what string, detail any) {
	if l != nil {
		l.problems.report(l.out, caller(""), hclog.Info, what, fmt.Sprintf(": %v", detail))
	}
}

// Resolve ends a problem. It does nothing if there is none. Otherwise a problem ends when it has not
// occurred for some time: see ResolveIdle.
func (l *Logger) Resolve(what string) {
	if l != nil {
		l.problems.resolve(l.out.Name(), what, "")
	}
}

// Recovered is like Resolve, but logs "MESSAGE after DURATION" instead of repeating the text of the problem.
func (l *Logger) Recovered(what, message string) {
	if l != nil {
		l.problems.resolve(l.out.Name(), what, message)
	}
}

// ResolveIdle ends the problems that were not seen for some time. It should be called every few seconds.
func (l *Logger) ResolveIdle() {
	if l != nil {
		l.problems.resolveIdle()
	}
}
