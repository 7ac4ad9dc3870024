package invariant

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckPanicsOnlyWhenEnabled(t *testing.T) {
	args := os.Args
	t.Cleanup(func() {
		os.Args = args
		enabled = false
	})
	violate := func() { Check(func() error { return errors.New("wrong count") }) }
	require.NotPanics(t, violate)

	os.Args = []string{"test", "-test.bench=."}
	Enable()
	require.NotPanics(t, violate)

	os.Args = []string{"test"}
	Enable()
	require.PanicsWithError(t, "invariant violated: wrong count", violate)
	require.NotPanics(t, func() { Check(func() error { return nil }) })
}
