package mutant

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"holdfast/sim/patch"

	"github.com/bluekeyes/go-gitdiff/gitdiff"
)

// parseDiff converts a unified diff, as written by git diff or diff -u, to one edit per hunk. It also returns the text
// before the diff.
//
// Paths are relative to the root of the main module. A file of a dependency has its path in the module cache, such as
// github.com/hashicorp/raft@v1.8.0/raft.go; the edit applies to whichever version go.mod selects. A diff can change and
// create text files, but not delete or rename them.
func parseDiff(diff []byte) (preamble string, edits []patch.Edit, err error) {
	files, preamble, err := gitdiff.Parse(bytes.NewReader(diff))
	if err != nil {
		return "", nil, err
	}
	for _, f := range files {
		if f.IsDelete || f.IsRename || f.IsCopy || f.IsBinary {
			return "", nil, fmt.Errorf("%s: deleted, renamed, copied and binary files are not supported", f.OldName)
		}
		module, file := splitPath(f.NewName)
		if !filepath.IsLocal(file) {
			return "", nil, fmt.Errorf("%s: the path must be relative to the root of the module", f.NewName)
		}
		for _, hunk := range f.TextFragments {
			e := editOf(hunk)
			e.Module = module
			e.File = file
			e.Creates = f.IsNew
			edits = append(edits, e)
		}
	}
	if len(edits) == 0 {
		return "", nil, errors.New("no changes found; expected a unified diff, such as the output of git diff")
	}
	return preamble, edits, nil
}

// splitPath splits a path of a diff into [patch.Edit.Module] and [patch.Edit.File].
func splitPath(name string) (module, file string) {
	name = strings.TrimPrefix(name, "b/") // the parser removes git's prefix only after a "diff --git" line
	module, rest, isDependency := strings.Cut(name, "@")
	if !isDependency {
		return "", name
	}
	_, file, _ = strings.Cut(rest, "/")
	return module, file
}

func editOf(hunk *gitdiff.TextFragment) patch.Edit {
	// Earlier hunks have been applied when this one is, so its position in the new file is the relevant one.
	e := patch.Edit{Line: max(int(hunk.NewPosition), 1)}
	for _, line := range hunk.Lines {
		if line.Old() {
			e.Old += line.Line
		}
		if line.New() {
			e.New += line.Line
		}
	}
	return e
}
