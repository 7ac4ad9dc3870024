package mutant

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/sim/mutant/site"
	"holdfast/sim/patch"
)

// limitMemory is a shell script that runs its arguments with at most 4 GiB, because a mutant may allocate without bound.
const limitMemory = `ulimit -d 4194304; exec "$0" "$@"`

// ErrTestFailed indicates that a Go test failed, crashed or timed out.
var ErrTestFailed = errors.New("test failed")

// Package is a package that has tests without a build tag.
type Package struct {
	Path string // import path

	dir     string
	imports []string // everything that is linked into the test binary
}

// Packages returns the packages that match the patterns, and whose tests import any of the mutants.
func Packages(ctx context.Context, patterns []string, list []Mutant) ([]Package, error) {
	const format = "{{.ImportPath}}\t{{.Dir}}\t{{join .Deps \" \"}}"
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-test", "-f", format}, patterns...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, &stderr)
	}
	var packages []Package
	for line := range strings.Lines(string(out)) {
		name, rest, isTest := strings.Cut(line, ".test\t")
		dir, imports, _ := strings.Cut(rest, "\t")
		p := Package{Path: name, dir: dir, imports: strings.Fields(imports)}
		if isTest && slices.ContainsFunc(list, p.Imports) {
			packages = append(packages, p)
		}
	}
	return packages, nil
}

// Contains reports whether the mutant changes the package itself.
func (p Package) Contains(m Mutant) bool { return slices.Contains(m.packages(), p.Path) }

// Imports reports whether the mutant changes any code in the package's test binary.
func (p Package) Imports(m Mutant) bool {
	return slices.ContainsFunc(m.packages(), func(changed string) bool { return slices.Contains(p.imports, changed) })
}

// packages returns the import paths of the packages that the mutant changes.
func (m Mutant) packages() []string {
	const module = "holdfast"
	if m.file != nil {
		return []string{path.Join(module, path.Dir(m.file.path))}
	}
	var paths []string
	for _, e := range m.Edits {
		paths = append(paths, path.Join(cmp.Or(e.Module, module), path.Dir(e.File)))
	}
	return paths
}

// TestBuild builds and runs test binaries that contain mutants. Different packages may be compiled concurrently.
type TestBuild struct {
	dir   string
	flags patch.Flags
}

// NewTestBuild prepares a build with the edits and with all mutants in list, except for standalone ones. The caller must
// close it.
func NewTestBuild(ctx context.Context, list []Mutant, edits []patch.Edit) (*TestBuild, error) {
	dir, err := os.MkdirTemp("", "holdfast-tests")
	if err != nil {
		return nil, err
	}
	b := &TestBuild{dir: dir}
	b.flags, err = patch.Write(ctx, dir, patch.Sources{Variants: Edits(list)}, append(instrument(list), edits...))
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// Close deletes the binaries.
func (b *TestBuild) Close() error { return os.RemoveAll(b.dir) }

// compile returns the test binary of a package, and builds it on first use.
func (b *TestBuild) compile(ctx context.Context, p Package) (string, error) {
	binary := filepath.Join(b.dir, p.Path+".test")
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	// The compiler's settings match the Makefile, to share its build cache.
	cmd := b.flags.Command(ctx, "test", "-c", "-vet=off", "-trimpath", "-gcflags=all=-dwarf=false", "-ldflags=-s -w",
		"-o", binary, p.Path)
	cmd.Env = append(cmd.Env, "CGO_ENABLED=0", "GOGC=400")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("compile the tests of %s: %w\n%s", p.Path, err, out)
	}
	return binary, nil
}

// Test is a top-level test, fuzz target or example.
type Test struct {
	Package
	Name string
}

// String returns the qualified name of the test.
func (t Test) String() string { return t.Path + "." + t.Name }

// List returns the tests of a package.
func (b *TestBuild) List(ctx context.Context, p Package) ([]Test, error) {
	binary, err := b.compile(ctx, p)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, binary, "-test.list=^(Test|Fuzz|Example)")
	cmd.Dir = p.dir
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests of %s: %w", p.Path, err)
	}
	var tests []Test
	for name := range strings.FieldsSeq(string(out)) {
		tests = append(tests, Test{Package: p, Name: name})
	}
	return tests, nil
}

// Run runs a test in its own process with the mutant id, or with none if id is empty, and returns the elapsed time. Unless
// output is nil, it receives the test's output, which includes the [site.Name] of each mutant that the test reaches.
func (b *TestBuild) Run(ctx context.Context, t Test, id string, timeout time.Duration, output io.Writer) (time.Duration, error) {
	binary, err := b.compile(ctx, t.Package)
	if err != nil {
		return 0, err
	}
	temp, err := os.MkdirTemp("", "mutant") // a test that crashes does not delete its files
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(temp)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// -test.timeout stops the test even if this process is killed.
	cmd := exec.CommandContext(ctx, "sh", "-c", limitMemory, binary,
		"-test.run=^"+t.Name+"$", "-test.failfast", "-test.timeout="+timeout.String())
	cmd.Dir = t.dir
	// With a fixed seed, a property test reaches the same mutants in every run.
	cmd.Env = append(cmd.Environ(), site.Env+"="+id, "TMPDIR="+temp, "GOGC=400",
		"RAPID_SEED=1", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s")
	cmd.Stdout = output
	cmd.Stderr = output
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("start %v: %w", t, err)
	}
	if err := cmd.Wait(); err != nil {
		return time.Since(start), fmt.Errorf("%w: %w", ErrTestFailed, cmp.Or(ctx.Err(), err))
	}
	return time.Since(start), nil
}
