package lint

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// onePlace lists the operations that only one directory may implement. Other tools and tests must use that
// implementation.
var onePlace = []struct {
	what   string
	found  *regexp.Regexp
	folder string
}{
	{"reads /proc", regexp.MustCompile(`"/proc/`), "jepsen/process/"},
	{"reads metrics", regexp.MustCompile(`\+ *"/metrics"`), "jepsen/process/"},
	{"is the frame of a program", regexp.MustCompile(`ExitErrHandler|signal\.NotifyContext`), "cmd/internal/program/"},
	{
		"makes a directory for an experiment",
		regexp.MustCompile(`is not empty; specify an empty or new directory`),
		"cmd/internal/experiment/",
	},
}

// checkPlaces reports tool code that duplicates an operation listed in onePlace.
func checkPlaces(name, content string) (problems []string) {
	tools := []string{"jepsen/", "sim/", "cmd/holdfast-", "cmd/internal/"}
	if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") ||
		!slices.ContainsFunc(tools, func(folder string) bool { return strings.HasPrefix(name, folder) }) {
		return nil
	}
	for _, p := range onePlace {
		if !strings.HasPrefix(name, p.folder) && p.found.MatchString(content) {
			problems = append(problems, name+": "+p.what+"; use "+p.folder)
		}
	}
	return problems
}

// TestPlaces applies the rule to this tree, and to a violation of each kind.
func TestPlaces(t *testing.T) {
	for name, content := range readTree(t) {
		assert.Empty(t, checkPlaces(name, content))
	}
	for _, sample := range []string{
		`os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))`, `get(m.OpsURL + "/metrics")`,
		`ExitErrHandler: nil`, `errors.New("is not empty; specify an empty or new directory")`,
	} {
		assert.Len(t, checkPlaces("jepsen/a/a.go", sample), 1, sample)
		assert.Len(t, checkPlaces("cmd/holdfast-sim/a.go", sample), 1, sample)
		assert.Empty(t, checkPlaces("httpd/a.go", sample))
	}
}
