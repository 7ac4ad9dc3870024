// Package flags records the flags of the real etcd. A test of the agent checks that each of them is classified.
package flags

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/features"

	"holdfast/jepsen/external/etcd37"
)

const listFile = "../../../../cmd/holdfast/internal/daemoncmd/testdata/etcd-flags.txt"

var update = flag.Bool("update", false, "regenerate "+listFile)

func TestEtcdFlagListIsUpToDate(t *testing.T) {
	kinds := flagsOfMain(t)
	set := flag.NewFlagSet("etcd", flag.ContinueOnError)
	embed.NewConfig().AddFlags(set)
	set.VisitAll(func(f *flag.Flag) { kinds[f.Name] = "flag" })

	// The help omits the hidden flags, but guards against a flag that is defined somewhere else.
	help, err := exec.CommandContext(t.Context(), etcd37.Path("etcd37"), "--help").Output()
	require.NoError(t, err)
	documented := regexp.MustCompile(`(?m)^  --([\w-]+)`).FindAllStringSubmatch(string(help), -1)
	require.NotEmpty(t, documented)
	for _, match := range documented {
		kinds[match[1]] = "flag"
	}

	var list strings.Builder
	for _, name := range slices.Sorted(maps.Keys(kinds)) {
		fmt.Fprintln(&list, kinds[name], name)
	}
	for _, gate := range slices.Sorted(maps.Keys(features.DefaultEtcdServerFeatureGates)) {
		fmt.Fprintln(&list, "gate", gate)
	}
	if *update {
		require.NoError(t, os.WriteFile(listFile, []byte(list.String()), 0o644))
	}
	recorded, err := os.ReadFile(listFile)
	require.NoError(t, err)
	assert.Equal(t, string(recorded), list.String(), "run this test with -update, and classify the new flags")
}

// flagsOfMain returns the flags that package etcdmain adds, which it does not export. Their kind is "obsolete" if etcd
// ignores them, and "flag" otherwise.
func flagsOfMain(t *testing.T) map[string]string {
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.Dir}}",
		"go.etcd.io/etcd/server/v3/etcdmain").Output()
	require.NoError(t, err)
	file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(strings.TrimSpace(string(dir)), "config.go"), nil, 0)
	require.NoError(t, err)
	kinds := map[string]string{}
	add := func(name ast.Expr, kind string) {
		if literal, ok := name.(*ast.BasicLit); ok {
			text, err := strconv.Unquote(literal.Value)
			require.NoError(t, err)
			kinds[text] = kind
		}
	}
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.CallExpr: // such as fs.StringVar(&value, "name", ...)
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && strings.HasSuffix(method.Sel.Name, "Var") {
				add(n.Args[1], "flag")
			}
		case *ast.ValueSpec:
			if n.Names[0].Name == "ignored" {
				for _, name := range n.Values[0].(*ast.CompositeLit).Elts {
					add(name, "obsolete")
				}
			}
		}
	}
	return kinds
}
