package console

import (
	"testing"

	"holdfast/internal/clustertest"
)

func TestMain(m *testing.M) { clustertest.Main(m) }
