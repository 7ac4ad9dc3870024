package changes_test

import (
	"fmt"

	"holdfast/kernel"
	"holdfast/kernel/repair"
	"holdfast/node/changes"
)

func ExamplePreview() {
	var rule repair.Rule
	preview := changes.NewPreview(changes.Lister{KeysOnly: true})
	preview.Add(rule.Plan(repair.Step{Key: "/app/config", To: &repair.Version{Value: "good"}}))
	preview.Add(rule.Plan(repair.Step{Key: "/app/leader", To: &repair.Version{Value: "a", Lease: 7}}))
	preview.Finish(kernel.Usage{Quota: kernel.DefaultQuotaBytes}, 0, 0)
	fmt.Println(preview.Counts)
	fmt.Println(preview.Warnings[0])
	// Output:
	// map[create:1]
	// Skipped keys with a lease or a TTL, then or now: 1. They belong to running programs.
}
