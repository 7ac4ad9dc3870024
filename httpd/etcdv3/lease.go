package etcdv3

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/lease"
	"holdfast/node"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func serveGrant(c *call, r *pb.LeaseGrantRequest) error {
	granted, revision, err := c.keys.Grant(c.ctx, r.ID, r.TTL)
	if err != nil {
		return err
	}
	return c.sendProto(&pb.LeaseGrantResponse{Header: c.header(revision), ID: granted.ID, TTL: granted.TTL})
}

func serveRevoke(c *call, r *pb.LeaseRevokeRequest) error {
	return c.sendHeader(c.keys.Revoke(c.ctx, r.ID))
}

// The periodic renewals of a busy member share a log entry at intervals between these bounds. Their ratio is a power of
// two, so that the ends of all intervals coincide. The maximum is a tenth of the shortest TTL.
const (
	minRenewalInterval = 25 * time.Millisecond
	maxRenewalInterval = 200 * time.Millisecond
)

// renewalPacer aligns the renewals of different streams, so that they share a log entry and its fsync.
type renewalPacer struct {
	last atomic.Int64 // the arrival of the last renewal, in Unix nanoseconds
}

// delay returns how long a renewal should wait: until the next multiple of an interval, which is about the same time on
// all members. idle is the time since the previous response on its stream, or 0 for the first renewal.
//
// The interval is never longer than idle, so a client that renews many leases one after another keeps most of its speed.
// A renewal does not wait if there was no other one within the interval.
func (p *renewalPacer) delay(now time.Time, idle time.Duration) time.Duration {
	previous := time.Unix(0, p.last.Swap(now.UnixNano()))
	interval := maxRenewalInterval
	for interval > idle {
		interval /= 2
	}
	if interval < minRenewalInterval || now.Sub(previous) >= interval {
		return 0
	}
	return now.Truncate(interval).Add(interval).Sub(now)
}

// minDelayableSeconds is the remaining TTL below which a renewal is never delayed.
const minDelayableSeconds = 2

// canDelayRenewal reports whether a lease has enough time left that its renewal may wait. A client that renews late, or
// that the delays have slowed down, is thus served immediately, unless this member has fallen behind.
func canDelayRenewal(view *kernel.View, id int64) bool {
	l, ok := view.V3.Leases.Get(id)
	remaining := l.Remaining(int64(view.Clock.Now))
	return ok && remaining >= minDelayableSeconds && 2*remaining >= l.TTL
}

// denialDelay is how long a keepalive stream is still served after its first denied renewal.
const denialDelay = 500 * time.Millisecond

// serveKeepAlive serves a keepalive stream. It batches pending renewals into one command, so that a client with many
// leases does not wait for one fsync per lease.
//
// As in etcd, a denied renewal gets no response and ends the stream, because the protocol has no other way to report it.
// The stream ends after denialDelay, so that the client can renew its other leases, or when the client stops sending.
func serveKeepAlive(c *call) error {
	requests, ctx := receiveAll(c, kernel.MaxRenewals, (*pb.LeaseKeepAliveRequest).GetID)
	var lastResponse time.Time
	var denial error
	var denialDue <-chan time.Time
	for {
		var firstID int64
		select {
		case id, ok := <-requests:
			if !ok {
				return denial
			}
			firstID = id
		case <-denialDue:
			return denial
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		var idle time.Duration
		if !lastResponse.IsZero() {
			idle = time.Since(lastResponse)
		}
		delay := c.server.renewals.delay(time.Now(), idle)
		canWait := func(id int64) bool { return canDelayRenewal(c.member.Applied(), id) }
		ids := collectRenewals(firstID, requests, delay, canWait)
		denied, err := c.renewAndRespond(ctx, ids)
		if err != nil {
			return err
		}
		if denied && denial == nil {
			denial = node.ErrForbidden
			denialDue = time.After(denialDelay)
		}
		lastResponse = time.Now()
	}
}

// renewAndRespond renews leases with one command, and sends a response for each renewal that is permitted. It reports
// whether any was denied.
func (c *call) renewAndRespond(ctx context.Context, ids []int64) (denied bool, _ error) {
	ttls, revision, err := c.keys.Renew(ctx, ids)
	if err != nil {
		return false, err
	}
	for i, id := range ids {
		if ttls[i] == kernel.DeniedTTL {
			denied = true
			continue
		}
		response := &pb.LeaseKeepAliveResponse{Header: c.header(revision), ID: id, TTL: ttls[i]}
		if err := c.sendProto(response); err != nil {
			return false, err
		}
	}
	return denied, nil
}

// collectRenewals returns first and the lease IDs that follow it, up to kernel.MaxRenewals. It waits for more until the
// delay has passed, or until it has an ID that canWait rejects.
func collectRenewals(first int64, requests <-chan int64, delay time.Duration, canWait func(id int64) bool) []int64 {
	ids := []int64{first}
	if delay > 0 {
		timer := time.NewTimer(delay)
		defer timer.Stop()
		for waiting := canWait(first); waiting && len(ids) < kernel.MaxRenewals; {
			select {
			case id, ok := <-requests:
				if !ok {
					return ids
				}
				ids = append(ids, id)
				waiting = canWait(id)
			case <-timer.C:
				waiting = false
			}
		}
	}

	// Add the requests that are already queued, which takes no waiting.
	for range min(len(requests), kernel.MaxRenewals-len(ids)) {
		ids = append(ids, <-requests)
	}
	return ids
}

// serveTimeToLive reports the remaining TTL of a lease, or -1 if the lease does not exist.
func serveTimeToLive(c *call, r *pb.LeaseTimeToLiveRequest) error {
	// The caller needs permission to read the lease's keys only if the response lists them.
	revealedLeases := func(*lease.Table) []int64 {
		if r.Keys {
			return []int64{r.ID}
		}
		return nil
	}
	view, err := c.keys.Leases(c.ctx, linearizable, revealedLeases)
	if err != nil {
		return err
	}
	response := c.newResponse(view.V3.Keys.Revision())
	response.number(fieldTimeToLiveID, r.ID)
	l, ok := view.V3.Leases.Get(r.ID)
	if !ok {
		response.number(fieldTimeToLiveTTL, -1)
		return c.send(response)
	}
	response.number(fieldTimeToLiveTTL, l.Remaining(int64(view.Clock.Now)))
	response.number(fieldTimeToLiveGrantedTTL, l.TTL)
	if r.Keys {
		if err := c.grant.AwaitScan(); err != nil {
			return err
		}
		repeated(response, slices.Collect(view.V3.Keys.Leased(r.ID)), pointerBytes, leasedKeys{})
	}
	return c.send(response)
}

// serveLeases lists the leases. As in etcd, it needs no quorum.
func serveLeases(c *call, _ *pb.LeaseLeasesRequest) error {
	c.member.Sync(c.ctx)
	// The caller needs permission to read the keys of every lease.
	allLeaseIDs := func(table *lease.Table) (ids []int64) {
		for l := range table.All() {
			ids = append(ids, l.ID)
		}
		return ids
	}
	const serializable = true
	view, err := c.keys.Leases(c.ctx, serializable, allLeaseIDs)
	if err != nil {
		return err
	}
	if err := c.grant.AwaitScan(); err != nil {
		return err
	}
	response := &pb.LeaseLeasesResponse{Header: c.header(view.V3.Keys.Revision())}
	for l := range view.V3.Leases.All() {
		response.Leases = append(response.Leases, &pb.LeaseStatus{ID: l.ID})
	}
	return c.sendProto(response)
}
