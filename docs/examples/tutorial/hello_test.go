//go:build gate

package tutorial

import (
	"testing"
	"time"

	"holdfast/sim/build"
	"holdfast/sim/engine"

	"github.com/stretchr/testify/require"
)

func TestHello(t *testing.T) {
	ctx := t.Context()
	hello, err := build.Program(ctx, "./hello")
	require.NoError(t, err)
	runtime, err := engine.NewRuntime(ctx, "", hello)
	require.NoError(t, err)
	defer runtime.Close(ctx)

	world := engine.NewWorld(ctx, engine.Config{Runtime: runtime, Seed: 1})
	defer world.Close()
	machine := world.Add(&engine.Machine{})
	machine.Start(nil)
	require.NoError(t, world.Run(int64(2*time.Hour), nil))
	require.Equal(t, []string{"hello at 2031-05-06 08:08:09"}, machine.Output())
}
