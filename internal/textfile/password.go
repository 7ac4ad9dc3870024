package textfile

import (
	"strings"
	"unicode"
)

// FirstLine returns the first line of text without its line ending. That is the password in a password file.
func FirstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return strings.TrimSuffix(line, "\r")
}

// InvisibleCharacters describes the characters of a password that an editor does not show, and that are missing when the
// password is typed. It returns "" if there are none.
func InvisibleCharacters(password string) string {
	isInvisible := func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Cf) }
	switch {
	case strings.TrimSpace(password) != password:
		return "the line begins or ends with white space, which is part of the password"
	case strings.ContainsRune(password, 0):
		return "the line contains null bytes, which are part of the password; if it is UTF-16, save it as UTF-8"
	case strings.ContainsFunc(password, isInvisible):
		return "the line contains an invisible character, which is part of the password"
	}
	return ""
}
