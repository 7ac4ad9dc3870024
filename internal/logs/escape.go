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

func escape(text, keep string) string {
	var out strings.Builder
	for _, r := range text {
		switch {
		case strings.ContainsRune(keep, r):
			out.WriteRune(r)
		case r == '\n':
			out.WriteString(`\n`)
		case r == utf8.RuneError || unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control):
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
