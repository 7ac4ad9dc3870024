//go:build !gate

package sim

import (
	"testing"

	"go.uber.org/goleak"
)

// With the tag "gate", the TestMain in toy_test.go also builds a guest.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
