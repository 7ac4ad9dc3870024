//go:build lint

package lint

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// singleImplementations lists the operations that only one directory may implement. Other tools and tests must use that
// implementation.
var singleImplementations = []struct {
	what   string
	found  *regexp.Regexp
	folder string
}{
	{"reads /proc", regexp.MustCompile(`"/proc/`), "jepsen/process/"},
	{"reads metrics", regexp.MustCompile(`\+ *"/metrics"`), "jepsen/process/"},
	{"forms a cluster", regexp.MustCompile(`"--(initial-cluster|bootstrap-expect)"`), "jepsen/process/"},
	{"handles signals or exit codes", regexp.MustCompile(`ExitErrHandler|signal\.NotifyContext`), "cmd/internal/program/"},
	{
		"creates an experiment directory",
		regexp.MustCompile(`is not empty; specify an empty or new directory`),
		"cmd/internal/experiment/",
	},
}

// checkDuplicates reports tool code that duplicates an operation listed in singleImplementations.
func checkDuplicates(name, content string) (problems []string) {
	tools := []string{"jepsen/", "sim/", "cmd/holdfast-", "cmd/internal/"}
	if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") ||
		!slices.ContainsFunc(tools, func(folder string) bool { return strings.HasPrefix(name, folder) }) {
		return nil
	}
	for _, p := range singleImplementations {
		if !strings.HasPrefix(name, p.folder) && p.found.MatchString(content) {
			problems = append(problems, name+": "+p.what+"; use "+p.folder)
		}
	}
	return problems
}

// TestNoDuplicateImplementations applies the rule to this tree, and to a violation of each kind.
func TestNoDuplicateImplementations(t *testing.T) {
	for name, content := range readTree(t) {
		assert.Empty(t, checkDuplicates(name, content))
	}
	for _, sample := range []string{
		`os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))`, `get(m.OpsURL + "/metrics")`,
		`[]string{"--initial-cluster", list}`,
		`ExitErrHandler: nil`, `errors.New("is not empty; specify an empty or new directory")`,
	} {
		assert.Len(t, checkDuplicates("jepsen/a/a.go", sample), 1, sample)
		assert.Len(t, checkDuplicates("cmd/holdfast-sim/a.go", sample), 1, sample)
		assert.Empty(t, checkDuplicates("httpd/a.go", sample))
	}
}
