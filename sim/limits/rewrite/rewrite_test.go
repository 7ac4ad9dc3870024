package rewrite

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/sim/limits"
)

// The table lists exactly the constants that the guest's packages use in comparisons. A new constant needs an entry
// with either a range of values or the reason that runs need not reach it.
func TestEveryLimitIsInTheTable(t *testing.T) {
	found := map[string]bool{}
	for _, folder := range packagesOfTheGuest(t) {
		for _, name := range comparedIn(t, folder) {
			found[folder+"."+name] = true
		}
	}
	known := map[string]bool{}
	for _, l := range limits.All() {
		assert.False(t, known[l.Name()], "twice: %s", l.Name())
		known[l.Name()] = true
		if !l.Drawn() {
			assert.True(t, found[l.Name()], "nothing is compared with %s any more; take it out", l.Name())
		}
	}
	for name := range found {
		assert.True(t, known[name], "sim/limits/table.go lacks %s", name)
	}
	assert.Greater(t, len(found), 100)
}

// packagesOfTheGuest returns the directories of the production packages linked into the guest.
func packagesOfTheGuest(t *testing.T) []string {
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "holdfast/httpd/daemon")
	cmd.Env = append(cmd.Environ(), "GOOS=wasip1", "GOARCH=wasm")
	out, err := cmd.Output()
	require.NoError(t, err)
	var list []string
	for path := range strings.Lines(string(out)) {
		if folder, ok := strings.CutPrefix(strings.TrimSpace(path), "holdfast/"); ok {
			list = append(list, folder)
		}
	}
	return list
}

// comparedIn returns the constants of the package and of package kernel that appear in ordered comparisons or in min
// and max calls.
func comparedIn(t *testing.T, folder string) (list []string) {
	constants := map[string]bool{}
	for _, f := range parse(t, "kernel") {
		addConstants(constants, f, "kernel.")
	}
	files := parse(t, folder)
	for _, f := range files {
		addConstants(constants, f, "")
	}
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BinaryExpr:
				if slices.Contains([]token.Token{token.LSS, token.GTR, token.LEQ, token.GEQ}, n.Op) {
					list = append(list, constantsIn(constants, n.X, n.Y)...)
				}
			case *ast.CallExpr:
				if isCut(n) {
					list = append(list, constantsIn(constants, n.Args...)...)
				}
			}
			return true
		})
	}
	return list
}

func parse(t *testing.T, folder string) (list []*ast.File) {
	paths, err := filepath.Glob(filepath.Join("../../..", folder, "*.go"))
	require.NoError(t, err)
	for _, path := range paths {
		if !strings.HasSuffix(path, "_test.go") {
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			list = append(list, f)
		}
	}
	return list
}

func addConstants(to map[string]bool, f *ast.File, prefix string) {
	for _, d := range f.Decls {
		if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.CONST {
			for _, s := range g.Specs {
				for _, name := range s.(*ast.ValueSpec).Names {
					to[prefix+name.Name] = true
				}
			}
		}
	}
}

// constantsIn returns the constants in the expressions, excluding min and max calls, which are handled separately.
func constantsIn(constants map[string]bool, of ...ast.Expr) (list []string) {
	for _, e := range of {
		ast.Inspect(e, func(n ast.Node) bool {
			name := ""
			switch n := n.(type) {
			case *ast.CallExpr:
				return !isCut(n)
			case *ast.Ident:
				name = n.Name
			case *ast.SelectorExpr:
				if p, ok := n.X.(*ast.Ident); ok {
					name = p.Name + "." + n.Sel.Name
				}
			}
			if constants[name] {
				list = append(list, name)
			}
			_, selector := n.(*ast.SelectorExpr)
			return !selector
		})
	}
	return list
}

// File replaces constants with overrides and instruments comparisons, preserving all other code and line numbers.
func TestFile(t *testing.T) {
	i := limits.ByName("node/replica.maxInflight")
	at := strconv.Itoa(i)
	for _, row := range []struct{ name, before, after string }{
		{"greater", "func f(n int) bool { return n > maxInflight }", "func f(n int) bool { return drawn.Over(#, n > drawn.Of[int](#, maxInflight)) }"},
		{"less, the other way round", "func f(n int) bool { return maxInflight+1 < n }", "func f(n int) bool { return drawn.Over(#, drawn.Of[int](#, maxInflight)+1 < n) }"},
		{"within", "func f(n int) bool { return n <= maxInflight }", "func f(n int) bool { return drawn.Under(#, n <= drawn.Of[int](#, maxInflight)) }"},
		{"cut", "func f(n int) int { return min(n, maxInflight) }", "func f(n int) int { return drawn.Cut(#, min(n, drawn.Of[int](#, maxInflight)), drawn.Of[int](#, maxInflight)) }"},
		{"used", "func f() { use(maxInflight) }", "func f() { use(drawn.Of[int](#, maxInflight)) }"},
		{"repeated", "func f() { for range maxInflight { g() } }", "func f() { for range drawn.Of[int](#, maxInflight) { g() }; drawn.Over(#, true) }"},
		{"a length", "func f() { var a [maxInflight]int }", ""},
		{"metrics", "func f() Stats { return Stats{maxInflight} }", ""},
		{"nothing", "func f(n int) bool { return n > maxOther }", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			got, err := File("node/replica", "package replica\n\n"+row.before+"\n")
			require.NoError(t, err)
			want := "package replica\n\n" + row.before + "\n"
			if row.after != "" {
				want = "package replica; import drawn \"holdfast/sim/limits\"\n\n" + strings.ReplaceAll(row.after, "#", at) + "\n"
			}
			assert.Equal(t, want, got)
		})
	}
	_, err := File("node/replica", "packag")
	assert.ErrorIs(t, err, ErrSource)
}
