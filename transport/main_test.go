package transport

import (
	"testing"

	"holdfast/internal/invariant"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	goleak.VerifyTestMain(m)
}
