//go:build lint

package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// boundaries restrict imports that the layers would allow. Each path includes its subpackages.
var boundaries = []struct {
	from, denied string
	except       []string
	advice       string
}{
	{
		from:   "holdfast/sim/engine",
		denied: module,
		except: []string{"holdfast/sim/engine", "holdfast/sim/disk"},
		advice: "the engine must not depend on the store",
	},
	{
		from:   "holdfast/sim/simtest",
		denied: module,
		except: []string{"holdfast/sim/engine", "holdfast/sim/disk", "holdfast/sim/build", "holdfast/sim/internal/cputime"},
		advice: "a user's test must not depend on the store",
	},
	{
		from:   "holdfast/sim/build",
		denied: module,
		except: []string{"holdfast/sim/patch", "holdfast/sim/interrupt"},
		advice: "a user's test must not depend on the store's limits or mutants; use sim/guestbuild",
	},
	{from: "holdfast/sim/patch", denied: module, advice: "a user's test must not depend on the store's limits or mutants"},
	{from: "holdfast/sim/disk", denied: module, except: []string{"holdfast/sim/disk"}, advice: "the engine must not depend on the store"},
}

// checkBoundaries finds imports that cross one of the boundaries.
func checkBoundaries(p goPackage) (problems []string) {
	within := func(pkg string, roots ...string) bool {
		return slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(pkg+"/", root+"/") })
	}
	for _, b := range boundaries {
		for _, imported := range p.Imports {
			if within(p.ImportPath, b.from) && within(imported, b.denied) && !within(imported, b.except...) {
				problems = append(problems, fmt.Sprintf("%s: imports %s; %s", p.ImportPath, imported, b.advice))
			}
		}
	}
	return problems
}

func TestLintEnforcesPackageBoundaries(t *testing.T) {
	for _, c := range []struct {
		from, to string
		problems int
	}{
		{"sim/engine", "kernel", 1},
		{"sim/engine", "sim", 1},
		{"sim/engine/network", "transport", 1},
		{"sim/engine", "sim/engine/network", 0},
		{"sim/engine", "sim/disk", 0},
		{"sim/disk", "wal", 1},
	} {
		p := goPackage{ImportPath: module + "/" + c.from, Imports: []string{"fmt", module + "/" + c.to}}
		assert.Len(t, checkBoundaries(p), c.problems, c)
	}
}
