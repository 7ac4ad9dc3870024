package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/request"
)

// Limits on the [kernel.Cost] of the commands that a member proposes for its clients.
const (
	// maxCheapCost is the cost up to which a command is not throttled, because applying it takes no longer than
	// receiving it. It covers the writes of Kubernetes, Patroni and etcd's concurrency package.
	maxCheapCost = 16 * mvcc.OpCost
	// maxPendingCost is the total cost of the other commands that may be proposed but not yet applied: about 20 ms of work.
	maxPendingCost = 1 << 20
	// The cost of a scan still counts as pending after it was applied: for scanPauseFactor times as long as its command
	// took, and for at least minScanPause. Scans need almost no network or disk, so they could otherwise keep the leader
	// busy, and leave a slower member further and further behind.
	scanPauseFactor = 4
	minScanPause    = 100 * time.Millisecond
)

// errThrottled is returned for a command that has waited for its turn for the whole request timeout.
var errThrottled = fmt.Errorf("%w: this client has too many expensive writes in progress", ErrBusy)

// throttle proposes the commands of clients, and divides the state machine's time among them. The expensive commands of
// a client wait on its member instead of in the log, where they would delay all other clients.
type throttle struct {
	replica *replica.Replica
	// Lease renewals have their own budget, so that they never wait for the writes of the same user.
	writes, renewals *fair.Budget
	rejected         atomic.Uint64
}

func newThrottle(r *replica.Replica) *throttle {
	return &throttle{replica: r, writes: fair.NewBudget(maxPendingCost), renewals: fair.NewBudget(maxPendingCost)}
}

// propose is like [replica.Replica.Propose] for a command that is not privileged. client returns the command's sender,
// and is called only if the command is expensive.
func (t *throttle) propose(
	ctx context.Context, command kernel.Command, client func() fair.Client,
) (replica.ProposeResult, error) {
	cost := kernel.Cost(command)
	if cost <= maxCheapCost {
		return t.replica.Propose(ctx, replica.Unprivileged(), command)
	}

	budget := t.writes
	if _, ok := command.(*kernel.RenewLeases); ok {
		budget = t.renewals
	}
	sender := client()
	if err := t.acquire(ctx, budget, sender, cost); err != nil {
		return replica.ProposeResult{}, err
	}

	// A client that disconnects stops only the retries. The outcome of an attempt is awaited, because the command may be
	// in the log.
	submitted := time.Now()
	mayRetry := func() bool {
		submitted = time.Now()
		return ctx.Err() == nil
	}
	result, err := t.replica.ProposeWhile(context.WithoutCancel(ctx), replica.Unprivileged(), command, mayRetry)

	scanned := 0
	if result.V3 != nil {
		scanned = result.V3.Scanned
	} else if write, ok := command.(*kernel.V3Write); ok && errors.Is(err, ErrUnknown) {
		scanned = write.MaxScan
	}
	budget.Release(sender, cost-scanned)
	if scanned > 0 {
		pause := min(max(scanPauseFactor*time.Since(submitted), minScanPause), t.replica.RequestTimeout())
		time.AfterFunc(pause, func() { budget.Release(sender, scanned) })
	}
	return result, err
}

// acquire waits for up to the request timeout until a client may have an additional cost pending.
func (t *throttle) acquire(ctx context.Context, budget *fair.Budget, client fair.Client, cost int) error {
	if budget.TryAcquire(client, cost) {
		return nil // fast path: avoids allocating a context
	}
	ctx, cancel := context.WithTimeoutCause(ctx, t.replica.RequestTimeout(), errThrottled)
	defer cancel()
	err := budget.Acquire(ctx, client, cost)
	if errors.Is(err, errThrottled) {
		t.rejected.Add(1)
	}
	return request.Reject(err)
}

// load returns the pending cost of writes, and the number of commands that were rejected.
func (t *throttle) load() Gauge {
	held, _ := t.writes.Load()
	return Gauge{Now: uint64(held), Limit: maxPendingCost, Rejected: t.rejected.Load()}
}

// clientOf returns the holder of a caller's share: its user or token, or its address while authentication is disabled.
// name is the verified name of the user or token, or "" for a guest.
func clientOf(c Caller, authEnabled bool, name string) fair.Client {
	client := c.Client
	switch {
	case !authEnabled || c.embedder:
	case name == "":
		client.User = fair.Guests
	default:
		client.User = name
	}
	return client
}
