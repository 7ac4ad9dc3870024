package mutant

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"holdfast/sim/build"
	"holdfast/sim/patch"
)

//go:embed patches/*.patch
var patches embed.FS

// Mutant is a bug to inject into a build.
type Mutant struct {
	// ID is "M" and two or three digits for the mutants in [All], and otherwise the name of the patch file.
	ID string
	// Fault describes the bug in one sentence.
	Fault string
	// Known cites the origin of the bug.
	Known string
	// Hard, if set, explains why the bug is hard to catch. The report shows it if the mutant survives.
	Hard string
	// Edits are the source patches that inject the bug.
	Edits []patch.Edit
}

// Load reads a mutant from a patch file; see [patch.ParseDiff]. Lines before the diff that start with "Bug:", "Origin:"
// or "Hard:" describe it.
func Load(path string) (Mutant, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Mutant{}, err
	}
	m, err := parse(text)
	if err != nil {
		return Mutant{}, fmt.Errorf("%s: %w", path, err)
	}
	m.ID = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	return m, nil
}

func parse(text []byte) (Mutant, error) {
	preamble, edits, err := patch.ParseDiff(text)
	if err != nil {
		return Mutant{}, err
	}
	fields := map[string]string{}
	for line := range strings.Lines(preamble) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	return Mutant{Fault: fields["Bug"], Known: fields["Origin"], Hard: fields["Hard"], Edits: edits}, nil
}

// All returns the mutants in the directory patches, ordered by ID.
func All() []Mutant { return slices.Clone(embedded()) }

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
	slices.SortFunc(all, Compare)
	return all, nil
}

// Compare orders mutants by the numbers in their IDs.
func Compare(a, b Mutant) int { return cmp.Or(len(a.ID)-len(b.ID), strings.Compare(a.ID, b.ID)) }

// ByID returns the mutant with the given ID.
func ByID(id string) (Mutant, bool) {
	all := All()
	i := slices.IndexFunc(all, func(m Mutant) bool { return m.ID == id })
	if i < 0 {
		return Mutant{}, false
	}
	return all[i], true
}

// Edits returns the edits of the given mutants, keyed by ID, for [build.Options.Mutants] or [patch.Sources.Variants].
func Edits(list []Mutant) map[string][]patch.Edit {
	edits := map[string][]patch.Edit{}
	for _, m := range list {
		edits[m.ID] = m.Edits
	}
	return edits
}

// Build writes a guest that contains the given mutants to the file out. [sim.Options.Mutant] selects one for a run. The
// working directory must be inside the module.
func Build(ctx context.Context, list []Mutant, out string) error {
	return build.Guest(ctx, build.Options{Package: build.GuestPackage, Out: out, Mutants: Edits(list)})
}
