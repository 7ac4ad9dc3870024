package kernel_test

import (
	"bytes"
	"fmt"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
)

// A leader opens a clock session, encodes commands into entries and gives them to raft. Every
// member applies them in log order.
func Example() {
	session := kernel.ClockSession{Term: 1}
	opening := kernel.AppendOpening(nil, session, 1_700_000_000_000_000_000)

	var commands [][]byte
	for _, c := range []kernel.Command{
		&kernel.KeyCommand{Op: kernel.OpSet, Path: "/config/host", Value: "alpha"},
		&kernel.KeyCommand{Op: kernel.OpCreate, Path: "/lock", Value: "me", HasTTL: true, TTLSeconds: 5},
		&kernel.KeyCommand{Op: kernel.OpCreate, Path: "/lock", Value: "you"},
	} {
		b, err := kernel.AppendCommand(nil, c)
		if err != nil {
			fmt.Println(err)
			return
		}
		commands = append(commands, b)
	}
	entry := kernel.AppendBatch(nil, session, 2*clustertime.Second, 0, commands)

	state := kernel.New()
	for i, e := range [][]byte{opening, entry} {
		applied, err := state.Apply(kernel.LogIndex(i+1), e)
		if err != nil {
			fmt.Println(err)
			return
		}
		for _, r := range applied.Results {
			if r.Err != nil {
				fmt.Println("error:", r.Err)
				continue
			}
			fmt.Println(r.Event.Index, r.Event.Action, r.Event.Node.Path)
		}
	}

	// A view is an immutable copy. It costs O(1).
	view := state.View()
	node, _ := view.Get("/lock")
	fmt.Println(node.Value, "for", view.Clock.TTLSeconds(node.Deadline), "s")

	// A snapshot brings another member to the same state.
	var snapshot bytes.Buffer
	if _, err := state.Snapshot().WriteTo(&snapshot); err != nil {
		fmt.Println(err)
		return
	}
	other, err := kernel.LoadSnapshot(&snapshot)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("the same:", other.HistoryHash() == state.HistoryHash())

	// Output:
	// 1 set /config/host
	// 2 create /lock
	// error: 105: Key already exists (/lock)
	// me for 5 s
	// the same: true
}
