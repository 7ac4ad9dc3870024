package invariant

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// MaxItems is the size of the largest collection that a verify method should visit. Without a limit, filling a collection
// would take quadratic time.
const MaxItems = 128

var enabled bool

// Enable turns assertions on, unless the process runs Go benchmarks. Call it from main or TestMain, before starting any
// goroutine.
func Enable() {
	enabled = !slices.ContainsFunc(os.Args, func(arg string) bool {
		name, _, _ := strings.Cut(arg, "=")
		return name == "-test.bench"
	})
}

// Check calls verify if assertions are enabled, and panics if it returns an error.
func Check(verify func() error) {
	if enabled {
		check(verify)
	}
}

// check is separate so that Check can be inlined.
//
//go:noinline
func check(verify func() error) {
	if err := verify(); err != nil {
		panic(fmt.Errorf("invariant violated: %w", err))
	}
}
