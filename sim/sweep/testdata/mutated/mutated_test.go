package mutated

import "testing"

func TestOne(t *testing.T) {
	if One() != 1 {
		t.Fail()
	}
}

func TestBroken(t *testing.T) { t.Error(Three()) }
