package patch

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"
)

// VariantVariable is the environment variable that selects one of [Sources.Variants] at run time.
const VariantVariable = "HOLDFAST_MUTANT"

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

// mergeVariants returns a source file that behaves like the variant that VariantVariable selects, and otherwise like
// the original. Each function that a variant changes begins with a branch to the changed body. The technique is known
// as mutant schemata (Untch, Offutt and Harrold, 1993). selector must be an identifier that is unused in the package.
func mergeVariants(original string, variants map[string]string, selector string) (string, error) {
	before, afterPackage, err := declarations(original)
	if err != nil {
		return "", err
	}
	insertions := []Insertion{{Offset: afterPackage, Text: `; import variants "os"`}}
	added := map[string]bool{}
	tail := fmt.Sprintf("\nvar %s = variants.Getenv(%q)\n", selector, VariantVariable)
	for _, id := range slices.Sorted(maps.Keys(variants)) {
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
					Text:   fmt.Sprintf(" if %s == %q { func() %s(); return };", selector, id, d.body),
				})
			case i >= 0:
				insertions = append(insertions, Insertion{
					Offset: before[i].inside,
					Text:   fmt.Sprintf(" if %s == %q { return func()%s%s() };", selector, id, d.results, d.body),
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
		p.changed[path], err = mergeVariants(p.changed[path], byFile[path], fmt.Sprint("selectedVariant", i))
		errs = errors.Join(errs, err)
	}
	return errs
}
