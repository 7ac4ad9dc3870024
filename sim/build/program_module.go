package build

import (
	"cmp"
	"fmt"
	"go/version"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/sim/patch"
)

// languageVersion is the highest go line that the temporary module can have.
var languageVersion = strings.TrimPrefix(patch.Toolchain, "go")

// goLine returns the version for the go line of a module. go mod init requires the release that runs it, but most programs
// use none of its new features, so a newer version is lowered.
func (m *listedModule) goLine() string {
	if version.Compare("go"+m.GoVersion, patch.Toolchain) > 0 {
		return languageVersion
	}
	return cmp.Or(m.GoVersion, "1.16") // what the go command assumes
}

// moduleFiles returns the go.mod and the list of vendored packages of the temporary module.
func (p *program) moduleFiles() map[string]string {
	main := p.main.Module
	mod := fmt.Sprintf("module %s\n\ngo %s\n", main.Path, main.goLine())
	for _, setting := range p.modFile.Godebug {
		mod += fmt.Sprintf("godebug %s=%s\n", setting.Key, setting.Value)
	}
	vendored := map[string]string{} // the lines of each module
	for _, path := range slices.Sorted(maps.Keys(p.packages)) {
		m := p.packages[path].Module
		if m == nil || m.Path == main.Path {
			continue
		}
		if vendored[m.Path] == "" {
			mod += fmt.Sprintf("require %s %s\n", m.Path, m.Version)
			vendored[m.Path] = fmt.Sprintf("# %s %s\n## explicit; go %s\n", m.Path, m.Version, m.goLine())
		}
		vendored[m.Path] += path + "\n"
	}
	return map[string]string{"go.mod": mod, "vendor/modules.txt": strings.Join(slices.Sorted(maps.Values(vendored)), "")}
}

// writePackages writes the variants that are in use to the temporary module, unless they are already there.
func (p *program) writePackages(root string) error {
	for path, s := range p.packages {
		if len(s.variants) == 0 || s.written.platform == s.variants[0].platform {
			continue
		}
		dir := filepath.Join(root, "vendor", path)
		if s.Module.Path == p.main.Module.Path {
			dir = filepath.Join(root, strings.TrimPrefix(path, s.Module.Path))
		}
		for name := range s.written.files {
			if err := os.Remove(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
		s.written = s.variants[0]
		if err := writeFiles(dir, s.written.files); err != nil {
			return err
		}
	}
	return nil
}

// writeFiles writes files, whose slash-separated names are relative to dir, and creates their directories.
func writeFiles(dir string, files map[string]string) error {
	for name, content := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			return err
		}
	}
	return nil
}
