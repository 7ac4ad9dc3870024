package lint

import (
	"slices"
	"strings"
)

// pending lists the prefixes of known violations that are being fixed. Delete this file, and the
// calls of withoutPending, when none is left.
var pending = []string{
	"jepsen.Operation:",
	"jepsen.session:",
}

func withoutPending(problems []string) []string {
	return slices.DeleteFunc(problems, func(problem string) bool {
		return slices.ContainsFunc(pending, func(prefix string) bool { return strings.HasPrefix(problem, prefix) })
	})
}
