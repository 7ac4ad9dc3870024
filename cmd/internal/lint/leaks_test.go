//go:build lint

package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// checkLeaks reports packages that start goroutines but have no leak check in their tests. It ignores WebAssembly-only
// files, which these tests do not run.
func checkLeaks(files map[string]string) (problems []string) {
	watched := regexp.MustCompile(`\b(goleak\.VerifyTestMain|goleak\.Find|clustertest\.Main)\(`)
	starts := map[string]string{}
	watches := map[string]bool{}
	for name, content := range files {
		dir := filepath.ToSlash(filepath.Dir(name))
		switch {
		case strings.HasSuffix(name, "_test.go"):
			watches[dir] = watches[dir] || watched.MatchString(content)
		case strings.HasSuffix(name, ".go") && !strings.HasPrefix(content, "//go:build wasip1\n") &&
			!strings.HasSuffix(name, "_wasip1.go"):
			if at := findStart(name, content); at != "" && (starts[dir] == "" || at < starts[dir]) {
				starts[dir] = at
			}
		}
	}
	for dir, at := range starts {
		if !watches[dir] {
			problems = append(problems, at+
				": starts a goroutine, but the package has no leak check; add a TestMain that calls goleak.VerifyTestMain")
		}
	}
	slices.Sort(problems)
	return problems
}

// findStart returns the first position at which a file starts a goroutine with a go statement, AfterFunc or a group's
// Go method, or "" if there is none.
func findStart(name, content string) (at string) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, content, parser.SkipObjectResolution)
	if err != nil {
		return "" // checkSource reports parse errors
	}
	ast.Inspect(file, func(node ast.Node) bool {
		found := false
		switch n := node.(type) {
		case *ast.GoStmt:
			found = true
		case *ast.CallExpr:
			s, ok := n.Fun.(*ast.SelectorExpr)
			found = ok && (s.Sel.Name == "AfterFunc" || s.Sel.Name == "Go")
		}
		if found && at == "" {
			at = fset.Position(node.Pos()).String()
		}
		return at == ""
	})
	return at
}

func TestLintRequiresGoroutineLeakChecks(t *testing.T) {
	const checked = "package a\nfunc TestMain(m *testing.M) { goleak.VerifyTestMain(m) }\n"
	for _, body := range []string{"go f()", "time.AfterFunc(1, f)", "context.AfterFunc(ctx, f)", "group.Go(f)"} {
		source := "package a\nfunc F() { " + body + " }\n"
		assert.Len(t, checkLeaks(map[string]string{"wal/a.go": source}), 1, body)
		assert.Len(t, checkLeaks(map[string]string{
			"wal/a.go":          source,
			"wal/b_test.go":     "package a\n",
			"wal/sub/a_test.go": checked,
		}), 1, body)
		assert.Empty(t, checkLeaks(map[string]string{"wal/a.go": source, "wal/main_test.go": checked}), body)
		assert.Empty(t, checkLeaks(map[string]string{"wal/a.go": "//go:build wasip1\n\n" + source}), body)
	}
	assert.Empty(t, checkLeaks(map[string]string{
		"wal/a.go":      "package a\n// go f()\nconst s = \"go f()\"\n",
		"wal/a_test.go": "package a\nfunc f() { go f() }\n",
	}))
}
