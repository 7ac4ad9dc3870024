//go:build nightly || lint

package lint

import (
	"fmt"
	"os"
	"testing"

	"holdfast/sim/patch"
)

var module = patch.Module

// TestMain runs the tests in the root of the repository, to which all paths are relative.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../.."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	m.Run()
}
