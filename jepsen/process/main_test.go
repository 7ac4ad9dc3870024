package process_test

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// The goroutine that starts daemons runs until the process exits.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}
