// Package logs writes the log of a node: lines with time, level, module and text, or the same as
// JSON.
//
// A fault that lasts causes the same line again and again, with each attempt to do what fails. It is
// logged when it begins, then rarely, with how often it was seen and since when, and when it is over.
//
// Each entry is one line: control characters are escaped, so callers may log untrusted input.
package logs
