package render

import (
	"fmt"
	"strings"
)

// ShellWord quotes text as one word of a command that a user may paste into a shell. The result is printable ASCII.
func ShellWord(text string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,:/@"
	needsEscape := func(r rune) bool { return r < ' ' || r > '~' }
	if text != "" && strings.Trim(text, plain) == "" {
		return text
	}
	if !strings.ContainsFunc(text, needsEscape) {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	var escaped strings.Builder
	for _, b := range []byte(text) {
		if strings.IndexByte(plain, b) >= 0 {
			escaped.WriteByte(b)
		} else {
			fmt.Fprintf(&escaped, `\%03o`, b)
		}
	}
	return "$'" + escaped.String() + "'"
}
