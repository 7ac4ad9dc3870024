package golden

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
)

// Rewrite is the value of the flag -rewrite. GOLDEN=rewrite sets it too, because a package that does not import this one
// rejects the flag. Packages share golden files, so rewrite one package at a time.
var Rewrite = flag.Bool("rewrite", os.Getenv("GOLDEN") == "rewrite",
	"regenerate the expected output; commit only changes that you can explain")

// The shared golden files, relative to the root of the repository.
const (
	Peers = "internal/golden/testdata/peers.txt" // messages between nodes
	Files = "internal/golden/testdata/files.txt" // stored data
)

// Section collects the text of one section of a golden file. The zero value is empty.
type Section struct{ text []byte }

// Linef appends a line.
func (s *Section) Linef(format string, args ...any) {
	s.text = append(fmt.Appendf(s.text, format, args...), '\n')
}

// Add appends an encoding, and the values that it represents.
func (s *Section) Add(name string, encoded []byte, values ...any) {
	for _, v := range values {
		name += " " + Format(v)
	}
	s.Linef("%s\n\t%x", name, encoded)
}

// Check compares s with the named section of a file, which is in the txtar format. With -rewrite, it replaces that section.
func (s *Section) Check(t *testing.T, file, name string) {
	t.Helper()
	if changes := s.compare(t, file, name, func([]byte) bool { return *Rewrite }); changes != nil {
		t.Errorf("section %q has changed, which may break other builds; see \"Changing a format\" in CONTRIBUTING.md\n%.4000s", name, changes)
	}
}

// CheckFrozen is like [Section.Check], but -rewrite can only add lines to the end of the section. The failure for any other
// change includes advice.
func (s *Section) CheckFrozen(t *testing.T, file, name, advice string) {
	t.Helper()
	onlyGrew := false
	changes := s.compare(t, file, name, func(stored []byte) bool {
		onlyGrew = bytes.HasPrefix(s.text, stored)
		return *Rewrite && onlyGrew
	})
	if onlyGrew {
		advice = "to add the new lines, run: make golden"
	}
	if changes != nil {
		t.Errorf("section %q has changed; %s\n%.4000s", name, advice, changes)
	}
}

// compare returns the differences between a stored section and s, or nil. If replace returns true, it stores s instead.
func (s *Section) compare(t *testing.T, file, name string, replace func(stored []byte) bool) (changes []byte) {
	t.Helper()
	path := filepath.Join(root(t), file)
	archive, err := txtar.ParseFile(path)
	require.NoError(t, err)
	i, found := slices.BinarySearchFunc(archive.Files, name, func(f txtar.File, name string) int { return strings.Compare(f.Name, name) })
	if !found {
		archive.Files = slices.Insert(archive.Files, i, txtar.File{Name: name})
	}
	if stored := archive.Files[i].Data; !replace(stored) {
		return diff.Diff(file, stored, "this build", s.text)
	}
	archive.Files[i].Data = s.text
	require.NoError(t, os.WriteFile(path, txtar.Format(archive), 0o644))
	return nil
}

// root returns the root of the repository.
func root(t *testing.T) string {
	dir, err := os.Getwd()
	require.NoError(t, err)
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		require.NotEqual(t, dir, filepath.Dir(dir), "go.mod was not found")
		dir = filepath.Dir(dir)
	}
}
