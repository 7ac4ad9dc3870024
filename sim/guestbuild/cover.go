package guestbuild

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"holdfast/sim/patch"
)

// Coverage records which blocks of the store's source code have run. Keys have the form of a line in a Go coverage
// profile, without the count: "holdfast/kernel/v2.go:12.3,14.5 2".
//
// Go's own counters are written when a program exits, and most simulated processes are killed. An instrumented guest
// therefore reports each block to the host when it first runs.
type Coverage map[string]bool

// Patterns in the output of "go tool cover": a counter, and the position and the number of statements of its block.
var (
	coverCounter    = regexp.MustCompile(`coverBlocks\d+\.Count\[(\d+)\] = 1;?`)
	coverPosition   = regexp.MustCompile(`(?m)^\t\t(\d+), (\d+), 0x([0-9a-f]+), // \[\d+\]$`)
	coverStatements = regexp.MustCompile(`(?m)^\t\t(\d+), // \d+$`)
)

// storeFolders lists the folders of the production packages in the guest.
func (b *Options) storeFolders(ctx context.Context) (folders []string, err error) {
	cmd := patch.Flags{}.Command(ctx, "list", "-deps", b.Package)
	cmd.Dir = b.Dir
	cmd.Env = append(cmd.Env, "GOOS=wasip1", "GOARCH=wasm")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	packages, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages of the guest: %w\n%s", err, &stderr)
	}
	for p := range strings.FieldsSeq(string(packages)) {
		folder, ours := strings.CutPrefix(p, patch.Module+"/")
		if top, _, _ := strings.Cut(folder, "/"); ours && top != "sim" && top != "jepsen" {
			folders = append(folders, folder)
		}
	}
	return folders, nil
}

// instrument adds the blocks of a source file to c, and returns the source with calls that report them.
func (c Coverage) instrument(file, source string) (string, error) {
	temp, err := os.CreateTemp("", "holdfast-cover-*.go")
	if err != nil {
		return "", err
	}
	defer os.Remove(temp.Name())
	_, err = temp.WriteString(source)
	if err = cmp.Or(err, temp.Close()); err != nil {
		return "", err
	}
	name := fmt.Sprint("coverBlocks", len(c))
	out, err := exec.Command("go", "tool", "cover", "-mode=set", "-var="+name, temp.Name()).Output()
	if err != nil {
		return "", fmt.Errorf("go tool cover: %w", err)
	}
	// The first line is a directive that would put the name of a temporary directory into the module.
	_, text, _ := strings.Cut(string(out), "\n")
	positions := coverPosition.FindAllStringSubmatch(text, -1)
	statements := coverStatements.FindAllStringSubmatch(text, -1)
	if len(positions) == 0 {
		return source, nil
	}
	text = coverCounter.ReplaceAllStringFunc(text, func(counter string) string {
		i, _ := strconv.Atoi(coverCounter.FindStringSubmatch(counter)[1])
		columns, _ := strconv.ParseUint(positions[i][3], 16, 32)
		block := fmt.Sprintf("%s/%s:%s.%d,%s.%d %s",
			patch.Module, file, positions[i][1], columns&0xffff, positions[i][2], columns>>16, statements[i][1])
		c[block] = false
		return fmt.Sprintf("if %[1]s.Count[%[2]d] == 0 { %[1]s.Count[%[2]d] = 1; %[1]sReport(%[3]q) };", name, i, block)
	})
	return fmt.Sprintf("%s\n//go:wasmimport sim covered\nfunc %sReport(block string)\n", text, name), nil
}

// ReadCoverage reads a profile that [Coverage.WriteFile] wrote.
func ReadCoverage(name string) (Coverage, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	lines, ok := strings.CutPrefix(string(text), "mode: set\n")
	if !ok {
		return nil, fmt.Errorf("%s is not a coverage profile", name)
	}
	c := Coverage{}
	for line := range strings.Lines(lines) {
		if len(strings.Fields(line)) != 3 {
			return nil, fmt.Errorf("%s: invalid line %q", name, line)
		}
		i := strings.LastIndexByte(line, ' ')
		c[line[:i]] = strings.TrimSpace(line[i:]) != "0"
	}
	return c, nil
}

// WriteFile writes a profile that "go tool cover" can read.
func (c Coverage) WriteFile(name string) error {
	text := bytes.NewBufferString("mode: set\n")
	for _, block := range slices.Sorted(maps.Keys(c)) {
		fmt.Fprintln(text, block, map[bool]int{true: 1}[c[block]])
	}
	return os.WriteFile(name, text.Bytes(), 0o644)
}

// WriteSummary prints the percentage of statements that have run in each package.
func (c Coverage) WriteSummary(w io.Writer) {
	total := map[string]int{}
	reached := map[string]int{}
	for block, ran := range c {
		file, count, _ := strings.Cut(block, " ")
		statements, _ := strconv.Atoi(count)
		total[path.Dir(file)] += statements
		if ran {
			reached[path.Dir(file)] += statements
		}
	}
	for _, pkg := range slices.Sorted(maps.Keys(total)) {
		fmt.Fprintf(w, "coverage %-32s %5.1f%% of %d statements\n",
			pkg, 100*float64(reached[pkg])/float64(total[pkg]), total[pkg])
	}
}
