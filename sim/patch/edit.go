package patch

import (
	"errors"
	"fmt"
	"strings"
)

// ErrStale indicates that an edit's Old text does not occur exactly once, because the source has changed since the edit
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
}

// Apply returns content with the edit applied. Any error wraps ErrStale.
func (e Edit) Apply(content string) (string, error) {
	switch n := strings.Count(content, e.Old); {
	case e.Old == "":
		return "", fmt.Errorf("edit %s: the search text is empty: %w", e.name(), ErrStale)
	case n != 1:
		return "", fmt.Errorf("edit %s: found %d matches instead of one: %w; searched for:\n%s", e.name(), n, ErrStale, e.Old)
	}
	return strings.Replace(content, e.Old, e.New, 1), nil
}

func (e Edit) name() string {
	if e.Module == "" {
		return e.File
	}
	return e.Module + ": " + e.File
}
