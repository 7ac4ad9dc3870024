//go:build linux && gate

package script

import (
	"flag"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holdfast/jepsen/process"
)

var (
	slow   = flag.Bool("slow", false, "also run testdata/slow and every case of each matrix; requires root")
	binDir = flag.String("bin", "",
		"absolute path of a `directory` with holdfast and holdfast-faults (default: build both)")
)

func TestMain(m *testing.M) {
	// The goroutine that starts daemons runs until the process exits.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}

// TestClusterScripts runs the scenarios. In a script, $LIB is the directory of the shared procedures, and $S3 is
// the URL of an S3 service with the empty bucket "backups".
func TestClusterScripts(t *testing.T) {
	bin := *binDir
	if bin == "" {
		bin = filepath.Dir(process.TestProgram(t).Path)
		require.NoError(t, os.Rename(process.TestProgram(t, "faults").Path, filepath.Join(bin, "holdfast-faults")))
	}
	lib, err := filepath.Abs("testdata/lib")
	require.NoError(t, err)
	files, err := filepath.Glob("testdata/*.txtar")
	require.NoError(t, err)
	if *slow {
		more, err := filepath.Glob("testdata/slow/*.txtar")
		require.NoError(t, err)
		files = append(files, more...)
	}
	dir := t.TempDir()
	var scripts []string
	for _, file := range files {
		scripts = append(scripts, expandMatrix(t, file, dir)...)
	}
	testscript.Run(t, WithVerbs(testscript.Params{Files: scripts, Setup: func(env *testscript.Env) error {
		env.Setenv("PATH", bin+string(os.PathListSeparator)+env.Getenv("PATH"))
		env.Setenv("LIB", lib)
		env.Setenv("HOLDFAST_TIMEOUT", "1m")
		backend := s3mem.New()
		s3 := httptest.NewServer(gofakes3.New(backend).Server())
		env.Defer(s3.Close)
		env.Setenv("S3", s3.URL)
		return backend.CreateBucket("backups")
	}}))
}

// caseSyntax matches "NAME: COMMAND" and any indented lines that follow.
var caseSyntax = regexp.MustCompile(`(?m)^([\w-]+):(.*(?:\n\t.*)*)`)

// expandMatrix returns the scripts that a file stands for, and writes generated scripts to dir.
//
// A section named "each AXIS" lists cases. The script runs once per case, with the commands of the case in place of
// the line "each AXIS". Several axes form a cross product, whose names are joined with dots. If a section named
// "gate" exists, only the combinations that it lists run without -slow.
func expandMatrix(t *testing.T, file, dir string) (paths []string) {
	archive, err := txtar.ParseFile(file)
	require.NoError(t, err)
	base := strings.TrimSuffix(filepath.Base(file), ".txtar")
	scripts := map[string]string{base: string(archive.Comment)}
	var gate []string
	var data []txtar.File
	for _, section := range archive.Files {
		switch {
		case section.Name == "gate":
			gate = strings.Fields(string(section.Data))
		case strings.HasPrefix(section.Name, "each "):
			product := map[string]string{}
			for name, script := range scripts {
				before, after, ok := strings.Cut(script, "\n"+section.Name+"\n")
				require.True(t, ok, "%s has no line %q", file, section.Name)
				for _, c := range caseSyntax.FindAllStringSubmatch(string(section.Data), -1) {
					require.NotContains(t, product, name+"."+c[1])
					product[name+"."+c[1]] = before + "\n" + c[2] + "\n" + after
				}
			}
			require.NotEmpty(t, product, "%s: %s", file, section.Name)
			scripts = product
		default:
			data = append(data, section)
		}
	}
	if len(data) == len(archive.Files) {
		return []string{file}
	}
	for _, name := range gate {
		require.Contains(t, scripts, base+"."+name)
	}
	for name, script := range scripts {
		if *slow || gate == nil || slices.Contains(gate, strings.TrimPrefix(name, base+".")) {
			path := filepath.Join(dir, name+".txtar")
			require.NoError(t,
				os.WriteFile(path, txtar.Format(&txtar.Archive{Comment: []byte(script), Files: data}), 0o600))
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// The search for leaked secrets must request every path that the server's source mentions.
func TestSecretLeakSearchCoversAllPaths(t *testing.T) {
	script, err := os.ReadFile("testdata/secrets.txtar")
	require.NoError(t, err)
	literal := regexp.MustCompile(`"(/[a-z][a-zA-Z0-9./_-]*)"`)
	found := 0
	require.NoError(t, filepath.WalkDir("../../httpd", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Base(path) == "etcdv3" { // its methods share one handler, and several of them never return
			return fs.SkipDir
		}
		if filepath.Base(path) == "render" { // its paths are keys
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, match := range literal.FindAllSubmatch(source, -1) {
			if strings.HasPrefix(string(match[1]), "/etcdserverpb.") || string(match[1]) == "/v3/watch" {
				continue // a method of package etcdv3
			}
			found++
			assert.True(t, strings.Contains(string(script), string(match[1])),
				"add %s from %s to testdata/secrets.txtar", match[1], path)
		}
		return err
	}))
	assert.Greater(t, found, 20)
}
