package conform

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// The goroutine that starts daemons never exits.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}

func connect(t *testing.T, base string) *Client {
	s, err := NewClient(base)
	require.NoError(t, err)
	return s
}
