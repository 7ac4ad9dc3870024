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
func Escape(text string) string {
	var out strings.Builder
	for _, r := range text {
		switch {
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
