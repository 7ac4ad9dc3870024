//go:build lint

package lint

import (
	"encoding/json"
	"fmt"
	"go/build"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// consoleDir has the npm packages with which all JavaScript is checked. "make lint" installs them.
	consoleDir = "httpd/console/web"
	// reportDir has scripts that are concatenated into one, so they share their global names.
	reportDir = "sim/report/web"
	// exemptList lists the files and directories that the linters skip.
	exemptList = "cmd/internal/lint/testdata/exempt.txt"
)

var (
	// defaultTags are the tags with which the Makefile checks all packages of the root module.
	defaultTags = []string{"gate", "nightly", "lint", "patroni"}
	// browserDirs hold the scripts that run in a browser. All others run in Node.js.
	browserDirs = []string{consoleDir + "/src", reportDir}

	buildConstraint = regexp.MustCompile(`(?m)^//go:build (.*)`)
	buildTag        = regexp.MustCompile(`[\w.]+`)
	scriptName      = regexp.MustCompile(`\.[cm]?[jt]sx?$`)
	shebang         = regexp.MustCompile(`^#!.*\b(ba|da|k)?sh\b`)
	// finding matches a line of a linter's output, with any indented lines that continue it.
	finding = regexp.MustCompile(`(?m)^(?:vet: )?(\S.*?)[:(]\d+[:,]\d+.*(\n[ \t].*)*`)
)

// TestRemainingFilesPassLinters checks the files that "go vet ./..." omits, and that all modules are tidy.
func TestRemainingFilesPassLinters(t *testing.T) {
	t.Parallel()
	list, err := os.ReadFile(exemptList)
	require.NoError(t, err)
	exempt := slices.DeleteFunc(strings.Split(string(list), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
	for _, path := range exempt {
		_, err := os.Stat(path)
		assert.NoError(t, err, "remove this path from %s, so that a new file with its name is checked", exemptList)
	}
	for _, problem := range runLinters(t, ".", exempt) {
		t.Error(problem)
	}
}

// linters runs the standard tools on a source tree. The names of files are relative to root.
type linters struct {
	t                          *testing.T
	root, console, staticcheck string // absolute paths
	problems                   []string
}

// runLinters returns the findings in the tree at root.
func runLinters(t *testing.T, root string, exempt []string) []string {
	staticcheck, err := exec.Command("go", "tool", "-modfile=.ci/tools/go.mod", "-n", "staticcheck").Output()
	require.NoError(t, err, "build staticcheck")
	l := &linters{t: t, staticcheck: strings.TrimSpace(string(staticcheck))}
	l.root, err = filepath.Abs(root)
	require.NoError(t, err)
	l.console, err = filepath.Abs(consoleDir)
	require.NoError(t, err)

	builds, scripts := map[goBuild][]string{}, map[string][]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		skipped := slices.Contains(ignored, name) || slices.Contains(exempt, name) || filepath.Base(name) == "node_modules"
		switch dir := filepath.Dir(name); {
		case err != nil:
			return err
		case skipped && entry.IsDir():
			return fs.SkipDir
		case skipped || !entry.Type().IsRegular():
		case entry.Name() == "go.mod":
			l.run(dir, nil, "go", "mod", "tidy", "-diff")
		case filepath.Ext(name) == ".go":
			if b, needed := l.buildOf(name); needed {
				builds[b] = append(builds[b], name)
			}
		case scriptName.MatchString(name):
			scripts[dir] = append(scripts[dir], name)
		case filepath.Ext(name) == ".sh" || filepath.Ext(name) == ".bash" || shebang.Match(l.read(name)):
			l.run(".", nil, "shellcheck", "--format=gcc", name)
		}
		return nil
	}))
	for b, files := range builds {
		l.checkGo(b, files)
	}
	for dir, files := range scripts {
		l.checkScripts(dir, files)
	}
	return l.problems
}

func (l *linters) read(name string) []byte {
	content, err := os.ReadFile(filepath.Join(l.root, name))
	require.NoError(l.t, err)
	return content
}

// run records the output of a command that fails. If files is not nil, it omits the findings in other files, except for
// compile errors, which prevent the analysis.
func (l *linters) run(dir string, files []string, command ...string) {
	cmd := exec.CommandContext(l.t.Context(), command[0], command[1:]...)
	cmd.Dir = filepath.Join(l.root, dir)
	output, err := cmd.CombinedOutput()
	if err == nil {
		return
	}
	report := string(output)
	findings := finding.FindAllStringSubmatch(report, -1)
	if files != nil && findings != nil && !strings.Contains(report, "(compile)") {
		report = ""
		for _, match := range findings {
			// A cached result has the paths of the clone in which it was computed.
			if slices.ContainsFunc(files, func(name string) bool { return filepath.Base(name) == filepath.Base(match[1]) }) {
				report += match[0] + "\n"
			}
		}
		if report == "" {
			return
		}
	}
	l.problems = append(l.problems, fmt.Sprintf("in %s: %s: %v\n%s", dir, strings.Join(command, " "), err, report))
}

// goBuild is a package, and the settings under which it includes a file.
type goBuild struct {
	dir, goos, goarch, tags string
	tests                   bool
}

func (b goBuild) includes(root, name string) bool {
	context := build.Context{GOOS: b.goos, GOARCH: b.goarch, BuildTags: strings.Split(b.tags, ","),
		Compiler: "gc", ReleaseTags: build.Default.ReleaseTags}
	match, err := context.MatchFile(filepath.Join(root, b.dir), filepath.Base(name))
	return err == nil && match
}

// buildOf finds a build that includes a Go file. It returns false if the Makefile's commands check the file.
func (l *linters) buildOf(name string) (_ goBuild, needed bool) {
	// A file's own tags are tried in all combinations, with the default tags and then without them.
	tagSets := [][]string{defaultTags, nil}
	if match := buildConstraint.FindSubmatch(l.read(name)); match != nil {
		for _, tag := range buildTag.FindAllString(string(match[1]), -1) {
			if slices.Contains([]string{"unix", "linux", "wasip1", "darwin", "windows", "amd64", "wasm", "arm64", "arm"}, tag) {
				continue
			}
			for _, set := range tagSets {
				tagSets = append(tagSets, append(slices.Clip(set), tag))
			}
		}
	}
	host := build.Default.GOOS + "/" + build.Default.GOARCH
	for _, platform := range []string{host, "linux/amd64", "darwin/arm64", "wasip1/wasm", "linux/arm64", "linux/arm", "windows/amd64"} {
		for i, tags := range tagSets {
			b := goBuild{dir: filepath.Dir(name), tags: strings.Join(tags, ",")}
			b.goos, b.goarch, _ = strings.Cut(platform, "/")
			b.tests = platform == host || strings.HasSuffix(name, "_test.go") // most tests compile only for the host
			if b.includes(l.root, name) {
				return b, platform != host || i > 0 || !l.matchesDots(b.dir)
			}
		}
	}
	l.problems = append(l.problems, name+": no build includes this file, so it cannot be checked")
	return goBuild{}, false
}

// matchesDots reports whether the pattern ./... in the root module includes dir.
func (l *linters) matchesDots(dir string) bool {
	for ; dir != "."; dir = filepath.Dir(dir) {
		base := filepath.Base(dir)
		if _, err := os.Stat(filepath.Join(l.root, dir, "go.mod")); err == nil || base == "testdata" || base[0] == '_' || base[0] == '.' {
			return false
		}
	}
	return true
}

// checkGo runs vet and staticcheck on one package, and reports their findings in files.
func (l *linters) checkGo(b goBuild, files []string) {
	targets := []string{"."}
	if !b.tests { // vet has no flag that omits the tests
		siblings, err := fs.Glob(os.DirFS(filepath.Join(l.root, b.dir)), "*.go")
		require.NoError(l.t, err)
		targets = slices.DeleteFunc(siblings, func(name string) bool { return strings.HasSuffix(name, "_test.go") || !b.includes(l.root, name) })
	}
	if b.goos == "wasip1" {
		b.tags += ",nacl" // selects the file of go-sockaddr that sim/guestbuild selects with a patch
	}
	env := []string{"env", "GOGC=400", "GOOS=" + b.goos, "GOARCH=" + b.goarch}
	l.run(b.dir, files, slices.Concat(env, []string{"go", "vet", "-tags=" + b.tags}, targets)...)
	l.run(b.dir, files, append(env, l.staticcheck, "-tags="+b.tags, fmt.Sprint("-tests=", b.tests), ".")...)
}

// checkScripts lints and type-checks JavaScript and TypeScript files of one directory. The compiler reads the whole
// directory, for the global names in reportDir.
func (l *linters) checkScripts(dir string, files []string) {
	modules := filepath.Join(l.console, "node_modules")
	oxlint := []string{modules + "/.bin/oxlint", "--deny-warnings", "--no-ignore", "--format=unix"}
	if dir == reportDir {
		oxlint = append(oxlint, "--allow=no-unused-vars") // the compiler finds those that are not global
	}
	l.run(".", nil, append(oxlint, files...)...)

	types := []string{"node"}
	if slices.ContainsFunc(browserDirs, func(root string) bool { return strings.HasPrefix(dir+"/", root+"/") }) {
		types = []string{}
	}
	config, err := json.Marshal(map[string]any{
		"extends": filepath.Join(l.console, "tsconfig.json"),
		"include": []string{filepath.Join(l.root, dir, "*")},
		"compilerOptions": map[string]any{
			"allowJs": true, "checkJs": true, "allowImportingTsExtensions": true,
			"types": types, "typeRoots": []string{modules + "/@types"},
			"paths": map[string][]string{"playwright-core": {modules + "/playwright-core"}}, // for sim/report/playwright
		},
	})
	require.NoError(l.t, err)
	project := filepath.Join(l.t.TempDir(), "tsconfig.json")
	require.NoError(l.t, os.WriteFile(project, config, 0o600))
	l.run(".", files, modules+"/.bin/tsc", "--pretty", "false", "--project", project)
}

func TestLintersRejectBadFilesOfEachKind(t *testing.T) {
	t.Parallel()
	const goMod, selfAssignment, unused = "module m\n\ngo 1.27\n", "package p\n\nfunc F(a int) { a = a }\n", "package p\n\nfunc unused() {}\n"
	// The value is a file's content, and a part of its finding. Files without a finding must pass.
	files := map[string][2]string{
		"go.mod":                      {goMod},
		"vet/a_wasip1.go":             {selfAssignment, "a_wasip1.go:3:17: self-assignment"},
		"vet/exempt_wasip1.go":        {unused},
		"vet/host_test.go":            {"package p\n\nvar _ = hostOnly\n"},
		"types/b.go":                  {"//go:build !unix\n\npackage p\n\nvar _ int = \"\"\n", "b.go:5:13: cannot use"},
		"tag/c_test.go":               {"//go:build linux && unheard && !gate\n\n" + unused, "c_test.go:5:6: func unused"},
		"mac/good_other.go":           {"//go:build !linux\n\npackage p\n\nimport \"syscall\"\n\nvar _ = syscall.Getpgrp\n"},
		"testdata/d.go":               {unused, "d.go:3:6: func unused"},
		"other/go.mod":                {goMod + "\nrequire unused v1.0.0\n\nreplace unused => ../\n", "-require unused"},
		"other/nested/go.mod":         {goMod},
		"other/nested/e.go":           {selfAssignment, "e.go:3:17: self-assignment"},
		"other/nested/good.go":        {"package p\n"},
		"script":                      {"#!/bin/sh\nrm $1\n", "script:2:4:"},
		"good.sh":                     {"#!/bin/sh\nrm \"$1\"\n"},
		"exempt.sh":                   {"#!/bin/sh\nrm $1\n"},
		consoleDir + "/src/f.tsx":     {"debugger;\n", "f.tsx:1:1:"},
		consoleDir + "/test/g.js":     {"export function f(untyped) { return untyped; }\n", "g.js(1,19)"},
		consoleDir + "/test/good.mjs": {"import { EOL } from 'node:os';\nimport { chromium } from 'playwright-core';\nconsole.log(EOL, chromium);\n"},
		"sim/report/web/exempt.js":    {"function shared(untyped) { debugger; return 1; }\n"},
		"sim/report/web/good.js":      {"function forOtherScripts() { return shared(document.title); }\n"},
		"sim/report/web/h.js":         {"forOtherScripts().toUpperCase();\n", "h.js(1,19)"},
	}
	root := t.TempDir()
	for name, file := range files {
		require.NoError(t, os.MkdirAll(filepath.Join(root, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(file[0]), 0o600))
	}
	exempt := slices.DeleteFunc(slices.Collect(maps.Keys(files)), func(name string) bool { return !strings.Contains(name, "exempt") })
	report := strings.Join(runLinters(t, root, exempt), "\n")
	for name, file := range files {
		if file[1] != "" {
			assert.Contains(t, report, file[1], name)
		} else {
			assert.NotRegexp(t, regexp.QuoteMeta(filepath.Base(name))+`[:(]\d`, report)
		}
	}
}
