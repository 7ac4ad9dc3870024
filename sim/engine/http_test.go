//go:build gate

package engine_test

import (
	"testing"
	"time"

	"holdfast/sim/engine"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestGuestsCommunicateWithPackageHTTP(t *testing.T) {
	runtime, err := compileGuest()
	require.NoError(t, err)
	world := engine.NewWorld(t.Context(), engine.Config{Runtime: runtime, Seed: 7})
	defer world.Close()
	server := world.Add(&engine.Machine{Args: []string{"http-server", ":80"}})
	client := world.Add(&engine.Machine{Args: []string{"http-client", "m1"}})
	server.Start(nil)
	require.NoError(t, world.Run(int64(time.Second), nil))
	client.Start(nil)
	require.NoError(t, world.Run(int64(time.Minute), nil))
	assert.Nil(t, client.Process(), "the client has not finished")
	assert.NotNil(t, server.Process())
}
