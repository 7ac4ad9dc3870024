//go:build !race

package golden

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"
)

var (
	// peerPackages define messages. The declarations of the other packages belong in Files, except for their peer calls.
	peerPackages = regexp.MustCompile(`^holdfast/(transport|node/gossip|node/internal/forward)`)
	// formatConstants matches the names of constants that are pinned whatever their value.
	formatConstants = regexp.MustCompile(`(Version|[fF]ormat|Magic|Prefix|Lane|Chars)$|^(status|Proto|[kK]ind)[A-Z]|^responseBit$`)
	// limitConstants matches the sizes and limits of packages with decoders. A reader rejects data that exceeds its limits.
	limitConstants = regexp.MustCompile(
		`^holdfast/(transport.*|wal|internal/subtree|node/(backup|backup/(archive|replay|tables)|gossip|keystore|internal/(datadir|forward|request)))` +
			`\.([mM]ax\w+|\w+(Bytes|Window))$`)
	// reflectiveCodecs matches the functions whose encoding follows from the type of their last argument.
	reflectiveCodecs = regexp.MustCompile(`json\.(Marshal|Unmarshal|\w+\)\.(En|De)code)$|binary\.(Append|Write)$|\.createJSON$`)
	// primitives matches the building blocks of the other encodings.
	primitives = regexp.MustCompile(`^(binary\.(\w+Endian|\w*[vV]arint)|base64\.\w+Encoding|sha\d+\.(New|Sum)\d*)$`)
)

// TestFormatDeclarations pins the formats that follow from declarations. It finds them in the source, so a new peer call,
// JSON field or file name cannot be missed.
func TestFormatDeclarations(t *testing.T) {
	config := &packages.Config{
		Dir:  root(t),
		Mode: packages.NeedName | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo | packages.NeedImports,
	}
	list, err := packages.Load(config,
		"./kernel/...", "./node/...", "./transport/...", "./wal", "./wal/durable", "./internal/subtree", "./cmd/holdfast/internal/etcdfile")
	require.NoError(t, err)
	peers, files := declarations{}, declarations{}
	for _, p := range list {
		require.Empty(t, p.Errors, p.PkgPath)
		switch {
		case strings.HasSuffix(p.Name, "test"):
		case peerPackages.MatchString(p.PkgPath):
			peers.addPackage(p)
		default:
			files.addPackage(p)
		}
		peers.addCalls(p)
	}
	peers.check(t, Peers)
	files.check(t, Files)

	examples, err := os.ReadFile(filepath.Join(root(t), Peers))
	require.NoError(t, err)
	for name := range peers {
		kind, ok := strings.CutPrefix(name, "const link.")
		if ok && strings.HasPrefix(strings.ToLower(kind), "kind") && kind != "kindEnd" {
			assert.True(t, strings.Contains(string(examples), "\n"+kind+" "), "%s has no example of the message %s", Peers, kind)
		}
	}
}

// declarations maps the name of each declaration to its definition.
type declarations map[string]string

func (d declarations) check(t *testing.T, file string) {
	var s Section
	for _, name := range slices.Sorted(maps.Keys(d)) {
		s.Linef("%s%s", name, d[name])
	}
	s.Check(t, file, "declarations")
}

// addPackage adds the constants of p, the types that it encodes by reflection, and the primitives that it uses.
func (d declarations) addPackage(p *packages.Package) {
	inKernel := strings.HasPrefix(p.PkgPath, "holdfast/kernel")
	for _, c := range constantsOf(p.Types) {
		// A text without spaces is the name of a file, a label or a key. The kernel's limits decide how an entry applies.
		isName := c.Val().Kind() == constant.String && !strings.Contains(constant.StringVal(c.Val()), " ")
		if isName || inKernel || formatConstants.MatchString(c.Name()) || limitConstants.MatchString(p.PkgPath+"."+c.Name()) {
			d.addConstant(c)
		}
	}
	if inKernel {
		return // its golden log covers all of its encodings
	}
	for expr := range p.TypesInfo.Types {
		switch expr := expr.(type) {
		case *ast.SelectorExpr:
			if name := types.ExprString(expr); primitives.MatchString(name) {
				file := filepath.Base(p.Fset.Position(expr.Pos()).Filename)
				d[fmt.Sprintf("encoding in %s/%s: %s", p.Name, file, name)] = ""
			}
		case *ast.CallExpr:
			if callee, ok := expr.Fun.(*ast.SelectorExpr); ok {
				if f, ok := p.TypesInfo.Uses[callee.Sel].(*types.Func); ok && reflectiveCodecs.MatchString(f.FullName()) {
					name := d.addType(p.TypesInfo.TypeOf(expr.Args[len(expr.Args)-1]))
					d[fmt.Sprintf("encoding in %s: %s", p.Name, strings.TrimLeft(name, "*"))] = ""
				}
			}
		}
	}
}

// addCalls adds each peer.Method of p.
func (d declarations) addCalls(p *packages.Package) {
	for expr, info := range p.TypesInfo.Types {
		literal, ok := expr.(*ast.CompositeLit)
		if !ok || !strings.HasPrefix(info.Type.String(), "holdfast/transport/peer.") {
			continue
		}
		switch named := info.Type.(*types.Named); named.Obj().Name() {
		case "Service":
			d["service "+p.Name+" "+expand(p, literal)] = ""
		case "Method":
			args := named.TypeArgs()
			d["call "+expand(p, literal)] = fmt.Sprintf("\n\t%s -> %s", d.addType(args.At(0)), d.addType(args.At(1)))
		}
	}
}

// expand formats an expression with the values of its constants, and of the variables that p initializes with a literal.
func expand(p *packages.Package, expr ast.Expr) string {
	if value := p.TypesInfo.Types[expr].Value; value != nil {
		return value.ExactString()
	}
	switch expr := expr.(type) {
	case *ast.KeyValueExpr:
		return expand(p, expr.Key) + ":" + expand(p, expr.Value)
	case *ast.CompositeLit:
		var elements []string
		for _, element := range expr.Elts {
			elements = append(elements, expand(p, element))
		}
		return "{" + strings.Join(elements, " ") + "}"
	case *ast.Ident:
		for _, variable := range p.TypesInfo.InitOrder {
			if literal, ok := variable.Rhs.(*ast.CompositeLit); ok && variable.Lhs[0] == p.TypesInfo.Uses[expr] {
				return expand(p, literal)
			}
		}
	}
	return types.ExprString(expr)
}

// addType adds the named types that t contains, with their constants, and returns the name of t.
func (d declarations) addType(t types.Type) string {
	name := types.TypeString(t, (*types.Package).Name)
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		pkg := t.Obj().Pkg()
		if _, added := d["type "+name]; added || pkg == nil || pkg.Name() == "time" || strings.HasPrefix(pkg.Path(), "encoding/") {
			break
		}
		d["type "+name] = "" // the type may be recursive
		d["type "+name] = " " + d.addType(t.Underlying())
		for method := range t.Methods() {
			if strings.HasPrefix(method.Name(), "Marshal") {
				d["type "+name+" implements "+method.Name()] = ""
			}
		}
		for _, c := range constantsOf(pkg) {
			if types.Identical(c.Type(), t) {
				d.addConstant(c)
			}
		}
	case *types.Struct:
		name = "struct"
		for i := range t.NumFields() {
			field, tag := t.Field(i), reflect.StructTag(t.Tag(i)).Get("json")
			if field.Embedded() {
				name += "\n\t" + strings.TrimSpace(d.addType(field.Type())+" "+tag)
			} else if field.Exported() && tag != "-" {
				name += "\n\t" + strings.TrimSpace(field.Name()+" "+d.addType(field.Type())+" "+tag)
			}
		}
	case *types.Map:
		d.addType(t.Key())
		d.addType(t.Elem())
	case interface{ Elem() types.Type }:
		d.addType(t.Elem())
	}
	return name
}

func (d declarations) addConstant(c *types.Const) {
	d["const "+c.Pkg().Name()+"."+c.Name()] = " = " + c.Val().ExactString()
}

func constantsOf(p *types.Package) (list []*types.Const) {
	for _, name := range p.Scope().Names() {
		if c, ok := p.Scope().Lookup(name).(*types.Const); ok {
			list = append(list, c)
		}
	}
	return list
}
