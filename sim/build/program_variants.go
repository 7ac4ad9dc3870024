package build

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	gobuild "go/build"
	"go/version"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// platforms lists the targets whose files are tried for each package, in order. Linux comes first, because the files for
// WebAssembly are often stubs without locks or mappings. Its files fail to compile if they need more than _syscall provides.
// Some packages have constants only for real CPUs, and some stubs are only for browsers.
var platforms = []string{"linux/wasm", "linux/amd64", guestPlatform, "js/wasm"}

const guestPlatform = "wasip1/wasm"

// sourcePackage is a package of a program.
type sourcePackage struct {
	listedPackage
	variants []variant // those that may still compile, of which the first is in use; none in the standard library
	written  variant   // the one that is in the temporary module
	err      error     // why the first variant that was tried cannot be compiled
}

// variant is the form of a package on one platform.
type variant struct {
	platform, name string
	files          map[string]string // by slash-separated path within the package
	imports        []string
}

// unusable reports whether the package cannot be imported.
func (s *sourcePackage) unusable() bool { return s.err != nil && len(s.variants) == 0 }

// reject discards the variant that is in use.
func (s *sourcePackage) reject(err error) {
	s.err = cmp.Or(s.err, err)
	s.variants = s.variants[min(1, len(s.variants)):]
}

// failure describes a problem that the go command has reported for the package.
func (s *sourcePackage) failure(report string) error {
	report = strings.TrimPrefix(strings.TrimSpace(report), "# "+s.ImportPath+"\n")
	report = strings.ReplaceAll("\n"+report, "\nvendor/", "\n")
	withCgo := platformContext("linux/amd64")
	withCgo.CgoEnabled = true
	if found, _ := withCgo.ImportDir(s.Dir, 0); len(found.CgoFiles) > 0 { // an invalid package needs no hint
		report += "\nits files that need cgo were left out: " + strings.Join(found.CgoFiles, " ")
	}
	return fmt.Errorf("package %s does not compile for the simulator:%s", s.ImportPath, report)
}

func platformContext(platform string) gobuild.Context {
	c := gobuild.Context{Compiler: "gc"}
	c.GOOS, c.GOARCH, _ = strings.Cut(platform, "/")
	for _, tag := range gobuild.Default.ReleaseTags {
		if version.Compare(tag, "go"+languageVersion) <= 0 {
			c.ReleaseTags = append(c.ReleaseTags, tag)
		}
	}
	return c
}

// platforms returns the targets to try. Local files that select only wasip1 come first, because they were probably written
// for the simulator.
func (p listedPackage) platforms() []string {
	if p.Module == nil || p.Dir == "" {
		return nil
	}
	if p.isLocal() {
		guest, browser := platformContext(guestPlatform), platformContext("js/wasm")
		own, _ := guest.ImportDir(p.Dir, 0) // the compiler reports invalid files
		stubs, _ := browser.ImportDir(p.Dir, 0)
		if slices.Contains(own.AllTags, guest.GOOS) && !slices.Equal(own.GoFiles, stubs.GoFiles) {
			return append([]string{guestPlatform}, platforms...)
		}
	}
	return platforms
}

// readPackage reads the distinct variants of a package.
func readPackage(l listedPackage) (*sourcePackage, error) {
	s := &sourcePackage{listedPackage: l}
	if l.Standard || l.ImportPath == unixPackage {
		return s, nil
	}
	var tried [][]string
	for _, platform := range l.platforms() {
		target := platformContext(platform)
		found, _ := target.ImportDir(l.Dir, 0) // the compiler reports invalid files better
		names := slices.Concat(found.GoFiles, l.EmbedFiles)
		if target.GOARCH == "wasm" && len(found.SFiles) > 0 {
			names = slices.Concat(names, found.SFiles, found.HFiles)
		}
		if len(found.GoFiles) == 0 || slices.ContainsFunc(tried, func(other []string) bool { return slices.Equal(names, other) }) {
			continue
		}
		tried = append(tried, names)
		v := variant{platform: platform, name: found.Name, files: map[string]string{}, imports: found.Imports}
		for i, name := range names {
			content, err := os.ReadFile(filepath.Join(l.Dir, name))
			if err != nil {
				return nil, err
			}
			if i < len(found.GoFiles) {
				v.files[portableName(name)] = portableSource(l.ImportPath, string(content))
			} else if _, isSource := v.files[name]; !isSource {
				v.files[name] = string(content)
			}
		}
		s.variants = append(s.variants, v)
	}
	switch {
	case len(s.variants) > 0:
	case l.Error != nil:
		s.err = s.failure(l.Error.Err)
	default:
		s.err = s.failure("it has no Go files")
	}
	return s, nil
}

// selectVariants compiles the program, and replaces the variants that fail with the next ones, until none fails.
// It returns a line for each package that thereby lost its files for Linux.
func (p *program) selectVariants(ctx context.Context, c compiler) (fallbacks string, _ error) {
	for p.rejectImportersOfUnusable(); !p.main.unusable(); p.rejectImportersOfUnusable() {
		if err := p.writePackages(c.dir); err != nil {
			return "", err
		}
		compiled, err := runJSON[listedPackage](c.command(ctx, "list", "-e", "-deps", "-export", "-json=ImportPath,Error,Export", p.main.ImportPath))
		if err != nil {
			return "", err
		}
		failed := slices.DeleteFunc(slices.Clone(compiled), func(l listedPackage) bool { return l.Error == nil })
		if len(failed) == 0 {
			return p.describeFallbacks(compiled), nil
		}
		for _, l := range failed {
			s := p.packages[l.ImportPath]
			if s == nil || s.unusable() { // only the standard library can have imported it, so there is no alternative
				return "", errors.New(l.Error.Err)
			}
			s.reject(s.failure(l.Error.Err))
		}
	}
	return "", p.main.err
}

func (p *program) describeFallbacks(compiled []listedPackage) (lines string) {
	for _, l := range compiled {
		switch s := p.packages[l.ImportPath]; {
		case s == nil || strings.HasPrefix(s.written.platform, "linux/"):
		case s.err != nil:
			reason := strings.Split(s.err.Error(), "\n")[1] // the compiler's first message; see failure
			lines += fmt.Sprintf("%s (%s)\n", l.ImportPath, strings.TrimPrefix(reason, l.ImportPath+"/"))
		case len(s.variants) > 1:
			lines += l.ImportPath + " (it has files for wasip1)\n"
		}
	}
	return strings.TrimSpace(lines)
}

// rejectImportersOfUnusable discards variants until none that is in use imports an unusable package.
func (p *program) rejectImportersOfUnusable() {
	paths := slices.Sorted(maps.Keys(p.packages))
	for changed := true; changed; {
		changed = false
		for _, path := range paths {
			s := p.packages[path]
			if len(s.variants) == 0 {
				continue
			}
			imports := s.variants[0].imports
			if i := slices.IndexFunc(imports, func(path string) bool { return p.packages[path].unusable() }); i >= 0 {
				s.reject(fmt.Errorf("%w\n\timported by %s", p.packages[imports[i]].err, path))
				changed = true
			}
		}
	}
}
