//go:build linux

package campaign

import (
	"context"
	"fmt"
	"sync"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

// Size of the burst of writes sent to a stopping node. The burst must fit in the event history.
const (
	burstWriters = 32
	burstWrites  = 12 // per writer; SIGTERM is sent after a third of them
)

// stop sends SIGTERM to a node during a burst of writes, and restarts it later. The "unanswered" checker then verifies
// that the node responded to every write that it applied.
func stop(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.restartable(in.nodes), 1)
	if err != nil {
		return err
	}
	n := victims[0]
	in.describe("SIGTERM to %s during a burst of writes", n.Name)
	in.do(ctx, n, jepsen.Operation{Op: jepsen.StaleSave, Key: "/"})
	var writers sync.WaitGroup
	busy := make(chan struct{})
	markBusy := sync.OnceFunc(func() { close(busy) })
	for w := range burstWriters {
		writers.Go(func() {
			defer markBusy()
			s := in.session(n)
			defer s.close()
			for i := 0; i < burstWrites && s.do(ctx, in.write(fmt.Sprint("/stop/", w))).Outcome == jepsen.OK; i++ {
				if i == burstWrites/3 {
					markBusy()
				}
			}
		})
	}
	<-busy
	err = n.stop()
	writers.Wait()
	if err != nil {
		return err
	}
	in.do(ctx, in.anyMember(), jepsen.Operation{Op: jepsen.StaleSave, Key: "/"})
	process.Sleep(ctx, in.duration())
	return in.start(ctx, n)
}
