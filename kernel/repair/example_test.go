package repair_test

import (
	"fmt"

	"holdfast/kernel/repair"
)

func ExampleRule_Plan() {
	steps := []repair.Step{
		{Key: "/service/db/config", From: &repair.Version{Value: "bad"}, To: &repair.Version{Value: "good"}},
		{Key: "/service/db/leader", From: &repair.Version{Value: "pg2", Lease: 2}, To: &repair.Version{Value: "pg1", Lease: 1}},
	}
	for _, step := range steps {
		step = repair.Rule{}.Plan(step)
		fmt.Printf("%s %s %q\n", step.Action, step.Key, step.Reason)
	}
	// Output:
	// update /service/db/config ""
	// skip /service/db/leader "leased"
}
