// Package logs writes the log of a node: lines with a time, level, module and text, or the same as JSON.
//
// A persistent problem would cause the same line at every retry. It is logged when it begins, then rarely with a count
// and a duration, and again when it is resolved.
//
// Each entry is one line: control characters are escaped, so callers may log untrusted input.
package logs
