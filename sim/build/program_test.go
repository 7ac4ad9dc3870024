//go:build gate

package build

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// module returns the directory of a main module that imports example.com/dep, whose files are given.
func module(t *testing.T, dep map[string]string) string {
	root := t.TempDir()
	require.NoError(t, writeFiles(root, map[string]string{
		"go.mod":     "module program\n\ngo 1.27.0\n\nrequire example.com/dep v1.0.0\n\nreplace example.com/dep => ./dep\n",
		"main.go":    "package main\n\nimport \"example.com/dep\"\n\nfunc main() { println(dep.Name) }\n",
		"dep/go.mod": "module example.com/dep\n\ngo 1.20\n",
	}))
	require.NoError(t, writeFiles(filepath.Join(root, "dep"), dep))
	return root
}

func TestProgramUsesFirstPlatformThatCompiles(t *testing.T) {
	const other = "//go:build !linux\n\npackage dep\n\nconst Name = \"<fallback>\"\n"
	for name, c := range map[string]struct {
		files           map[string]string
		want, fallbacks string
	}{
		"Linux": {want: "<linux>", files: map[string]string{
			"other.go":   other,
			"a_linux.go": "package dep\n\nimport \"syscall\"\n\nconst Name, _ = \"<linux>\", syscall.LOCK_EX\n",
		}},
		"a local file for the simulator": {want: "<wasip1>", fallbacks: "example.com/dep (it has files for wasip1)", files: map[string]string{
			"a_linux.go":  "package dep\n\nconst Name = \"<linux>\"\n",
			"a_wasip1.go": "package dep\n\nconst Name = \"<wasip1>\"\n",
		}},
		"a stub for all of WebAssembly": {want: "<unix>", files: map[string]string{
			"a.go": "//go:build !wasip1 && !js\n\npackage dep\n\nconst Name = \"<unix>\"\n",
			"b.go": "//go:build wasip1 || js\n\npackage dep\n\nconst Name = \"<stub>\"\n",
		}},
		"a CPU": {want: "<amd64>", files: map[string]string{
			"a.go":       "package dep\n\nconst Name = name\n",
			"b_amd64.go": "// +build linux\r\n\r\npackage dep\r\n\r\nconst name = \"<amd64>\"\r\n",
		}},
		"a missing call": {want: "<fallback>", fallbacks: "example.com/dep (a_linux_.go:5:23: undefined: syscall.EpollCreate1)", files: map[string]string{
			"other.go":   other,
			"a_linux.go": "package dep\n\nimport \"syscall\"\n\nvar Name, _ = syscall.EpollCreate1(0)\n",
		}},
		"an import that cannot compile": {want: "<fallback>", fallbacks: "example.com/dep (epoll/epoll.go:5:21: undefined: syscall.EpollCreate1)", files: map[string]string{
			"other.go":       other,
			"a_linux.go":     "package dep\n\nimport \"example.com/dep/epoll\"\n\nvar Name = epoll.FD\n",
			"epoll/epoll.go": "package epoll\n\nimport \"syscall\"\n\nvar FD, _ = syscall.EpollCreate1(0)\n",
		}},
		"a newer language in one file": {want: "<ranges>", files: map[string]string{
			"a.go": "//go:build go1.22 && linux\n\npackage dep\n\nconst Name = \"<ranges>\"\n\nfunc init() { for range 2 {} }\n",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compiled, fallbacks, err := ProgramWithFallbacks(t.Context(), module(t, c.files))
			require.NoError(t, err)
			assert.Equal(t, c.fallbacks, fallbacks)
			assert.True(t, contains(compiled, c.want))
		})
	}
}

func TestProgramNamesPackageAndWhatItLacks(t *testing.T) {
	for want, source := range map[string]string{
		"example.com/dep/a.go:5:23: undefined: syscall.EpollCreate1\n\timported by program": "import \"syscall\"\n\nvar Name, _ = syscall.EpollCreate1(0)\n",
		"need cgo were left out: a.go": "import \"C\"\n",
	} {
		_, err := Program(t.Context(), module(t, map[string]string{"a.go": "package dep\n\n" + source}))
		assert.ErrorContains(t, err, "package example.com/dep does not compile for the simulator:\n")
		assert.ErrorContains(t, err, want)
	}
}

func TestProgramBuildsVendoredModuleWithoutChangingIt(t *testing.T) {
	root := module(t, map[string]string{"a_linux.go": "package dep\n\nconst Name = \"<vendored>\"\n"})
	_, err := run(goCommand(t.Context(), root, "mod", "vendor"))
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(filepath.Join(root, "dep", "a_linux.go")))
	list := func() (names []string) {
		require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
			names = append(names, name)
			return err
		}))
		return names
	}
	before := list()
	compiled, err := Program(t.Context(), root)
	require.NoError(t, err)
	assert.True(t, contains(compiled, "<vendored>"))
	assert.Equal(t, before, list())
}

// contains is for modules, which are too large for the message of assert.Contains.
func contains(module []byte, text string) bool { return bytes.Contains(module, []byte(text)) }

func TestNewerGoLineIsLowered(t *testing.T) {
	for from, to := range map[string]string{"": "1.16", "1.21": "1.21", "1.999.0": languageVersion} {
		assert.Equal(t, to, (&listedModule{GoVersion: from}).goLine())
	}
}

func TestCacheBuildsOnceAndKeepsNewestFiles(t *testing.T) {
	dir := t.TempDir()
	builds := 0
	for _, name := range []string{"a", "b", "a", "c"} {
		path := filepath.Join(dir, name)
		content, err := cached(path, func() ([]byte, error) {
			builds++
			return []byte(name), nil
		})
		require.NoError(t, err)
		require.NoError(t, os.Chtimes(path, time.Time{}, time.Unix(int64(name[0]), 0)))
		assert.Equal(t, name, string(content))
	}
	assert.Equal(t, 3, builds)
	require.NoError(t, trim(dir, 2))
	left, err := fs.Glob(os.DirFS(dir), "*")
	require.NoError(t, err)
	assert.Equal(t, []string{"b", "c"}, left)
}
