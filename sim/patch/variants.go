package patch

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"slices"
	"strings"

	"holdfast/sim/mutant/site"
)

// ErrNotSelectable is wrapped by the error for a variant that changes a declaration other than a function body.
var ErrNotSelectable = errors.New("a variant may only change function bodies and add declarations")

// declaration is a top-level declaration or an import.
type declaration struct {
	name string // the signature of a function, or the full text of any other declaration
	// For a function: the text of its body and of its results, and the offset just inside the body.
	body, results string
	inside        int
	isImport      bool
}

// declarations parses a source file. afterPackage is the offset of the end of its package clause.
func declarations(source string) (list []declaration, afterPackage int, err error) {
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, "", source, parser.SkipObjectResolution)
	if err != nil {
		return nil, 0, err
	}
	offset := func(p token.Pos) int { return files.Position(p).Offset }
	text := func(from, to token.Pos) string { return source[offset(from):offset(to)] }
	for _, spec := range parsed.Imports {
		list = append(list, declaration{name: text(spec.Pos(), spec.End()), isImport: true})
	}
	for _, d := range parsed.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
			list = append(list, declaration{
				name: text(f.Pos(), f.Body.Pos()), body: text(f.Body.Pos(), f.End()),
				results: text(f.Type.Params.End(), f.Body.Pos()), inside: offset(f.Body.Lbrace) + 1,
			})
		} else if g, ok := d.(*ast.GenDecl); !ok || g.Tok != token.IMPORT {
			list = append(list, declaration{name: text(d.Pos(), d.End())})
		}
	}
	return list, offset(parsed.Name.End()), nil
}

// mergeVariants returns a source file that behaves like the variant that the simulator selects, and otherwise like
// the original. Each function that a variant changes begins with a branch to the changed body. The technique is known
// as mutant schemata (Untch, Offutt and Harrold, 1993). No identifier in the package may start with prefix.
func mergeVariants(original string, variants map[string]string, prefix string) (string, error) {
	before, afterPackage, err := declarations(original)
	if err != nil {
		return "", err
	}
	insertions := []Insertion{{Offset: afterPackage, Text: site.Import(Module)}}
	added := map[string]bool{}
	tail := ""
	for n, id := range slices.Sorted(maps.Keys(variants)) {
		selector := fmt.Sprint(prefix, n)
		tail += site.Declaration(selector, id)
		after, _, err := declarations(variants[id])
		if err != nil {
			return "", fmt.Errorf("%s: %w", id, err)
		}
		for _, d := range before {
			if !d.isImport && !slices.ContainsFunc(after, func(a declaration) bool { return a.name == d.name }) {
				return "", fmt.Errorf("%s: %.60q: %w", id, d.name, ErrNotSelectable)
			}
		}
		for _, d := range after {
			switch i := slices.IndexFunc(before, func(b declaration) bool { return b.name == d.name }); {
			case i >= 0 && d.body == before[i].body, added[d.name]:
			case i >= 0 && strings.TrimSpace(d.results) == "":
				insertions = append(insertions, Insertion{
					Offset: before[i].inside,
					Text:   fmt.Sprintf(" if %s.Active() { func() %s(); return };", selector, d.body),
				})
			case i >= 0:
				insertions = append(insertions, Insertion{
					Offset: before[i].inside,
					Text:   fmt.Sprintf(" if %s.Active() { return func()%s%s() };", selector, d.results, d.body),
				})
			case d.isImport:
				added[d.name] = true
				insertions = append(insertions, Insertion{Offset: afterPackage, Text: "; import " + d.name})
			default:
				added[d.name] = true
				tail = tail + "\n" + d.name + d.body + "\n"
			}
		}
	}
	return Insert(original, insertions) + tail, nil
}

// addVariants merges the variants into the files that they change. It reports all variants that no longer apply.
func (p *patched) addVariants(variants map[string][]Edit, modules map[string]module) error {
	byFile := map[string]map[string]string{} // the content of each file in each variant
	var errs error
	for _, id := range slices.Sorted(maps.Keys(variants)) {
		for _, e := range variants[id] {
			path, err := p.target(e, modules)
			if err != nil {
				errs = errors.Join(errs, fmt.Errorf("%s: %w", id, err))
				break
			}
			if byFile[path] == nil {
				byFile[path] = map[string]string{}
			}
			content, seen := byFile[path][id]
			if !seen {
				content = p.changed[path]
			}
			if byFile[path][id], err = e.Apply(content); err != nil {
				errs = errors.Join(errs, fmt.Errorf("%s: %w", id, err))
				break
			}
		}
	}
	if errs != nil {
		return errs
	}
	for i, path := range slices.Sorted(maps.Keys(byFile)) {
		var err error
		p.changed[path], err = mergeVariants(p.changed[path], byFile[path], fmt.Sprintf("file%dVariant", i))
		errs = errors.Join(errs, err)
	}
	return errs
}

// ChangesOnlyBodies reports whether edits change nothing but function bodies and imports. As one of [Sources.Variants],
// such edits cannot affect the other variants.
func ChangesOnlyBodies(ctx context.Context, edits []Edit) (bool, error) {
	p, err := Sources{}.apply(ctx, edits)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(edits, func(e Edit) bool { return e.Creates || !strings.HasSuffix(e.File, ".go") }) {
		return false, nil
	}
	for path, changed := range p.changed {
		original, err := os.ReadFile(path)
		if err != nil {
			return false, err
		}
		before, errBefore := outline(string(original))
		after, errAfter := outline(changed)
		if err := errors.Join(errBefore, errAfter); err != nil {
			return false, fmt.Errorf("%s: %w", path, err)
		}
		if !slices.Equal(before, after) {
			return false, nil
		}
	}
	return true, nil
}

// outline returns the declarations of a source file, without imports and function bodies.
func outline(source string) ([]string, error) {
	list, _, err := declarations(source)
	var names []string
	for _, d := range list {
		if !d.isImport {
			names = append(names, d.name)
		}
	}
	return names, err
}
