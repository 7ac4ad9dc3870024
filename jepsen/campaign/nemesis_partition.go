//go:build linux

package campaign

import (
	"context"

	"holdfast/jepsen/process"
)

// partition drops packets between members. Clients can still reach every node.
func partition(ctx context.Context, in *injection) error {
	order := in.shuffled(ctx, in.members())
	size := len(order)
	half := len(order) / 2
	var drops func(from, to int) bool // from and to are indexes into order
	shapes := 6
	if size <= 3 {
		shapes = 5 // a ring would drop nothing
	}
	switch in.rng.IntN(shapes) {
	case 0:
		in.describe("%s is isolated", order[0].Name)
		drops = func(from, to int) bool { return from == 0 || to == 0 }
	case 1:
		in.describe("%v are separated from %v", names(order[:half]), names(order[half:]))
		drops = func(from, to int) bool { return from < half != (to < half) }
	case 2:
		in.describe("%s receives no packets from other members", order[0].Name)
		drops = func(_, to int) bool { return to == 0 }
	case 3:
		in.describe("other members receive no packets from %s", order[0].Name)
		drops = func(from, _ int) bool { return from == 0 }
	case 4:
		in.describe("only %s bridges %v and %v", order[half].Name, names(order[:half]), names(order[half+1:]))
		drops = func(from, to int) bool { return (from-half)*(to-half) < 0 }
	case 5:
		in.describe("members reach only their neighbors in the ring %v", names(order))
		drops = func(from, to int) bool { return (from+1)%size != to && (to+1)%size != from }
	}
	rules := map[*node][]string{}
	for to, n := range order {
		for from, sender := range order {
			if from != to && drops(from, to) {
				rules[n] = append(rules[n], "input ip saddr "+sender.Host+" drop")
			}
		}
	}
	return in.filter(ctx, rules, func() error {
		process.Sleep(ctx, in.longDuration())
		return nil
	})
}
