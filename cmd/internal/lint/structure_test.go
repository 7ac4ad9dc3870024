package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// maxMethodFiles is the number of non-test files over which the methods of a type may be spread.
const maxMethodFiles = 10

// boundaries restrict imports that the layers would allow. Each path includes its subpackages.
var boundaries = []struct {
	from, denied string
	except       []string
	advice       string
}{
	{"holdfast/httpd", "holdfast/node/replica", nil, "use package node"},
	{"holdfast/sim/engine", module, []string{"holdfast/sim/engine", "holdfast/sim/disk"}, "the engine must not depend on the store"},
	{"holdfast/sim/disk", module, []string{"holdfast/sim/disk"}, "the engine must not depend on the store"},
}

// checkBoundaries finds imports that cross one of the boundaries.
func checkBoundaries(p goPackage) (problems []string) {
	within := func(pkg string, roots ...string) bool {
		return slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(pkg+"/", root+"/") })
	}
	for _, b := range boundaries {
		for _, imported := range p.Imports {
			if within(p.ImportPath, b.from) && within(imported, b.denied) && !within(imported, b.except...) {
				problems = append(problems, fmt.Sprintf("%s: imports %s; %s", p.ImportPath, imported, b.advice))
			}
		}
	}
	return problems
}

func TestBoundariesViolations(t *testing.T) {
	for _, c := range []struct {
		from, to string
		problems int
	}{
		{"httpd", "node/replica", 1},
		{"httpd/consul", "node/replica", 1},
		{"httpd/consul", "node", 0},
		{"node", "node/replica", 0},
		{"sim/engine", "kernel", 1},
		{"sim/engine", "sim", 1},
		{"sim/engine/network", "transport", 1},
		{"sim/engine", "sim/engine/network", 0},
		{"sim/engine", "sim/disk", 0},
		{"sim/disk", "wal", 1},
	} {
		p := goPackage{ImportPath: module + "/" + c.from, Imports: []string{"fmt", module + "/" + c.to}}
		assert.Len(t, checkBoundaries(p), c.problems, c)
	}
}

// checkMethodFiles finds types whose methods are spread over too many non-test files.
func checkMethodFiles(files map[string]string) (problems []string) {
	counts := map[string]int{}
	for name, content := range files {
		if path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, content, parser.SkipObjectResolution)
		if err != nil {
			continue // checkSource reports parse errors
		}
		receivers := map[string]bool{}
		for _, declaration := range file.Decls {
			if d, ok := declaration.(*ast.FuncDecl); ok && d.Recv != nil {
				receivers[receiverName(d)] = true
			}
		}
		for receiver := range receivers {
			counts[path.Dir(name)+"."+receiver]++
		}
	}
	for name, n := range counts {
		if n > maxMethodFiles {
			problems = append(problems, fmt.Sprintf("%s: has methods in %d files, the limit is %d; split the type", name, n, maxMethodFiles))
		}
	}
	slices.Sort(problems)
	return problems
}

func TestMethodFilesViolations(t *testing.T) {
	const method = "package a\nfunc (t *T[K]) a() {}\nfunc (t T[K]) b() {}\n"
	files := map[string]string{"wal/a_test.go": method, "node/a.go": method}
	for i := range maxMethodFiles {
		files[fmt.Sprintf("wal/%d.go", i)] = method
	}
	assert.Empty(t, checkMethodFiles(files))
	files["wal/a.go"] = method
	assert.Len(t, checkMethodFiles(files), 1)
}
