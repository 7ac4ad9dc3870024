// Package logs writes a node's log, as text or JSON lines with a timestamp, level, module and message.
//
// Messages about a persistent problem are rate-limited. The problem is logged when it first occurs, then periodically
// with a count and a duration, and again when it is resolved.
//
// Each entry is one line: control characters are escaped, so callers may log untrusted input.
//
// A [Logger] writes synchronously. With a [Queue] as its output, a blocked reader cannot block its callers.
package logs
