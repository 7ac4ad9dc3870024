package logs

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape escapes line breaks, terminal control characters and invalid UTF-8. The escape sequences are also valid inside
// a JSON string.
func Escape(text string) string { return escape(text, "") }

// EscapeLines is like Escape, but keeps newlines and tabs.
func EscapeLines(text string) string { return escape(text, "\n\t") }

// EscapeError wraps an error whose text may quote untrusted input, so that [Escape] is applied to the text.
func EscapeError(err error) error { return escapedError{error: err} }

type escapedError struct{ error }

func (e escapedError) Error() string { return Escape(e.error.Error()) }
func (e escapedError) Unwrap() error { return e.error }

// IsUnsafe reports whether r can break a line, reorder text or control a terminal.
func IsUnsafe(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
}

// KeepLines marks an error whose line breaks are intended, for [ErrorText]. The caller must have escaped any untrusted
// text in it.
func KeepLines(err error) error { return multilineError{error: err} }

type multilineError struct{ error }

func (e multilineError) Unwrap() error { return e.error }

// ErrorText returns the message of err with [Escape] applied. The only line breaks that remain are those between joined
// errors, and those in errors marked by [KeepLines].
func ErrorText(err error) string {
	text := err.Error()
	var causes []error
	switch e := err.(type) {
	case multilineError:
		return EscapeLines(text)
	case interface{ Unwrap() error }:
		causes = []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		causes = e.Unwrap()
	}
	var out strings.Builder
	for i, cause := range causes {
		if cause == nil {
			continue
		}
		if before, after, found := strings.Cut(text, cause.Error()); found {
			if isJoined := i > 0 && before == "\n"; !isJoined {
				before = Escape(before)
			}
			out.WriteString(before + ErrorText(cause))
			text = after
		}
	}
	return out.String() + Escape(text)
}

func escape(text, keep string) string {
	var out strings.Builder
	for _, r := range text {
		switch {
		case strings.ContainsRune(keep, r):
			out.WriteRune(r)
		case r == '\n':
			out.WriteString(`\n`)
		case r == utf8.RuneError || IsUnsafe(r):
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			out.WriteRune(r)
		}
	}
	return out.String()
}

// lineWriter writes each log entry as exactly one line, even if it contains untrusted input. It relies on hclog writing
// each entry with a single call.
type lineWriter struct{ to io.Writer }

// Write implements io.Writer.
func (w lineWriter) Write(entry []byte) (int, error) {
	line := bytes.TrimSuffix(entry, []byte("\n"))
	_, err := w.to.Write([]byte(Escape(string(line)) + "\n"))
	return len(entry), err
}
