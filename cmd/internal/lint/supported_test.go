//go:build lint

package lint

import (
	"fmt"
	"go/types"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"
)

// supportedPackages lists the packages whose whole API is supported according to docs/guides/go.md.
var supportedPackages = []string{module, module + "/httpd/holdfasttest", module + "/sim/engine", module + "/sim/disk", module + "/sim/simtest"}

// checkExposedTypes reports the types of this module's unsupported packages that an importer of p can reach.
func checkExposedTypes(p *types.Package) (problems []string) {
	seen := map[types.Type]bool{}
	var visit func(path string, t types.Type)
	visit = func(path string, t types.Type) {
		if seen[t] {
			return
		}
		seen[t] = true
		if named, ok := t.(interface{ Obj() *types.TypeName }); ok && named.Obj().Pkg() != nil {
			from := named.Obj().Pkg().Path()
			if strings.HasPrefix(from, module+"/") && !slices.Contains(supportedPackages, from) {
				problems = append(problems, fmt.Sprintf("%s: exposes %s, whose package is not supported; define a type here", path, t))
				return
			}
		}
		for _, part := range visibleParts(t) {
			visit(path, part)
		}
	}
	for _, name := range p.Scope().Names() {
		if object := p.Scope().Lookup(name); object.Exported() {
			visit(p.Path()+"."+name, object.Type())
		}
	}
	return problems
}

// visibleParts returns the types that t directly refers to, except in unexported fields and methods.
func visibleParts(t types.Type) (parts []types.Type) {
	if owner, ok := t.(interface{ Methods() iter.Seq[*types.Func] }); ok {
		for method := range owner.Methods() {
			if method.Exported() {
				parts = append(parts, method.Type())
			}
		}
	}
	switch t := t.(type) {
	case *types.Alias:
		parts = append(parts, t.Rhs())
	case *types.Named:
		parts = append(parts, t.Underlying())
		parts = slices.AppendSeq(parts, t.TypeArgs().Types())
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				parts = append(parts, field.Type())
			}
		}
	case *types.Signature:
		parts = append(parts, t.Params(), t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, v.Type())
		}
	case *types.Map:
		parts = append(parts, t.Key(), t.Elem())
	case interface{ Elem() types.Type }:
		parts = append(parts, t.Elem())
	}
	return parts
}

func TestLintDetectsExposedTypes(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"go.mod":       {Data: []byte("module holdfast\n\ngo 1.27\n")},
		"node/node.go": {Data: []byte("package node; type T struct{}")},
	}))
	for source, problems := range map[string]int{
		"type A = node.T":              1,
		"type S struct{ F []*node.T }": 1,
		"type S struct{ s }; type s int; func (*s) M() (t node.T) { return }": 1,
		"type I interface{ M(map[node.T]int) }":                               1,
		"type g[T any] int; var V g[node.T]":                                  1,
		"type S struct{ f node.T; Next *S }; func (S) m(node.T) {}":           0,
	} {
		content := `package holdfast; import "holdfast/node"; ` + source
		require.NoError(t, os.WriteFile(filepath.Join(dir, "sample.go"), []byte(content), 0o644))
		assert.Len(t, checkExposedTypes(loadTypes(t, dir, ".")[0].Types), problems, source)
	}
}

func loadTypes(t *testing.T, dir string, patterns ...string) []*packages.Package {
	config := &packages.Config{
		Dir:  dir,
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo | packages.NeedImports,
	}
	list, err := packages.Load(config, patterns...)
	require.NoError(t, err)
	require.NotEmpty(t, list)
	for _, p := range list {
		require.Empty(t, p.Errors, p.PkgPath)
	}
	return list
}
