package engine_test

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"
	"time"

	"holdfast/sim/build"
	"holdfast/sim/engine"
)

// compileGuest builds and compiles the guest once. Consecutive worlds can share the runtime.
var compileGuest = sync.OnceValues(func() (*engine.Runtime, error) {
	ctx := context.Background()
	guest, err := build.Program(ctx, "./testdata/libraries")
	if err != nil {
		return nil, err
	}
	return engine.NewRuntime(ctx, "", guest)
})

// A counter replicated with unmodified hashicorp/raft survives a crash of its leader. The guest is
// testdata/libraries/counter.go.
func Example() {
	ctx := context.Background()
	runtime, err := compileGuest()
	if err != nil {
		log.Fatal(err)
	}

	var leader *engine.Machine
	world := engine.NewWorld(ctx, engine.Config{
		Runtime: runtime,
		Seed:    1,
		Output: func(m *engine.Machine, line string) {
			if strings.HasPrefix(line, "leader: ") {
				leader = m
				fmt.Println(line)
			}
		},
	})
	defer world.Close()

	addrs := []string{"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"}
	for _, addr := range addrs {
		world.Add(&engine.Machine{Args: append([]string{"counter", addr}, addrs...)}).Start(nil)
	}
	world.At(int64(30*time.Second), func() {
		fmt.Println("the leader crashes")
		leader.Process().Kill()
	})
	if err := world.Run(int64(time.Minute), nil); err != nil {
		log.Fatal(err)
	}
	// Output:
	// leader: counted from 0 to 5
	// the leader crashes
	// leader: counted from 5 to 10
}
