package render

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"holdfast/internal/logs"
)

// QuoteName returns the printed form of a key, or of the name of a user, role or member. It is a Go string literal if the
// name could forge a line or control the terminal, or if it would be mistaken for such a literal.
func QuoteName(name string) string {
	if !utf8.ValidString(name) || strings.ContainsFunc(name, logs.IsUnsafe) || UnquoteName(name) != name {
		return strconv.Quote(name)
	}
	return name
}

// UnquoteName reverses [QuoteName]. Any other text is returned unchanged, so that quotes can be part of a name.
func UnquoteName(text string) string {
	name, err := strconv.Unquote(text)
	if err == nil && strconv.Quote(name) == text && (!IsPrintable(name) || UnquoteName(name) != name) {
		return name
	}
	return text
}

// QuoteListEntry is like [QuoteName] for a name in a comma-separated list, in which any entry may be a literal.
func QuoteListEntry(name string) string {
	if strings.Contains(name, ",") || strings.HasPrefix(name, `"`) || strings.TrimSpace(name) != name {
		return strconv.Quote(name)
	}
	return QuoteName(name)
}
