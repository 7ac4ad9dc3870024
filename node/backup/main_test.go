package backup

import (
	"testing"

	"holdfast/internal/bubble"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	bubble.SkipSyncs()
	goleak.VerifyTestMain(m)
}
