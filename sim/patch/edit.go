package patch

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrStale indicates that an edit's Old text is missing or ambiguous, because the source has changed since the edit
// was written.
var ErrStale = errors.New("the source has changed; update the edit")

// GOROOT is the Edit.Module value for standard library files, whose paths are relative to $GOROOT/src.
const GOROOT = "GOROOT"

// Edit replaces a piece of a source file.
type Edit struct {
	// Module is the path of the module that contains the file, GOROOT, or empty for the main module.
	Module string
	// File is the slash-separated path of the file within the module.
	File string
	// Old is the text to replace. It must occur exactly once in the file. New replaces it. Later
	// edits of a file see the result of earlier ones.
	Old, New string
	// Line, if not 0, marks the hunk of a diff, and is the line at which Old is expected. Old and New then consist of
	// whole lines, and Old is found more leniently; see applyHunk.
	Line int
	// Creates marks an edit that creates the file with the content New.
	Creates bool
	// Change, if not nil, computes the new content of the file, and Old and New are ignored.
	Change func(content string) (string, error)
}

// Apply returns content with the edit applied. Any error wraps ErrStale, or comes from Change.
func (e Edit) Apply(content string) (string, error) {
	if e.Change != nil {
		return e.Change(content)
	}
	if e.Creates {
		return e.New, nil
	}
	if e.Line > 0 {
		return e.applyHunk(content)
	}
	switch n := strings.Count(content, e.Old); {
	case e.Old == "":
		return "", fmt.Errorf("edit %s: the search text is empty: %w", e.name(), ErrStale)
	case n != 1:
		return "", fmt.Errorf("edit %s: found %d matches instead of one: %w; searched for:\n%s",
			e.name(), n, ErrStale, e.Old)
	}
	return strings.Replace(content, e.Old, e.New, 1), nil
}

// applyHunk replaces the occurrence of Old that is nearest to Line. If there is none, it ignores the outermost lines of
// context, as patch(1) does, until the rest occurs exactly once.
func (e Edit) applyHunk(content string) (string, error) {
	lines := slices.Collect(strings.Lines(content))
	old := slices.Collect(strings.Lines(e.Old))
	replacement := slices.Collect(strings.Lines(e.New))
	found := occurrences(lines, old)
	for len(found) == 0 {
		before := len(old)
		old, replacement = trimContext(old, replacement)
		found = occurrences(lines, old)
		if len(old) == before || len(found) > 1 {
			return "", fmt.Errorf("edit %s, line %d: %w; searched for:\n%s", e.name(), e.Line, ErrStale, e.Old)
		}
	}
	distance := func(index int) int { return max(index+1-e.Line, e.Line-index-1) }
	at := slices.MinFunc(found, func(a, b int) int { return distance(a) - distance(b) })
	return strings.Join(slices.Replace(lines, at, at+len(old), replacement...), ""), nil
}

// occurrences returns the indices at which lines contains part.
func occurrences(lines, part []string) []int {
	var found []int
	for i := 0; i+len(part) <= len(lines); i++ {
		if slices.Equal(lines[i:i+len(part)], part) {
			found = append(found, i)
		}
	}
	return found
}

// trimContext removes the first line and the last line of a hunk if they are unchanged. It leaves at least one old
// line.
func trimContext(old, replacement []string) ([]string, []string) {
	if len(old) > 1 && len(replacement) > 0 && old[0] == replacement[0] {
		old = old[1:]
		replacement = replacement[1:]
	}
	if len(old) > 1 && len(replacement) > 0 && old[len(old)-1] == replacement[len(replacement)-1] {
		old = old[:len(old)-1]
		replacement = replacement[:len(replacement)-1]
	}
	return old, replacement
}

func (e Edit) name() string {
	if e.Module == "" {
		return e.File
	}
	return e.Module + ": " + e.File
}
