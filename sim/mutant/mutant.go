package mutant

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"holdfast/sim/guestbuild"
	"holdfast/sim/patch"
	"holdfast/sim/plan"
)

//go:embed patches/*.patch
var patches embed.FS

// Mutant is a bug to inject into a build.
type Mutant struct {
	// ID is "M" and a number for a regression test, and otherwise the name of the patch file.
	ID string
	// Fault describes the bug in one sentence.
	Fault string
	// Known cites the origin of the bug.
	Known string
	// Test, if set, is the Go test that must catch the bug instead of the simulator. It consists of a directory and a name,
	// such as "wal TestAppend".
	Test string
	// Focus restricts the runs of a regression test whose bug needs a rare combination of faults or workloads.
	Focus Focus
	// Edits are the source patches that inject the bug.
	Edits []patch.Edit
	// Standalone is set if the edits require a module of their own.
	Standalone bool
}

// FailsTest runs m.Test with the bug, and reports whether it fails. It returns an error if the test does not run.
// It assumes that the test passes without the bug.
func (m Mutant) FailsTest(ctx context.Context) (bool, error) {
	dir, err := os.MkdirTemp("", "holdfast-mutant")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(dir)
	flags, err := patch.Write(ctx, dir, patch.Sources{}, m.Edits)
	if err != nil {
		return false, err
	}
	pkg, name, _ := strings.Cut(m.Test, " ")
	// The compiler's settings match the Makefile, to share its build cache.
	cmd := flags.Command(ctx, "test", "-trimpath", "-gcflags=all=-dwarf=false", "-vet=off", "-tags=gate", "-v",
		"-run=^"+name+"$", patch.Module+"/"+pkg)
	cmd.Env = append(cmd.Env, "CGO_ENABLED=0")
	output, err := cmd.CombinedOutput()
	if !strings.Contains(string(output), "=== RUN   "+name) {
		return false, errors.Join(fmt.Errorf("test %q did not run: %s", m.Test, output), err)
	}
	return err != nil, nil
}

// Focus holds values for the options of the same names in package plan. An empty field leaves the choice to the seed.
type Focus struct {
	Faults, Workloads  []string
	Formation          string
	Recovery, Harmless bool
}

// IsZero reports whether the focus restricts nothing.
func (f Focus) IsZero() bool {
	return f.Faults == nil && f.Workloads == nil && f.Formation == "" && !f.Recovery && !f.Harmless
}

// Apply sets the options that are not set yet. Without a formation, a focus selects a static cluster of three members.
func (f Focus) Apply(o *plan.Options) {
	if f.IsZero() {
		return
	}
	if o.Faults == nil {
		o.Faults = f.Faults
	}
	if o.Workloads == nil {
		o.Workloads = f.Workloads
	}
	o.Formation = cmp.Or(o.Formation, f.Formation)
	o.Recovery = o.Recovery || f.Recovery
	o.Harmless = o.Harmless || f.Harmless
	o.Nodes = cmp.Or(o.Nodes, 3)
}

// Load reads mutants from patch files, and from the *.patch files in directories; see parseDiff. Lines before a
// diff that start with "Bug:" or "Origin:" describe it, "Test:" sets [Mutant.Test], and the names of the fields of [Focus]
// set these. The working directory must be inside the module.
func Load(ctx context.Context, paths []string) ([]Mutant, error) {
	var list []Mutant
	for _, path := range paths {
		files, err := patchFiles(path)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			m, err := loadFile(ctx, file)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
			if slices.Contains(IDs(list), m.ID) {
				return nil, fmt.Errorf("%s: another mutant is also named %s; rename the file", file, m.ID)
			}
			list = append(list, m)
		}
	}
	return list, nil
}

// patchFiles returns the patch files in a directory, or path itself if it is a file.
func patchFiles(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	files, err := filepath.Glob(filepath.Join(path, "*.patch"))
	if err == nil && len(files) == 0 {
		return nil, fmt.Errorf("%s contains no *.patch files", path)
	}
	return files, err
}

func loadFile(ctx context.Context, path string) (Mutant, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Mutant{}, err
	}
	m, err := parse(text)
	if err != nil {
		return Mutant{}, err
	}
	onlyBodies, err := guestbuild.ChangesOnlyBodies(ctx, m.Edits)
	if err != nil {
		return Mutant{}, err
	}
	m.ID = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	m.Fault = cmp.Or(m.Fault, path)
	m.Standalone = !onlyBodies
	return m, nil
}

func parse(text []byte) (Mutant, error) {
	preamble, edits, err := parseDiff(text)
	if err != nil {
		return Mutant{}, err
	}
	fields := map[string]string{}
	for line := range strings.Lines(preamble) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	focus := Focus{
		Faults:    slices.Collect(strings.FieldsSeq(fields["Faults"])),
		Workloads: slices.Collect(strings.FieldsSeq(fields["Workloads"])),
		Formation: fields["Formation"],
		Recovery:  fields["Recovery"] == "true",
		Harmless:  fields["Harmless"] == "true",
	}
	return Mutant{Fault: fields["Bug"], Known: fields["Origin"], Test: fields["Test"], Focus: focus, Edits: edits}, nil
}

// Regressions returns the hand-written mutants in the directory patches, ordered by ID.
func Regressions() []Mutant { return slices.Clone(embedded()) }

// embedded panics if a patch is malformed, which this package's tests rule out.
var embedded = sync.OnceValue(func() []Mutant {
	all, err := loadEmbedded()
	if err != nil {
		panic(err)
	}
	return all
})

func loadEmbedded() ([]Mutant, error) {
	files, err := fs.ReadDir(patches, "patches")
	if err != nil {
		return nil, err
	}
	var all []Mutant
	for _, f := range files {
		text, err := patches.ReadFile("patches/" + f.Name())
		if err != nil {
			return nil, err
		}
		m, err := parse(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
		m.ID, _, _ = strings.Cut(f.Name(), "-")
		all = append(all, m)
	}
	slices.SortFunc(all, compare)
	return all, nil
}

// compare orders mutants by the numbers in their IDs.
func compare(a, b Mutant) int { return cmp.Or(len(a.ID)-len(b.ID), strings.Compare(a.ID, b.ID)) }

// ByID returns the regression test with the given ID.
func ByID(id string) (Mutant, bool) {
	all := Regressions()
	i := slices.IndexFunc(all, func(m Mutant) bool { return m.ID == id })
	if i < 0 {
		return Mutant{}, false
	}
	return all[i], true
}

// IDs returns the IDs of the mutants.
func IDs(list []Mutant) []string {
	var ids []string
	for _, m := range list {
		ids = append(ids, m.ID)
	}
	return ids
}

// BuildOptions returns the options that build a guest with all mutants in list, except for standalone ones, into the
// file out. sim.Options.Mutant selects a mutant for a run.
func BuildOptions(list []Mutant, out string) guestbuild.Options {
	return guestbuild.Options{Package: guestbuild.Package, Out: out, Mutants: Edits(list)}
}

// Edits returns the edits of the mutants that can share a module, keyed by ID, for [guestbuild.Options.Mutants].
func Edits(list []Mutant) map[string][]patch.Edit {
	edits := map[string][]patch.Edit{}
	for _, m := range list {
		if !m.Standalone {
			edits[m.ID] = m.Edits
		}
	}
	return edits
}
