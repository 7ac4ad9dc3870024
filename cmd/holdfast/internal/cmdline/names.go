package cmdline

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/render"

	"github.com/urfave/cli/v3"
)

// ParseNames is like [ParseList], but an entry may also be a Go string literal, which can contain any character.
func ParseNames(text string, before []string) ([]string, error) {
	var names []string
	for text != "" {
		var name string
		if name, text = cutName(text); name != "" {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, errors.New("the list is empty")
	}
	list := slices.Clone(before)
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list, nil
}

// cutName returns the first entry of a list for ParseNames, and the text after its comma.
func cutName(text string) (name, rest string) {
	text = strings.TrimSpace(text)
	if literal, err := strconv.QuotedPrefix(text); err == nil && text[0] == '"' {
		trailing, rest, _ := strings.Cut(text[len(literal):], ",")
		if name, err := strconv.Unquote(literal); err == nil && strings.TrimSpace(trailing) == "" {
			return name, rest
		}
	}
	name, rest, _ = strings.Cut(text, ",")
	return strings.TrimSpace(name), rest
}

// The operands, by their word in ArgsUsage, and the flags of client commands that accept the result of render.QuoteName.
var (
	nameOperands = []string{"USER", "ROLE", "MEMBER", "NODE"}
	nameFlags    = []string{"client", "role", "roles", "username"}
)

// acceptsPrintedKey reports whether the named command accepts the result of render.QuoteName for a key. Only those for
// diagnosis do. The others take keys exactly, as etcdctl does, because scripts pass them their users' text.
func acceptsPrintedKey(command string) bool {
	return command == "history" || command == "revert" || command == "du"
}

// QuoteKey returns the operand that specifies a key to the named command. The result may need shell quoting.
func QuoteKey(command, key string) string {
	if acceptsPrintedKey(command) {
		return render.QuoteName(key)
	}
	return key
}

// unquoteOperands replaces the operands of cmd that are printed names with the names themselves.
func unquoteOperands(cmd *cli.Command, operands []string) {
	for i, word := range strings.Fields(cmd.ArgsUsage) {
		word = strings.Trim(word, "[]")
		if i < len(operands) && (acceptsPrintedKey(cmd.Name) || slices.Contains(nameOperands, word)) {
			operands[i] = unquoteName(operands[i], word == "USER" && cmd.Name == "add")
		}
	}
}

// unquoteName is [render.UnquoteName] for an argument that may have the form USER:PASSWORD.
func unquoteName(text string, mayHavePassword bool) string {
	if user, password, ok := strings.Cut(text, ":"); ok && mayHavePassword {
		return render.UnquoteName(user) + ":" + password
	}
	return render.UnquoteName(text)
}

// QuoteFlagValue returns the argument that gives a flag the specified value. The result may need shell quoting.
func QuoteFlagValue(flag, value string) string {
	switch {
	case flag == "tables":
		return render.QuoteListEntry(value)
	case slices.Contains(nameFlags, flag):
		return render.QuoteName(value)
	}
	return value
}
