package fair

import (
	"testing"

	"holdfast/internal/invariant"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	m.Run()
}
