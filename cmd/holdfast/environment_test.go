package main

import (
	"io"
	"testing"

	"holdfast/cmd/holdfast/internal/cmdline"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each variable is used, rejected, or reported as ignored. Kubernetes service variables never prevent startup.
func TestNoEnvironmentVariableIsSilentlyIgnored(t *testing.T) {
	for _, c := range []struct{ variable, value, refused, ignored string }{
		{variable: "HOLDFAST_INITIAL_CLUSTER", value: "a=http://h:1"},
		{variable: "HOLDFAST_CONFIG", value: "f"},
		{variable: "HOLDFAST_ENDPOINTS", value: "http://h:1"}, // used by client commands
		{variable: "HOLDFAST_TIMEOUT", value: "1s"},
		{variable: "HOLDFAST_INITAL_CLUSTER", refused: "use HOLDFAST_INITIAL_CLUSTER, or unset it"},
		{variable: "HOLDFAST_INITIAL_CLUSTER_TOKNE", refused: "use HOLDFAST_INITIAL_CLUSTER_TOKEN, or unset it"},
		{variable: "HOLDFAST_DATADIR", refused: "use HOLDFAST_DATA_DIR, or unset it"},
		{variable: "HOLDFAST_NMAE", refused: "use HOLDFAST_NAME, or unset it"},
		{variable: "HOLDFAST_HOME", value: "/srv", ignored: "ignoring unknown environment variable HOLDFAST_HOME"},
		{variable: "HOLDFAST_ADVERTISE_PEER_URLS", value: "http://h:1", ignored: "ignoring unknown environment variable"},
		{variable: "HOLDFAST_SERVICE_HOST", value: "10.0.0.1"},
		{variable: "HOLDFAST_SERVICE_PORT", value: "2379"},
		{variable: "HOLDFAST_SERVICE_PORT_CLIENT", value: "2379"},
		{variable: "HOLDFAST_PORT", value: "tcp://10.0.0.1:2379"},
		{variable: "HOLDFAST_PORT_2379_TCP", value: "tcp://10.0.0.1:2379"},
		{variable: "HOLDFAST_PORT_2379_TCP_ADDR", value: "10.0.0.1"},
		{variable: "HOLDFAST_DATA_SERVICE_HOST", value: "10.0.0.1"},
		{variable: "HOLDFAST_DATA_PORT_2380_TCP_PROTO", value: "tcp"},
	} {
		t.Run(c.variable, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			app := newApp(nil, io.Discard, io.Discard)
			ignored, err := cmdline.CheckEnvironment(app, app.Command("agent").Flags)
			if c.refused != "" {
				require.ErrorContains(t, err, "unknown setting "+c.variable+" in the environment; "+c.refused)
				return
			}
			require.NoError(t, err)
			if c.ignored == "" {
				assert.Empty(t, ignored)
				return
			}
			require.Len(t, ignored, 1)
			assert.Contains(t, ignored[0], c.ignored)
		})
	}
}
