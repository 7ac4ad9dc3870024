package patch

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Module is the path of Holdfast's Go module, such as "holdfast".
var Module = strings.TrimSuffix(reflect.TypeFor[Sources]().PkgPath(), "/sim/patch")

// ErrConflict indicates that both an edit and the base overlay modify the same file.
var ErrConflict = errors.New("changed twice")

// Sources describes the source tree to patch and the changes to make in addition to the edits.
type Sources struct {
	Dir     string // a directory in the main module; defaults to the working directory
	Overlay string // base overlay for go build -overlay, with paths relative to Dir; optional
	Modfile string // alternative go.mod, with a go.sum next to it; optional
	// Rewrite, if not nil, is applied after all edits to each non-test Go file in Folders (directories of the main
	// module) and in the root directories of Modules. folder is an element of one of those lists, and file is the base
	// name.
	Rewrite func(folder, file, source string) (string, error)
	Folders []string
	Modules []string

	toolchain string // GOTOOLCHAIN setting; if empty, inherited from the environment
}

// Toolchain is the Go release used for builds that patch GOROOT. It is pinned because such edits depend on the exact
// runtime source. The go command downloads it if necessary.
const Toolchain = "go1.27.5"

// Flags holds the values of the go command's -overlay and -modfile flags. A field is empty if the flag is not needed.
type Flags struct {
	Overlay, Modfile string
	toolchain        string // see Sources
	goroot           string // symbolic link to GOROOT, used in overlay paths
}

// Build returns a go build command with these flags, followed by args. Callers may append to its Env.
func (f Flags) Build(ctx context.Context, args ...string) *exec.Cmd {
	return f.Command(ctx, "build", args...)
}

// Command is like [Flags.Build] for any subcommand of go that accepts build flags.
func (f Flags) Command(ctx context.Context, subcommand string, args ...string) *exec.Cmd {
	// -modfile cannot be used in workspace mode.
	name := "go"
	env := append(os.Environ(), "GOWORK=off")
	if f.toolchain != "" {
		env = append(env, f.toolchain)
	}
	if f.goroot != "" {
		name = filepath.Join(f.goroot, "bin", "go")
		env = append(env, "GOROOT="+f.goroot, "GOTOOLCHAIN=local")
	}
	cmd := exec.CommandContext(ctx, name,
		append([]string{subcommand, "-overlay=" + f.Overlay, "-modfile=" + f.Modfile}, args...)...)
	cmd.Env = env
	return cmd
}

// virtualDir is the overlay-only directory of the main module that contains replaced modules. No file is ever written
// there.
const virtualDir = ".cache/patched"

// Write writes the overlay and patched files to the directory into, which must exist until the build finishes. Errors
// wrap ErrStale, ErrConflict, or an error from the go command or the file system.
func Write(ctx context.Context, into string, s Sources, edits []Edit) (Flags, error) {
	into, err := filepath.Abs(into)
	if err != nil {
		return Flags{}, fmt.Errorf("patch: %w", err)
	}
	f, err := s.apply(ctx, edits)
	if err != nil {
		return Flags{}, fmt.Errorf("patch: %w", err)
	}
	flags, err := f.write(into, s)
	if err != nil {
		return Flags{}, fmt.Errorf("patch: %w", err)
	}
	return flags, nil
}

// Check verifies that the edits apply, without writing any files.
func Check(ctx context.Context, s Sources, edits []Edit) error {
	if _, err := s.apply(ctx, edits); err != nil {
		return fmt.Errorf("patch: %w", err)
	}
	return nil
}

// patched holds the edited sources in memory.
type patched struct {
	main         string // root of the main module
	gomod        string // path of the go.mod in use
	cachedGOROOT string // GOROOT, if it is a downloaded toolchain in the module cache
	toolchain    string
	replace      map[string]string
	changed      map[string]string // patched content, keyed by original path
	moved        []module          // dependencies with patched files, sorted by path
}

// module is a module or GOROOT, and its directory.
type module struct {
	path, version, dir string
}

func (s Sources) apply(ctx context.Context, edits []Edit) (*patched, error) {
	if slices.ContainsFunc(edits, func(e Edit) bool { return e.Module == GOROOT }) {
		s.toolchain = "GOTOOLCHAIN=" + Toolchain
	}
	p := &patched{changed: map[string]string{}, toolchain: s.toolchain}
	var err error
	if p.replace, err = s.given(); err != nil {
		return nil, err
	}
	dirs, err := s.locate(ctx, p, edits)
	if err != nil {
		return nil, err
	}
	for _, e := range edits {
		path, err := p.target(e, dirs)
		if err != nil {
			return nil, err
		}
		if p.changed[path], err = e.Apply(p.changed[path]); err != nil {
			return nil, err
		}
	}
	for _, path := range s.Modules {
		if m := dirs[path]; !slices.Contains(p.moved, m) {
			p.moved = append(p.moved, m)
		}
	}
	slices.SortFunc(p.moved, func(a, b module) int { return cmp.Compare(a.path, b.path) })
	return p, s.rewrite(p, dirs)
}

// target returns the path of the file that an edit changes, and loads that file into p.changed.
func (p *patched) target(e Edit, modules map[string]module) (string, error) {
	m := modules[e.Module]
	path := filepath.Join(m.dir, filepath.FromSlash(e.File))
	if by, ok := p.replace[path]; ok {
		return "", fmt.Errorf(
			"edit %s: the overlay replaces this file with %s: %w; remove the file from either the edits or the overlay",
			e.name(), by, ErrConflict)
	}
	var err error
	p.changed[path], err = p.content(path)
	if err != nil && !(e.Creates && errors.Is(err, fs.ErrNotExist)) {
		return "", fmt.Errorf("edit %s: %w", e.name(), err)
	}
	if m.version != "" && !slices.Contains(p.moved, m) {
		p.moved = append(p.moved, m)
	}
	return path, nil
}

// rewrite applies Sources.Rewrite.
func (s Sources) rewrite(p *patched, modules map[string]module) error {
	for _, folder := range slices.Concat(s.Folders, s.Modules) {
		dir := filepath.Join(p.main, filepath.FromSlash(folder))
		if slices.Contains(s.Modules, folder) {
			dir = modules[folder].dir
		}
		paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			return fmt.Errorf("rewrite %s: %w", folder, err)
		}
		for _, path := range paths {
			if by, given := p.replace[path]; strings.HasSuffix(path, "_test.go") || given && by == "" {
				// A test, or deleted by the overlay.
				continue
			}
			before, err := p.content(path)
			if err != nil {
				return fmt.Errorf("rewrite %s: %w", folder, err)
			}
			after, err := s.Rewrite(folder, filepath.Base(path), before)
			if err != nil {
				return fmt.Errorf("rewrite %s: %w", path, err)
			}
			if after != before {
				p.changed[path] = after
			}
		}
	}
	return nil
}

// content returns the content of a file after all changes so far.
func (p *patched) content(path string) (string, error) {
	if content, ok := p.changed[path]; ok {
		return content, nil
	}
	b, err := os.ReadFile(cmp.Or(p.replace[path], path))
	return string(b), err
}

// overlay is the JSON format of the go command's -overlay file.
type overlay struct {
	Replace map[string]string
}

// given reads the base overlay and resolves its paths relative to s.Dir.
func (s Sources) given() (map[string]string, error) {
	if s.Overlay == "" {
		return map[string]string{}, nil
	}
	b, err := os.ReadFile(s.Overlay)
	if err != nil {
		return nil, fmt.Errorf("read overlay: %w", err)
	}
	var o overlay
	if err := json.Unmarshal(b, &o); err != nil {
		return nil, fmt.Errorf("read overlay: %s: %w", s.Overlay, err)
	}
	base, err := filepath.Abs(s.Dir)
	if err != nil {
		return nil, fmt.Errorf("read overlay: %w", err)
	}
	whole := func(path string) string {
		if path == "" || filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(base, path)
	}
	replace := map[string]string{}
	for path, by := range o.Replace {
		replace[whole(path)] = whole(by)
	}
	return replace, nil
}

// locate runs the go command to download the modules to edit, and to find their directories.
func (s Sources) locate(ctx context.Context, p *patched, edits []Edit) (map[string]module, error) {
	out, err := s.run(ctx, "env", "GOROOT", "GOMODCACHE", "GOMOD")
	if err != nil {
		return nil, err
	}
	goroot, rest, _ := strings.Cut(strings.TrimSpace(out), "\n")
	cache, gomod, _ := strings.Cut(rest, "\n")
	if strings.HasPrefix(goroot, cache+string(filepath.Separator)) {
		p.cachedGOROOT = goroot
	}
	if gomod == "" || gomod == os.DevNull {
		return nil, fmt.Errorf("%s: no go.mod in this directory or any parent", cmp.Or(s.Dir, "."))
	}
	p.main = filepath.Dir(gomod)
	p.gomod = gomod
	dirs := map[string]module{"": {dir: p.main}, GOROOT: {dir: filepath.Join(goroot, "src")}}
	var flags []string
	if s.Modfile != "" {
		if p.gomod, err = filepath.Abs(s.Modfile); err != nil {
			return nil, err
		}
		flags = []string{"-modfile", p.gomod}
	}
	paths := slices.Clone(s.Modules)
	for _, e := range edits {
		if _, ok := dirs[e.Module]; !ok && !slices.Contains(paths, e.Module) {
			paths = append(paths, e.Module)
		}
	}
	if len(paths) == 0 {
		return dirs, nil
	}
	// go list reports no directory for a module that no build has downloaded yet.
	if _, err = s.run(ctx, slices.Concat([]string{"mod", "download"}, flags, paths)...); err != nil {
		return nil, err
	}
	if out, err = s.run(ctx, slices.Concat([]string{"list", "-m", "-f", "{{.Path}}\t{{.Version}}\t{{.Dir}}"}, flags, paths)...); err != nil {
		return nil, err
	}
	for line := range strings.Lines(out) {
		if f := strings.Split(strings.TrimSpace(line), "\t"); len(f) == 3 && f[2] != "" {
			dirs[f[0]] = module{path: f[0], version: f[1], dir: f[2]}
		}
	}
	for _, path := range paths {
		if _, ok := dirs[path]; !ok {
			return nil, fmt.Errorf("go list: module %s has no directory", path)
		}
	}
	return dirs, nil
}

func (s Sources) run(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = s.Dir
	cmd.Env = append(os.Environ(), "GOFLAGS=", "GOWORK=off")
	if s.toolchain != "" {
		cmd.Env = append(cmd.Env, s.toolchain)
	}
	var out, stderr bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out.String(), nil
}

func (p *patched) write(into string, s Sources) (Flags, error) {
	flags := Flags{toolchain: p.toolchain}
	if p.cachedGOROOT != "" {
		flags.goroot = filepath.Join(into, "goroot")
		if err := os.Symlink(p.cachedGOROOT, flags.goroot); err != nil {
			return Flags{}, err
		}
	}
	for i, path := range slices.Sorted(maps.Keys(p.changed)) {
		to := filepath.Join(into, fmt.Sprintf("%03d-%s", i, filepath.Base(path)))
		if err := os.WriteFile(to, []byte(p.changed[path]), 0o600); err != nil {
			return Flags{}, err
		}
		if rel, ok := strings.CutPrefix(path, p.cachedGOROOT); ok {
			path = flags.goroot + rel
		}
		p.replace[path] = to
	}
	for _, m := range p.moved {
		if err := p.move(m); err != nil {
			return Flags{}, err
		}
	}
	if len(p.replace) > 0 {
		b, err := json.MarshalIndent(overlay{Replace: p.replace}, "", "\t")
		if err != nil {
			return Flags{}, err
		}
		flags.Overlay = filepath.Join(into, "overlay.json")
		if err := os.WriteFile(flags.Overlay, b, 0o600); err != nil {
			return Flags{}, err
		}
	}
	var err error
	switch {
	case len(p.moved) > 0:
		flags.Modfile, err = p.writeModfile(into)
	case s.Modfile != "":
		flags.Modfile = p.gomod
	}
	return flags, err
}

// virtual returns the overlay directory of a moved module, relative to the root of the main module.
func (m module) virtual() string { return "./" + virtualDir + "/" + m.path }

// move maps all files of a module, including patched files, into its virtual directory.
func (p *patched) move(m module) error {
	return filepath.WalkDir(m.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || strings.HasSuffix(path, "_test.go") {
			return err
		}
		rel, err := filepath.Rel(m.dir, path)
		if err != nil {
			return err
		}
		by, changed := p.replace[path]
		if !changed {
			by = path
		}
		delete(p.replace, path) // the go command rejects overlays for files in the module cache
		virtual := filepath.Join(p.main, filepath.FromSlash(m.virtual()), rel)
		p.replace[virtual] = by
		if filepath.Ext(path) == ".s" { // the assembler runs in the directory of its package
			return os.MkdirAll(filepath.Dir(virtual), 0o755)
		}
		return nil
	})
}

// writeModfile copies go.mod and go.sum, and adds a replace directive for each patched dependency.
func (p *patched) writeModfile(into string) (string, error) {
	mod, err := os.ReadFile(p.gomod)
	if err != nil {
		return "", err
	}
	sum, err := os.ReadFile(strings.TrimSuffix(p.gomod, ".mod") + ".sum")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	mod = append(mod, '\n')
	for _, m := range p.moved {
		mod = fmt.Appendf(mod, "replace %s %s => %s\n", m.path, m.version, strconv.Quote(m.virtual()))
	}
	to := filepath.Join(into, "patched.mod")
	if err := os.WriteFile(to, mod, 0o600); err != nil {
		return "", err
	}
	return to, os.WriteFile(filepath.Join(into, "patched.sum"), sum, 0o600)
}
