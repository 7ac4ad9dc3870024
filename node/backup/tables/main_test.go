package tables

import (
	"testing"

	"holdfast/internal/bubble"
	"holdfast/internal/invariant"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	bubble.SkipSyncs()
	goleak.VerifyTestMain(m)
}
