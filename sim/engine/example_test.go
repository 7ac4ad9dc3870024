//go:build gate

package engine_test

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	"holdfast/sim/engine"
)

// server watches the output of one process, and remembers its machine when it is the leader.
type server struct {
	engine.NopHooks
	machine *engine.Machine
	leader  **engine.Machine
}

func (s server) Printed(line []byte) {
	if strings.HasPrefix(string(line), "leader: ") {
		*s.leader = s.machine
		fmt.Println(string(line))
	}
}

// A counter replicated with unmodified hashicorp/raft survives a crash of its leader. The guest is
// testdata/guest/counter.go, built with build.Guest.
func Example() {
	ctx := context.Background()
	guest := engine.TestGuest       // the contents of the .wasm file, as from os.ReadFile
	cacheDir := engine.TestCacheDir // any directory; it caches the compiled guest
	runtime, err := engine.NewRuntime(ctx, cacheDir, guest)
	if err != nil {
		log.Fatal(err)
	}
	defer runtime.Close(ctx)
	world := engine.NewWorld(ctx, engine.Config{Runtime: runtime, Seed: 1, LatencyMinNanos: 1e6, LatencyMaxNanos: 5e6})
	defer world.Close()

	var leader *engine.Machine
	addrs := []string{"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"}
	for _, addr := range addrs {
		ip, _, _ := strings.Cut(addr, ":")
		m := world.Add(&engine.Machine{Name: ip, IP: ip, Args: append([]string{"counter", addr}, addrs...)})
		m.Start(server{machine: m, leader: &leader})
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
