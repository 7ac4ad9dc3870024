package render

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ShellWord quotes text as one word of a command that a user may paste into a shell. The result is printable. Any POSIX
// shell accepts it if text is printable too; otherwise, it uses the $'...' syntax.
func ShellWord(text string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,:/@"
	if text != "" && strings.Trim(text, plain+"=") == "" && text[0] != '=' { // zsh expands a leading "="
		return text
	}
	if IsPrintable(text) {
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

// InlineCommand formats a command for the middle of a sentence, with [ShellWord] applied to each word. The result is
// enclosed in single quotes, or in double quotes if the command has single quotes of its own.
func InlineCommand(format string, words ...string) string {
	quoted := make([]any, len(words))
	for i, word := range words {
		quoted[i] = ShellWord(word)
	}
	command := fmt.Sprintf(format, quoted...)
	if strings.Contains(command, "'") {
		return `"` + command + `"`
	}
	return "'" + command + "'"
}

// PathOperand returns path in a form that a command such as rm cannot mistake for an option.
func PathOperand(path string) string {
	if strings.HasPrefix(path, "-") {
		return "./" + path
	}
	return path
}

// IsPrintable reports whether text is valid UTF-8 that consists of visible characters and ASCII spaces.
func IsPrintable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}
