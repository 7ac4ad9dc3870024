//go:build nightly || lint

package lint

import (
	"fmt"
	"os"
	"testing"
)

const module = "holdfast"

// TestMain runs the tests in the root of the repository, to which all paths are relative.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../.."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	m.Run()
}
