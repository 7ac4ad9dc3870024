package fault_test

import (
	"fmt"
	"time"

	"holdfast/sim/fault"
)

// The first fault forces an election, and the second one cuts the power of a member while it writes its vote.
func Example() {
	faults := []fault.Fault{
		{
			ID:      1,
			Action:  fault.Partition,
			Variant: fault.Isolate,
			Trigger: fault.Trigger{At: 3 * time.Second},
			Target:  fault.Target{Role: fault.Leader, Member: 1},
			For:     2 * time.Second,
		},
		{
			ID:      2,
			Action:  fault.PowerCut,
			Trigger: fault.Trigger{After: 1, Event: fault.Vote},
			Target:  fault.Target{Role: fault.Source, Member: 1},
			For:     100 * time.Millisecond,
		},
	}
	for _, f := range faults {
		fmt.Println(f.Name(), f.Check(3))
	}
	// Output:
	// partition/isolate <nil>
	// power-cut <nil>
}
