package plan_test

import (
	"fmt"
	"time"

	"holdfast/sim/plan"
)

func Example() {
	options := plan.Options{Seed: 7, Duration: time.Minute, Nodes: 5, Faults: []string{"partition/ring"}}
	p := plan.Draw(options)
	faults := plan.Schedule(options, &p)
	fmt.Println(p.Nodes, faults[0].Name())
	// Output: 5 partition/ring
}
