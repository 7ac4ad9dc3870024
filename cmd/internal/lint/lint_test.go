//go:build lint

package lint

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestRepositoryPassesLint applies every rule to this repository.
func TestRepositoryPassesLint(t *testing.T) {
	t.Run("imports", func(t *testing.T) {
		for _, p := range listPackages(t) {
			assert.Empty(t, checkImports(p))
			assert.Empty(t, checkBoundaries(p))
			assert.Empty(t, checkReach(p))
		}
	})
	t.Run("supported packages", func(t *testing.T) {
		for _, p := range loadTypes(t, ".", supportedPackages...) {
			assert.Empty(t, checkExposedTypes(p.Types))
		}
	})
	t.Run("files", func(t *testing.T) {
		files := readTree(t)
		assert.Empty(t, checkPackageDocs(files))
		assert.Empty(t, checkLeaks(files))
		assert.Empty(t, checkLinks(os.DirFS("."), files))
		for name, content := range files {
			if strings.HasSuffix(name, ".go") {
				assert.Empty(t, checkSource(name, content))
			}
			if strings.HasSuffix(name, ".md") {
				assert.Empty(t, checkProcedures(name, content))
			}
		}
	})
}

// --- Layers: which package may import which ---------------------------------

// layer is a directory of the module and the layers that it may import. Tests may import anything. A layer includes its
// subdirectories, unless they are listed separately.
type layer struct {
	path    string
	imports []string
}

// layers lists the layers in docs/internals/architecture.md, lowest first. Builds with the "faults" tag, in which wal
// imports wal/faults, are not checked.
var layers = []layer{
	{path: "kernel", imports: []string{"kernel"}},
	{path: "wal", imports: []string{"wal", "internal/invariant"}},
	{path: "wal/faults", imports: nil},
	{path: "docs/examples", imports: []string{"wal", "transport"}},
	{path: "internal", imports: []string{"internal/invariant", "internal/logs"}},
	{path: "transport", imports: []string{"internal", "transport", "wal/durable"}},
	{path: "internal/client", imports: []string{"kernel", "transport"}},
	{path: "internal/subtree", imports: []string{"kernel", "internal/client", "node/changes"}},
	{path: "node", imports: []string{"internal", "kernel", "wal", "transport", "node"}},
	{path: "httpd", imports: []string{"internal", "kernel", "wal", "transport", "node", "httpd"}},
	{path: module, imports: []string{"transport", "node", "httpd"}},
	{path: "httpd/holdfasttest", imports: []string{"transport", module}},
	{path: "internal/bubble", imports: []string{"wal"}},
	{path: "internal/clustertest", imports: []string{
		"kernel", "transport", "node", "httpd", "internal/bubble", "internal/clustertest", "internal/invariant",
	}},
	{path: "jepsen", imports: []string{"kernel", "node", "jepsen", "wal/faults", "internal/client", "internal/subtree"}},
	{path: "sim", imports: []string{"internal", "kernel", "wal", "transport", "node", "httpd", "jepsen", "sim"}},
	{path: "cmd", imports: []string{
		"internal", "internal/client", "internal/subtree", "kernel", "wal", "transport", "node", "httpd", "jepsen", "sim", "cmd",
	}},
}

// layerOf returns the most specific layer that contains a package of this module.
func layerOf(importPath string) (layer, bool) {
	var best layer
	path := strings.TrimPrefix(importPath, module+"/")
	for _, r := range layers {
		if (path == r.path || strings.HasPrefix(path, r.path+"/")) && len(r.path) > len(best.path) {
			best = r
		}
	}
	return best, best.path != ""
}

type goPackage struct {
	ImportPath string
	Imports    []string // direct imports, excluding tests
	Deps       []string // transitive imports, excluding tests
}

func listPackages(t *testing.T) []goPackage {
	command := exec.Command("go", "list", "-e", "-json=ImportPath,Imports,Deps", "./...")
	out, err := command.Output()
	require.NoError(t, err, "go list")
	var list []goPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p goPackage
		require.NoError(t, decoder.Decode(&p))
		list = append(list, p)
	}
	require.NotEmpty(t, list)
	return list
}

// checkImports finds imports of a higher layer.
func checkImports(p goPackage) (problems []string) {
	from, ok := layerOf(p.ImportPath)
	if !ok {
		return []string{p.ImportPath + ": belongs to no layer; see docs/internals/architecture.md"}
	}
	for _, imported := range p.Imports {
		to, ours := layerOf(imported)
		if strings.HasPrefix(imported+"/", module+"/") &&
			(!ours || !slices.Contains(from.imports, to.path) &&
				!slices.Contains(from.imports, strings.TrimPrefix(imported, module+"/"))) {
			problems = append(problems,
				fmt.Sprintf("%s: imports %s, but %s may import only %v; move the code or define an interface",
					p.ImportPath, imported, from.path, from.imports))
		}
	}
	return problems
}

// metricsLibrary may be imported only through httpd/metrics. It would make the simulator's guest, which includes httpd
// and its dependencies, 25% larger.
const metricsLibrary = "github.com/prometheus/"

// checkReach reports transitive imports of test code by the daemon, and of the Prometheus library by the guest.
func checkReach(p goPackage) (problems []string) {
	if p.ImportPath == module+"/httpd" {
		for _, reached := range p.Deps {
			if strings.HasPrefix(reached, metricsLibrary) {
				problems = append(problems, fmt.Sprintf(
					"%s: depends on %s; only httpd/metrics may, to keep it out of the simulator's guest",
					p.ImportPath, reached))
			}
		}
	}
	if p.ImportPath != module+"/cmd/holdfast" {
		return problems
	}
	for _, reached := range p.Deps {
		r, ours := layerOf(reached)
		if strings.HasPrefix(reached, module+"/") && ours &&
			slices.Contains([]string{"sim", "jepsen", "wal/faults"}, r.path) {
			problems = append(problems,
				fmt.Sprintf("%s: depends on %s; the daemon must not include test code", p.ImportPath, reached))
		}
	}
	return problems
}

func TestLintDetectsForbiddenImports(t *testing.T) {
	for _, p := range []goPackage{
		{ImportPath: "holdfast/kernel", Imports: []string{"holdfast/wal"}},
		{ImportPath: "holdfast/kernel", Imports: []string{"holdfast/node/internal/replica"}},
		{ImportPath: "holdfast/node/internal/replica", Imports: []string{"holdfast/httpd"}},
		{ImportPath: "holdfast/transport/raftrpc", Imports: []string{"holdfast/wal"}},
		{ImportPath: "holdfast/httpd", Imports: []string{"holdfast/sim/guest"}},
		{ImportPath: "holdfast/jepsen/conform", Imports: []string{"holdfast/httpd"}},
		{ImportPath: "holdfast/wal", Imports: []string{"holdfast/util"}},
		{ImportPath: "holdfast/util"},
	} {
		assert.NotEmpty(t, checkImports(p), p.ImportPath)
	}
	assert.Empty(t, checkImports(goPackage{
		ImportPath: "holdfast/transport/raftrpc",
		Imports:    []string{"fmt", "holdfast/transport"},
	}))
	assert.NotEmpty(t, checkReach(goPackage{ImportPath: "holdfast/cmd/holdfast", Deps: []string{"fmt", "holdfast/sim"}}))
	assert.NotEmpty(t, checkReach(goPackage{
		ImportPath: "holdfast/httpd",
		Deps:       []string{"fmt", metricsLibrary + "client_golang/prometheus"},
	}))
	assert.Empty(t, checkReach(goPackage{
		ImportPath: "holdfast/httpd/metrics",
		Deps:       []string{metricsLibrary + "client_golang/prometheus"},
	}))
	assert.NotEmpty(t, checkReach(goPackage{
		ImportPath: "holdfast/cmd/holdfast",
		Deps:       []string{"holdfast/wal", "holdfast/wal/faults"},
	}))
	assert.Empty(t, checkReach(goPackage{ImportPath: "holdfast/cmd/holdfast-sim", Deps: []string{"holdfast/sim"}}))
}

// --- Files -----------------------------------------------------------------

// ignored lists the generated directories, which are not under version control.
var ignored = []string{".git", "bin", "dist", ".cache", "holdfast.data"}

// readTree reads the repository's source files, excluding test data and build output.
func readTree(t *testing.T) map[string]string {
	files := map[string]string{}
	require.NoError(t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if slices.Contains(ignored, path) || entry.Name() == "testdata" || entry.Name() == "node_modules" {
				return filepath.SkipDir
			}
			return nil
		}
		if !slices.Contains([]string{".go", ".md", ".mk", ".sh", ".svg", ".service", ".yaml", ""}, filepath.Ext(path)) ||
			path == "LICENSE" {
			return nil
		}
		content, err := os.ReadFile(path)
		files[filepath.ToSlash(path)] = string(content)
		return err
	}))
	return files
}

// checkSource reports violations of the rules for Go files.
func checkSource(name, content string) (problems []string) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, content, parser.ParseComments)
	if err != nil {
		return append(problems, fmt.Sprintf("%s: %v", name, err))
	}
	report := func(node ast.Node, cause string) {
		problems = append(problems, fmt.Sprintf("%s: %s", fset.Position(node.Pos()), cause))
	}
	findSkips(file, map[string]bool{}, report)
	if !strings.HasSuffix(name, "_test.go") {
		findUndocumented(file, report)
		findSystemAccess(name, content, file, report)
	}
	return problems
}

// findSkips reports skipped tests. It checks the receiver's declared type, because rapid's Skip method only skips one
// action.
func findSkips(root ast.Node, tests map[string]bool, report func(ast.Node, string)) {
	ast.Inspect(root, func(node ast.Node) bool {
		var kind *ast.FuncType
		var body *ast.BlockStmt
		switch n := node.(type) {
		case *ast.FuncDecl:
			kind, body = n.Type, n.Body
		case *ast.FuncLit:
			kind, body = n.Type, n.Body
		case *ast.SelectorExpr:
			receiver, ok := n.X.(*ast.Ident)
			if ok && tests[receiver.Name] && slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, n.Sel.Name) {
				report(n, "skips a test; fail instead, or use a build tag")
			}
		}
		if body == nil {
			return true
		}
		inner := map[string]bool{}
		for name := range tests {
			inner[name] = tests[name]
		}
		for _, field := range kind.Params.List {
			for _, name := range field.Names {
				inner[name.Name] = strings.HasPrefix(types.ExprString(field.Type), "*testing.")
			}
		}
		findSkips(body, inner, report)
		return false
	})
}

// findUndocumented reports exported names without a doc comment. One comment may cover a group of constants or
// variables.
func findUndocumented(file *ast.File, report func(ast.Node, string)) {
	const cause = "exported identifier has no doc comment; describe its behavior, units and errors"
	for _, declaration := range file.Decls {
		switch d := declaration.(type) {
		case *ast.FuncDecl:
			if d.Doc == nil && d.Name.IsExported() && (d.Recv == nil || ast.IsExported(receiverName(d))) {
				report(d, d.Name.Name+": "+cause)
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch s := spec.(type) {
				case *ast.TypeSpec:
					if s.Name.IsExported() && d.Doc == nil && s.Doc == nil {
						report(s, s.Name.Name+": "+cause)
					}
				case *ast.ValueSpec:
					if s.Names[0].IsExported() && d.Doc == nil && s.Doc == nil && s.Comment == nil {
						report(s, s.Names[0].Name+": "+cause)
					}
				}
			}
		}
	}
}

func receiverName(d *ast.FuncDecl) string {
	name := strings.TrimPrefix(types.ExprString(d.Recv.List[0].Type), "*")
	name, _, _ = strings.Cut(name, "[")
	return name
}

// guestDirs lists the directories compiled into the simulator's guest, whose system calls must also work in the
// guest.
var guestDirs = []string{"kernel/", "node/", "wal/", "transport/", "httpd/", "internal/"}

// findSystemAccess reports guest code that bypasses package os and transport.Network, except in platform-specific
// files.
func findSystemAccess(name, content string, file *ast.File, report func(ast.Node, string)) {
	inGuest := slices.ContainsFunc(guestDirs, func(r string) bool { return strings.HasPrefix(name, r) })
	tagged := strings.Contains(content, "//go:build ") || strings.HasSuffix(name, "_wasip1.go") ||
		strings.HasSuffix(name, "_linux.go")
	// The guest has its own model of gossip, and does not link node/gossip.
	if !inGuest || tagged || strings.HasPrefix(name, "node/gossip/") {
		return
	}
	for _, spec := range file.Imports {
		if path := strings.Trim(spec.Path.Value, `"`); path == "C" || strings.HasPrefix(path, "golang.org/x/sys") {
			report(spec, "imports "+path+" outside a build-tagged file")
		}
	}
	if strings.HasPrefix(name, "transport/") {
		return
	}
	ast.Inspect(file, func(node ast.Node) bool {
		if s, ok := node.(*ast.SelectorExpr); ok && types.ExprString(s.X) == "net" &&
			(strings.HasPrefix(s.Sel.Name, "Listen") || strings.HasPrefix(s.Sel.Name, "Dial")) && s.Sel.Name != "Listener" {
			report(s, "net."+s.Sel.Name+": use transport.Network instead")
		}
		return true
	})
}

// checkPackageDocs reports packages without a package comment in doc.go.
func checkPackageDocs(files map[string]string) (problems []string) {
	dirs := map[string]bool{}
	for name := range files {
		if strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") {
			dirs[filepath.ToSlash(filepath.Dir(name))] = true
		}
	}
	opening := regexp.MustCompile(`(?m)^// (Package|Command) \w+`)
	for dir := range dirs {
		if !opening.MatchString(files[path.Join(dir, "doc.go")]) {
			problems = append(problems, dir+": missing doc.go; describe the package's guarantees and limitations")
		}
	}
	slices.Sort(problems)
	return problems
}

func TestLintEnforcesPerFileRules(t *testing.T) {
	for name, source := range map[string]string{
		"function":      "func F() {}",
		"method":        "// T is.\ntype T struct{}\n\nfunc (t *T[K]) M() {}",
		"type":          "type T struct{}",
		"constant":      "const C = 1",
		"unfinished":    "func f( {",
		"cgo":           `import "C"`,
		"raw system":    `import "golang.org/x/sys/unix"`,
		"own listener":  `var l = net.ListenTCP`,
		"own dialer":    `var d net.Dialer`,
		"skip":          "func f(t *testing.T) { t.Skip() }",
		"skip in inner": "func f(t *testing.T) { func() { t.Skipf(\"\") }() }",
	} {
		assert.Len(t, checkSource("wal/a.go", "package a\n"+source+"\n"), 1, name)
	}
	for _, source := range []string{
		"//go:build linux\n\npackage a\nimport \"golang.org/x/sys/unix\"\n",
		"package a\nvar l net.Listener\nfunc f(t *rapid.T) { t.Skip() }\n",
		"package a\n// Limits.\nconst (\n\tA = 1\n)\n",
		"package a\nfunc f(t *testing.T) { g(func(t *rapid.T) { t.Skip() }) }\n",
	} {
		assert.Empty(t, checkSource("wal/a.go", source))
	}
	assert.Len(t, checkPackageDocs(map[string]string{
		"wal/a.go":      "package wal",
		"kernel/doc.go": "// Package kernel is.",
		"kernel/a.go":   "",
	}), 1)
}
