package build

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	gobuild "go/build"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// listedPackage and listedModule are parts of the output of go list.
type listedPackage struct {
	ImportPath, Dir                             string
	GoFiles, IgnoredGoFiles, SFiles, EmbedFiles []string
	Standard                                    bool
	Module                                      *listedModule // nil in the standard library, and if the package is missing
	Error                                       *struct{ Err string }
}

type listedModule struct {
	Main                            bool
	Path, Version, GoMod, GoVersion string
	Replace                         *listedModule
}

// modFile is a part of the output of go mod edit.
type modFile struct {
	Godebug []struct{ Key, Value string }
	Replace []struct {
		Old, New struct{ Path, Version string }
	}
}

func readModFile(ctx context.Context, name string) (modFile, error) {
	files, err := runJSON[modFile](goCommand(ctx, "", "mod", "edit", "-json", name))
	if err != nil {
		return modFile{}, err
	}
	return files[0], nil
}

// loadProgram reads a main package, and all packages that it imports on any of the platforms. It can write to the directory temp.
func loadProgram(ctx context.Context, pkg, temp string) (*program, error) {
	dir, pkg, err := locate(ctx, pkg, temp)
	if err != nil {
		return nil, err
	}
	listed, err := listDependencies(ctx, dir, pkg)
	if err != nil {
		return nil, err
	}
	if len(listed) == 0 {
		return nil, fmt.Errorf("%s matches no package", pkg)
	}
	main := listed[len(listed)-1]
	p := &program{packages: map[string]*sourcePackage{}}
	for len(listed) > 0 {
		missing, err := p.add(listed)
		if err != nil {
			return nil, err
		}
		if listed, err = listDependencies(ctx, dir, missing...); err != nil {
			return nil, err
		}
	}
	p.main = p.packages[main.ImportPath]
	switch {
	case p.main.unusable() && main.Error != nil:
		return nil, errors.New(main.Error.Err)
	case len(p.main.variants) == 0 || p.main.variants[0].name != "main":
		return nil, errors.New("not a main package; specify the package that contains func main")
	case main.Module.GoMod != "": // a vendored module has none
		p.modFile, err = readModFile(ctx, main.Module.GoMod)
	}
	return p, err
}

// locate returns the directory in which the go command finds a package, and its name there. A package with a version gets a
// new module in temp.
func locate(ctx context.Context, pkg, temp string) (dir, name string, err error) {
	if info, err := os.Stat(pkg); err == nil && info.IsDir() || gobuild.IsLocalImport(pkg) || filepath.IsAbs(pkg) {
		return pkg, ".", nil
	}
	if strings.HasPrefix(pkg, "-") {
		return "", "", errors.New("not a directory or an import path")
	}
	name, _, versioned := strings.Cut(pkg, "@")
	if !versioned {
		return "", pkg, nil
	}
	dir = filepath.Join(temp, "download")
	return dir, name, download(ctx, dir, pkg)
}

// download creates a module in dir that requires a package, which has the form PATH@VERSION. Unlike go install, it accepts
// replace lines in the package's go.mod. It ignores those for directories, which are not published with the module.
func download(ctx context.Context, dir, pkg string) error {
	if err := writeFiles(dir, map[string]string{"go.mod": "module download\n\ngo " + languageVersion + "\n"}); err != nil {
		return err
	}
	if _, err := run(goCommand(ctx, dir, "get", pkg)); err != nil {
		return err
	}
	name, _, _ := strings.Cut(pkg, "@")
	path, err := run(goCommand(ctx, dir, "list", "-e", "-find", "-f", "{{.Module.GoMod}}", name))
	if err != nil {
		return err
	}
	original, err := readModFile(ctx, strings.TrimSpace(string(path)))
	if err != nil {
		return err
	}
	var edits []string
	for _, r := range original.Replace {
		if old := strings.TrimSuffix(r.Old.Path+"@"+r.Old.Version, "@"); r.New.Version != "" {
			edits = append(edits, fmt.Sprintf("-replace=%s=%s@%s", old, r.New.Path, r.New.Version))
		}
	}
	if len(edits) == 0 {
		return nil
	}
	if _, err := run(goCommand(ctx, dir, append([]string{"mod", "edit"}, edits...)...)); err != nil {
		return err
	}
	_, err = run(goCommand(ctx, dir, "get", pkg))
	return err
}

// add reads the packages that are new, and returns the import paths that are still missing.
func (p *program) add(listed []listedPackage) (missing []string, err error) {
	var imports, inputs []string
	for _, l := range listed {
		if p.packages[l.ImportPath] != nil {
			continue
		}
		s, err := readPackage(l)
		if err != nil {
			return nil, fmt.Errorf("read package %s: %w", l.ImportPath, err)
		}
		p.packages[l.ImportPath] = s
		for _, v := range s.variants {
			imports = append(imports, v.imports...)
		}
		if l.isLocal() {
			inputs = append(inputs, l.inputs()...)
		}
	}
	slices.Sort(imports)
	return slices.DeleteFunc(slices.Compact(imports), func(path string) bool { return p.packages[path] != nil }), addTestInputs(inputs)
}

// isLocal reports whether the package is in the main module, or in a module that is replaced by a directory.
func (p listedPackage) isLocal() bool {
	return p.Module != nil && (p.Module.Main || p.Module.Replace != nil && p.Module.Replace.Version == "")
}

// inputs returns the files of the package, and the directories in which a new file would change it.
func (p listedPackage) inputs() []string {
	paths := []string{p.Dir, cmp.Or(p.Module.GoMod, p.Dir)}
	for _, name := range slices.Concat(p.GoFiles, p.IgnoredGoFiles, p.SFiles, p.EmbedFiles) {
		for ; name != "."; name = path.Dir(name) {
			paths = append(paths, filepath.Join(p.Dir, name))
		}
	}
	return paths
}

// addTestInputs makes the cached result of the running test depend on files. go test records the files that a test
// examines, but not those that its subprocesses read. It also ignores paths that do not start with the directory of the
// test's module, so each path starts with the working directory, and is not cleaned.
func addTestInputs(paths []string) error {
	cwd, err := os.Getwd()
	if err != nil {
		return err
	}
	resolved, err := filepath.EvalSymlinks(cwd)
	if err != nil {
		return err
	}
	for _, input := range paths {
		relative, err := filepath.Rel(resolved, input)
		if err != nil {
			return err
		}
		if _, err := os.Stat(cwd + string(filepath.Separator) + relative); err != nil {
			return err
		}
	}
	return nil
}

// listDependencies lists packages after their dependencies on Linux.
func listDependencies(ctx context.Context, dir string, packages ...string) ([]listedPackage, error) {
	if len(packages) == 0 {
		return nil, nil
	}
	const fields = "-json=ImportPath,Dir,GoFiles,IgnoredGoFiles,SFiles,EmbedFiles,Standard,Module,Error"
	return runJSON[listedPackage](goCommand(ctx, dir, append([]string{"list", "-e", "-deps", "-buildvcs=false", fields, "--"}, packages...)...))
}

// goCommand returns a go command that sees the original sources, as for Linux.
func goCommand(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = slices.Concat(os.Environ(), guestEnv, []string{"GOOS=linux", "GOARCH=amd64"})
	return cmd
}

func run(cmd *exec.Cmd) ([]byte, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w%s", cmd.Args[1], err, strings.TrimRight("\n"+stderr.String(), "\n"))
	}
	return out, nil
}

// runJSON decodes the sequence of values that a go command prints.
func runJSON[T any](cmd *exec.Cmd) (list []T, err error) {
	out, err := run(cmd)
	if err != nil {
		return nil, err
	}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var item T
		if err := decoder.Decode(&item); err != nil {
			return nil, fmt.Errorf("decode the output of go %s: %w", cmd.Args[1], err)
		}
		list = append(list, item)
	}
	return list, nil
}
