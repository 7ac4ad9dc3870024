package build

import (
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io"
	"slices"
	"strconv"
	"strings"

	"holdfast/sim/interrupt"
)

// unixPackage is replaced with package syscall, which has the same names for everything that the simulator supports.
const unixPackage = "golang.org/x/sys/unix"

// portableName returns a name for a Go file that does not restrict it to another platform.
func portableName(name string) string {
	guest := platformContext(guestPlatform)
	guest.OpenFile = func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("package p")), nil }
	if matches, err := guest.MatchFile("", name); matches && err == nil {
		return name
	}
	return strings.Replace(name, ".", "_.", 1)
}

// portableSource removes the platform from the build constraints of a Go file, replaces unixPackage, and inserts preemption
// points. It preserves line numbers. A file with a syntax error is left to the compiler.
func portableSource(importPath, source string) string {
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, "", source, parser.ImportsOnly|parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return source
	}
	replace := func(at token.Pos, old, text string) { // from the end of the file to its start, so that offsets stay valid
		offset := files.File(at).Offset(at)
		source = source[:offset] + text + source[offset+len(old):]
	}
	for _, spec := range slices.Backward(parsed.Imports) {
		switch path, _ := strconv.Unquote(spec.Path.Value); {
		case path == unixPackage && spec.Name == nil:
			replace(spec.Path.Pos(), spec.Path.Value, `unix "syscall"`)
		case path == unixPackage:
			replace(spec.Path.Pos(), spec.Path.Value, `"syscall"`)
		}
	}
	for _, group := range slices.Backward(parsed.Comments) {
		for _, comment := range slices.Backward(group.List) {
			switch {
			case comment.Pos() > parsed.Package:
			case constraint.IsGoBuild(comment.Text) && parsed.GoVersion != "": // it also selects the version of the language
				replace(comment.Pos(), comment.Text, "//go:build "+parsed.GoVersion)
			case constraint.IsGoBuild(comment.Text), constraint.IsPlusBuild(comment.Text):
				replace(comment.Pos(), comment.Text, "//")
			}
		}
	}
	if instrumented, err := interrupt.ProgramFile(importPath, source); err == nil {
		return instrumented
	}
	return source
}
