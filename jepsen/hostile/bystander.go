//go:build linux

package hostile

import (
	"context"
	"fmt"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/process"
)

// bystanderInterval is the pause between the bystander's rounds.
const bystanderInterval = 20 * time.Millisecond

// A bystander is a well-behaved client that must be served during an attack.
type bystander struct {
	requests int // number of successful requests
	slowest  time.Duration
	err      error
}

// run writes and reads a key over one connection until ctx is done, and then once more over a new connection.
func (b *bystander) run(ctx context.Context, address string) {
	start := time.Now()
	// The timeout is long enough to distinguish a slow response from none.
	c := &etcdv2.Client{
		Endpoint: "http://" + address,
		Timeout:  4 * maxLatency,
		Now:      func() int64 { return int64(time.Since(start)) },
	}
	defer c.Close()
	for n, last := 0, false; b.err == nil && !last; n++ {
		if last = ctx.Err() != nil; last {
			c.Close()
		}
		b.err = b.writeAndRead(c, fmt.Sprint(n))
		process.Sleep(ctx, bystanderInterval)
	}
}

func (b *bystander) writeAndRead(c *etcdv2.Client, value string) error {
	const key = "/well-behaved"
	for _, o := range []jepsen.Operation{{Op: jepsen.Write, Key: key, Arg: value}, {Op: jepsen.Read, Key: key}} {
		o = c.Do(context.Background(), o)
		b.slowest = max(b.slowest, time.Duration(o.Return-o.Call))
		switch {
		case o.Outcome != jepsen.OK:
			return fmt.Errorf("a well-behaved client's %v failed: %s", o.Op, o.Error)
		case o.Op == jepsen.Read && o.Result != value:
			return fmt.Errorf("a well-behaved client wrote %q and read %q", value, o.Result)
		}
		b.requests++
	}
	return nil
}
