package caller

import (
	"testing"

	"holdfast/sim/sweep/testdata/mutated"
)

func TestTwo(t *testing.T) {
	if mutated.Two() != 2 {
		t.Fail()
	}
}
