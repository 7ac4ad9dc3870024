package rewrite

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"

	"holdfast/sim/limits"
	"holdfast/sim/patch"
)

// ErrSource is wrapped by the error that [File] returns if it cannot parse the source.
var ErrSource = errors.New("rewrite limits")

// Folders returns the directories of the packages that have limits.
func Folders() []string {
	var list []string
	for _, l := range limits.All() {
		for _, folder := range []string{l.Package, l.ComparedIn} {
			if folder != "" && !slices.Contains(list, folder) {
				list = append(list, folder)
			}
		}
	}
	return list
}

// File instruments a source file of the package in folder, preserving line numbers. The result reads randomized limits
// from package limits and reports when a comparison reaches a limit.
func File(folder, source string) (string, error) {
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, folder, source, parser.SkipObjectResolution)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrSource, err)
	}
	w := &rewriter{files: files, source: source, known: ofPackage(folder)}
	for _, d := range parsed.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil && !w.reports(f) {
			w.function = f.Name.Name
			ast.Inspect(f.Body, w.visit)
		}
	}
	if len(w.insertions) == 0 {
		return source, nil
	}
	w.insert(parsed.Name.End(), 0, fmt.Sprintf("; import drawn %q", patch.Module+"/sim/limits"))
	return patch.Insert(source, w.insertions), nil
}

// reports reports whether f collects metrics. Such functions only display limits and are not instrumented.
func (w *rewriter) reports(f *ast.FuncDecl) bool {
	return slices.ContainsFunc([]string{"Metrics", "Stats", "Gauge"}, func(t string) bool {
		return strings.Contains(w.text(f.Type), t)
	})
}

// ofPackage maps each limit of a package to its index in limits.All. Keys are constant names or "function: expression".
func ofPackage(folder string) map[string]int {
	known := map[string]int{}
	for i, l := range limits.All() {
		if l.Package == folder {
			known[l.Const] = i
		}
		if cmp.Or(l.ComparedIn, l.Package) == folder {
			for _, text := range l.Compared {
				known[text] = i
			}
		}
	}
	return known
}

type rewriter struct {
	files      *token.FileSet
	source     string
	known      map[string]int
	function   string
	insertions []patch.Insertion
	visited    int
}

func (w *rewriter) offset(at token.Pos) int { return w.files.Position(at).Offset }

func (w *rewriter) text(n ast.Node) string { return w.source[w.offset(n.Pos()):w.offset(n.End())] }

func (w *rewriter) insert(at token.Pos, order int, text string) {
	w.insertions = append(w.insertions, patch.Insertion{Offset: w.offset(at), Order: order, Text: text})
}

// around wraps a node in a prefix and a suffix. Outer nodes are visited first, so their text encloses the text added
// for inner nodes.
func (w *rewriter) around(n ast.Node, before, behind string) {
	w.visited++
	w.insert(n.Pos(), w.visited, before)
	w.insert(n.End(), -w.visited, behind)
}

func (w *rewriter) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.ArrayType, *ast.GenDecl: // array lengths and constant declarations must remain constant
		return false
	case *ast.BinaryExpr:
		w.compare(n)
	case *ast.RangeStmt: // a loop that runs to completion has reached the limit
		if i, ok := w.limit(n.X); ok {
			w.insert(n.End(), 0, fmt.Sprintf("; drawn.Over(%d, true)", i))
		}
	case *ast.CallExpr:
		w.cut(n)
	case *ast.SelectorExpr:
		if _, limit := w.limit(n); !limit {
			ast.Inspect(n.X, w.visit)
			return false
		}
		w.use(n)
		return false
	case *ast.Ident:
		w.use(n)
	}
	return true
}

// limit returns the index of the limit that n denotes.
func (w *rewriter) limit(n ast.Expr) (position int, ok bool) {
	text := w.text(n)
	if position, ok = w.known[text]; !ok {
		position, ok = w.known[w.function+": "+text]
	}
	return position, ok
}

// limitIn returns the index of a limit that occurs in n.
func (w *rewriter) limitIn(n ast.Expr) (position int, ok bool) {
	ast.Inspect(n, func(inner ast.Node) bool {
		if call, is := inner.(*ast.CallExpr); ok || is && isCut(call) {
			return false
		}
		if e, is := inner.(ast.Expr); is {
			position, ok = w.limit(e)
		}
		return !ok
	})
	return position, ok
}

// use replaces a constant with a lookup of its override.
func (w *rewriter) use(n ast.Expr) {
	i, ok := w.limit(n)
	if l := limits.All(); ok && l[i].Const == w.text(n) {
		w.around(n, w.of(i), ")")
	}
}

// of returns the opening of a call to limits.Of for limit i.
func (w *rewriter) of(i int) string {
	l := limits.All()[i]
	kind := cmp.Or(l.Type, "int")
	for _, other := range l.OtherTypes {
		if t, ok := strings.CutPrefix(other, w.function+": "); ok {
			kind = t
		}
	}
	return fmt.Sprintf("drawn.Of[%s](%d, ", kind, i)
}

// compare instruments a comparison to report when the limit is reached.
func (w *rewriter) compare(n *ast.BinaryExpr) {
	above := n.Op == token.GTR || n.Op == token.GEQ || n.Op == token.EQL
	if !above && n.Op != token.LSS && n.Op != token.LEQ {
		return
	}
	i, ok := w.limitIn(n.Y)
	if !ok {
		if i, ok = w.limitIn(n.X); !ok {
			return
		}
		above = !above || n.Op == token.EQL
	}
	if above {
		w.around(n, fmt.Sprintf("drawn.Over(%d, ", i), ")")
	} else {
		w.around(n, fmt.Sprintf("drawn.Under(%d, ", i), ")")
	}
}

// cut instruments a min or max call to report when the result equals the limit.
func (w *rewriter) cut(n *ast.CallExpr) {
	if !isCut(n) {
		return
	}
	for _, arg := range n.Args {
		if i, ok := w.limitIn(arg); ok {
			constant := limits.All()[i].Const
			value := strings.ReplaceAll(w.text(arg), constant, w.of(i)+constant+")")
			w.around(n, fmt.Sprintf("drawn.Cut(%d, ", i), ", "+value+")")
			return
		}
	}
}

func isCut(n *ast.CallExpr) bool {
	f, ok := n.Fun.(*ast.Ident)
	return ok && (f.Name == "min" || f.Name == "max")
}
