package gossip

import (
	"testing"

	"holdfast/internal/invariant"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	// memberlist does not wait for its last probe to finish.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}
