package guestbuild

import (
	"context"
	"fmt"
	gobuild "go/build"
	"io"
	"slices"
	"strings"

	"holdfast/sim/build"
	"holdfast/sim/interrupt"
	"holdfast/sim/limits/rewrite"
	"holdfast/sim/patch"
)

// Package is the import path of the production guest, which runs members, clients and operators.
var Package = patch.Module + "/sim/guest"

// Options describes how to build a guest module.
type Options struct {
	Package string // import path to build: [Package] or a test guest
	Out     string // the file to write
	Overlay string // optional file for go build -overlay that injects bugs into this module
	Modfile string // optional alternative go.mod that injects bugs into dependencies
	Dir     string // directory to build in; defaults to the working directory
	// Edits are patches to this module or its dependencies, applied on top of Overlay and Modfile.
	Edits []patch.Edit
	// Mutants maps mutant IDs to their edits. All are compiled into the guest, and sim.Options.Mutant selects one at
	// run time.
	Mutants map[string][]patch.Edit
	// Coverage, if not nil, instruments the guest to report the blocks that it executes. Guest adds every instrumented
	// block to the map.
	Coverage Coverage
	// PlainScheduler leaves the Go scheduler unpatched, so goroutines run in the order in which they became runnable,
	// regardless of the seed.
	PlainScheduler bool
}

// rewrite instruments a source file of the production guest with coverage counters, adjustable limits and preemption
// points.
func (b *Options) rewrite(folder, file, source string) (_ string, err error) {
	if b.Coverage != nil && folder != interrupt.Raft && inGuest(file, source) {
		if source, err = b.Coverage.instrument(folder+"/"+file, source); err != nil {
			return "", err
		}
	}
	if source, err = rewrite.File(folder, source); err != nil {
		return "", err
	}
	return interrupt.File(folder, source)
}

// inGuest reports whether the build constraints of a file include it in the guest.
func inGuest(file, source string) bool {
	target := gobuild.Context{GOOS: "wasip1", GOARCH: "wasm", OpenFile: func(string) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader(source)), nil
	}}
	matches, err := target.MatchFile("", file)
	return matches && err == nil
}

// Guest compiles a guest with [build.Compile]. Errors wrap [build.ErrFailed].
func Guest(ctx context.Context, b Options) error {
	o := build.Options{
		Package: b.Package, Out: b.Out, PlainScheduler: b.PlainScheduler,
		Sources: patch.Sources{Dir: b.Dir, Overlay: b.Overlay, Modfile: b.Modfile},
	}
	if b.Package == Package {
		o.Edits = []patch.Edit{sockaddr}
	}
	if b.Package == Package && !b.PlainScheduler {
		folders := slices.Concat(rewrite.Folders(), interrupt.Folders())
		if b.Coverage != nil {
			covered, err := b.storeFolders(ctx)
			if err != nil {
				return fmt.Errorf("%w: %w", build.ErrFailed, err)
			}
			folders = append(folders, covered...)
		}
		slices.Sort(folders)
		o.Sources.Folders = slices.Compact(folders)
		o.Sources.Modules = []string{interrupt.Raft}
		o.Sources.Rewrite = b.rewrite
		o.Edits = append(o.Edits, treeWorkEdits...)
	}
	o.Edits = slices.Concat(o.Edits, b.Edits, variantEdits(b.Mutants))
	return build.Compile(ctx, o)
}
