package ctl

import (
	"testing"

	"go.uber.org/goleak"
)

// The commands are tested by the scripts in cmd/holdfast/testdata.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
