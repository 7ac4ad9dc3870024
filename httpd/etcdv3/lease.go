package etcdv3

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"holdfast/kernel"
	"holdfast/kernel/lease"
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

// serveKeepAlive serves a keepalive stream. It batches pending renewals into one command, so that a client with many
// leases does not wait for one fsync per lease.
func serveKeepAlive(c *call) error {
	requests, ctx := receiveAll(c, kernel.MaxRenewals, (*pb.LeaseKeepAliveRequest).GetID)
	for {
		var ids []int64
		select {
		case id, ok := <-requests:
			if !ok {
				return nil
			}
			ids = append(ids, id)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		for range min(len(requests), kernel.MaxRenewals-1) {
			ids = append(ids, <-requests)
		}
		ttls, revision, err := c.keys.Renew(ctx, ids)
		if err != nil {
			return err
		}
		for i, id := range ids {
			response := &pb.LeaseKeepAliveResponse{Header: c.header(revision), ID: id, TTL: ttls[i]}
			if err := c.sendProto(response); err != nil {
				return err
			}
		}
	}
}

// serveTimeToLive reports the remaining TTL of a lease, or -1 if the lease does not exist.
func serveTimeToLive(c *call, r *pb.LeaseTimeToLiveRequest) error {
	view, err := c.keys.Leases(c.ctx, false, func(*lease.Table) []int64 {
		if r.Keys {
			return []int64{r.ID}
		}
		return nil
	})
	if err != nil {
		return err
	}
	response := &pb.LeaseTimeToLiveResponse{Header: c.header(view.V3.Keys.Revision()), ID: r.ID, TTL: -1}
	if l, ok := view.V3.Leases.Get(r.ID); ok {
		response.TTL = l.Remaining(int64(view.Clock.Now))
		response.GrantedTTL = l.TTL
	}
	if r.Keys {
		for kv := range view.V3.Keys.Leased(r.ID) {
			response.Keys = append(response.Keys, []byte(kv.Key))
		}
	}
	return c.sendProto(response)
}

// serveLeases lists the leases. As in etcd, it needs no quorum.
func serveLeases(c *call, _ *pb.LeaseLeasesRequest) error {
	c.member.Sync(c.ctx)
	view, err := c.keys.Leases(c.ctx, true, func(t *lease.Table) (ids []int64) {
		for l := range t.All() {
			ids = append(ids, l.ID)
		}
		return ids
	})
	if err != nil {
		return err
	}
	response := &pb.LeaseLeasesResponse{Header: c.header(view.V3.Keys.Revision())}
	for l := range view.V3.Leases.All() {
		response.Leases = append(response.Leases, &pb.LeaseStatus{ID: l.ID})
	}
	return c.sendProto(response)
}
