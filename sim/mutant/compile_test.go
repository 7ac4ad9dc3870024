//go:build gate

package mutant

import (
	"path/filepath"
	"testing"

	"holdfast/sim/guestbuild"

	"github.com/stretchr/testify/require"
)

// Every edit applies to the current sources, and the result compiles for the guest.
func TestMutantsCompile(t *testing.T) {
	options := BuildOptions(Regressions(), filepath.Join(t.TempDir(), "daemon.a"))
	options.Package = "holdfast/httpd/daemon" // a library package, because linking is slow
	require.NoError(t, guestbuild.Guest(t.Context(), options))
}
