package mutant

import (
	"cmp"
	"context"
	"fmt"
	"go/build"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/sim/mutant/site"
	"holdfast/sim/patch"

	"github.com/cespare/xxhash/v2"
)

// targets matches the files from which mutants are generated.
var targets = []string{
	"kernel/*.go",
	"kernel/*/*.go",
	"kernel/internal/*/*.go",
	"node/internal/replica/*.go",
	"node/internal/cluster/*.go",

	// Membership and communication between members.
	"node/internal/members/*.go",
	"node/internal/guard/*.go",
	"node/internal/forward/*.go",
	"node/internal/formation/*.go",
	"transport/link/*.go",
	"transport/raftrpc/*.go",

	// Watches.
	"node/internal/watch/*.go",
	"node/v3watch.go",
	"httpd/etcdv[23]/watch.go",

	// Authorization.
	"node/auth/*.go",
	"node/authorize.go",
	"httpd/authorize.go",
}

// Generate returns every mutant that the operators yield in the kernel, the replica, the cluster, membership, the Raft
// transport, the watches and the authorization. The working directory must be inside the module.
func Generate(ctx context.Context) ([]Mutant, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("locate the module: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(out)))
	var all []Mutant
	for _, pattern := range targets {
		mutants, err := generateIn(root, pattern)
		if err != nil {
			return nil, fmt.Errorf("generate mutants in %s: %w", pattern, err)
		}
		all = append(all, mutants...)
	}
	return all, nil
}

// generateIn returns the mutants of the guest's files that match a pattern.
func generateIn(root, pattern string) ([]Mutant, error) {
	tree := os.DirFS(root)
	paths, err := fs.Glob(tree, pattern)
	if err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, fs.ErrNotExist
	}
	guest := build.Context{GOOS: "wasip1", GOARCH: "wasm"}
	var all []Mutant
	for _, path := range paths {
		inGuest, err := guest.MatchFile(filepath.Split(filepath.Join(root, path)))
		if err != nil {
			return nil, err
		}
		if !inGuest || strings.HasSuffix(path, "_test.go") {
			continue
		}
		source, err := fs.ReadFile(tree, path)
		if err != nil {
			return nil, err
		}
		mutants, err := mutate(path, string(source))
		if err != nil {
			return nil, err
		}
		all = append(all, mutants...)
	}
	return all, nil
}

// Sample returns n random mutants, in random order. A mutant's rank depends only on its ID and the seed, so an edit
// changes the sample only if it adds or removes one of the n first mutants.
func Sample(all []Mutant, n int, seed uint64) []Mutant {
	rank := make(map[string]uint64, len(all))
	for _, m := range all {
		rank[m.ID] = xxhash.Sum64String(fmt.Sprintf("%d %s", seed, m.ID))
	}
	ranked := slices.SortedFunc(slices.Values(all), func(a, b Mutant) int { return cmp.Compare(rank[a.ID], rank[b.ID]) })
	return ranked[:min(n, len(ranked))]
}

// instrument returns edits that replace source files with versions that contain the generated mutants in list.
func instrument(list []Mutant) []patch.Edit {
	byFile := map[*sourceFile][]patch.Insertion{}
	for _, m := range list {
		if m.file != nil {
			byFile[m.file] = append(byFile[m.file], m.insertions...)
		}
	}
	var edits []patch.Edit
	for file, insertions := range byFile {
		insertions = append(insertions, patch.Insertion{Offset: file.afterPackage, Text: site.Import})
		edits = append(edits, patch.Edit{File: file.path, New: patch.Insert(file.source, insertions), Creates: true})
	}
	return edits
}
