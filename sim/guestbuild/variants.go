package guestbuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"

	"holdfast/sim/mutant/site"
	"holdfast/sim/patch"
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
	insertions := []patch.Insertion{{Offset: afterPackage, Text: site.Import(patch.Module)}}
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
				insertions = append(insertions, patch.Insertion{
					Offset: before[i].inside,
					Text:   fmt.Sprintf(" if %s.Active() { func() %s(); return };", selector, d.body),
				})
			case i >= 0:
				insertions = append(insertions, patch.Insertion{
					Offset: before[i].inside,
					Text:   fmt.Sprintf(" if %s.Active() { return func()%s%s() };", selector, d.results, d.body),
				})
			case d.isImport:
				added[d.name] = true
				insertions = append(insertions, patch.Insertion{Offset: afterPackage, Text: "; import " + d.name})
			default:
				added[d.name] = true
				tail = tail + "\n" + d.name + d.body + "\n"
			}
		}
	}
	return patch.Insert(original, insertions) + tail, nil
}

// sourceFile identifies a file as a [patch.Edit] does.
type sourceFile struct{ module, name string }

// byFile groups edits by the file that they change, and keeps their order.
func byFile(edits []patch.Edit) map[sourceFile][]patch.Edit {
	groups := map[sourceFile][]patch.Edit{}
	for _, e := range edits {
		file := sourceFile{module: e.Module, name: e.File}
		groups[file] = append(groups[file], e)
	}
	return groups
}

func applyAll(content string, edits []patch.Edit) (_ string, err error) {
	for _, e := range edits {
		if content, err = e.Apply(content); err != nil {
			return "", err
		}
	}
	return content, nil
}

// variantEdits returns one edit for each file that variants change, which merges them into the file.
func variantEdits(variants map[string][]patch.Edit) (merges []patch.Edit) {
	files := map[sourceFile]map[string][]patch.Edit{} // the edits of each variant
	for id, all := range variants {
		for file, edits := range byFile(all) {
			if files[file] == nil {
				files[file] = map[string][]patch.Edit{}
			}
			files[file][id] = edits
		}
	}
	order := func(a, b sourceFile) int { return cmp.Or(cmp.Compare(a.module, b.module), cmp.Compare(a.name, b.name)) }
	for i, file := range slices.SortedFunc(maps.Keys(files), order) {
		merges = append(merges, patch.Edit{Module: file.module, File: file.name, Change: func(original string) (_ string, err error) {
			contents := map[string]string{}
			for _, id := range slices.Sorted(maps.Keys(files[file])) {
				if contents[id], err = applyAll(original, files[file][id]); err != nil {
					return "", fmt.Errorf("%s: %w", id, err)
				}
			}
			return mergeVariants(original, contents, fmt.Sprintf("file%dVariant", i))
		}})
	}
	return merges
}

// ChangesOnlyBodies reports whether edits change nothing but function bodies and imports. As one of [Options.Mutants],
// such edits cannot affect the others.
func ChangesOnlyBodies(ctx context.Context, edits []patch.Edit) (bool, error) {
	if slices.ContainsFunc(edits, func(e patch.Edit) bool { return e.Creates || !strings.HasSuffix(e.File, ".go") }) {
		return false, patch.Check(ctx, patch.Sources{}, edits)
	}
	same := true
	var checks []patch.Edit
	for file, edits := range byFile(edits) {
		checks = append(checks, patch.Edit{Module: file.module, File: file.name, Change: func(original string) (string, error) {
			changed, err := applyAll(original, edits)
			if err != nil {
				return "", err
			}
			before, errBefore := outline(original)
			after, errAfter := outline(changed)
			if err := errors.Join(errBefore, errAfter); err != nil {
				return "", fmt.Errorf("%s: %w", file.name, err)
			}
			same = same && slices.Equal(before, after)
			return changed, nil
		}})
	}
	err := patch.Check(ctx, patch.Sources{}, checks)
	return same && err == nil, err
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
