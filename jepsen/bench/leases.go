package bench

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	keepAliveRate    = 600 // per second
	keepAliveStreams = 60
	leaseTTLSeconds  = 3600
)

// keepAlives measures lease renewals at a fixed rate on three members. It has no threshold for latency, because
// Holdfast writes renewals to its log and etcd does not.
func keepAlives(limit Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		cpu := r.row(fmt.Sprintf("keepalive at %d per second", keepAliveRate), "CPU ms", limit)
		leases := r.Sizes.Leases
		stores, err := r.startAll(ctx, 3)
		if err != nil {
			return err
		}
		return alternate(stores, r.Sizes.Repeats, func(s *store, round int) error {
			leader, _, err := s.roles(ctx)
			if err != nil {
				return err
			}
			t := s.target(leader)
			if round == 0 {
				if err := t.grantLeases(ctx, leases); err != nil {
					return err
				}
			}
			return s.recordCPU(cpu, leases, func() error { return t.renewLeases(ctx, leases) })
		})
	}
}

// grantLeases grants leases with the IDs 1 to count.
func (t Target) grantLeases(ctx context.Context, count int) error {
	return t.callEach(ctx, updateCallers, count, 0, func(s *grpcSession, n int) error {
		request := &pb.LeaseGrantRequest{ID: int64(n + 1), TTL: leaseTTLSeconds}
		_, err := pb.NewLeaseClient(s.channel).LeaseGrant(ctx, request)
		return err
	})
}

// renewLeases renews the leases with the IDs 1 to count once each, at keepAliveRate.
func (t Target) renewLeases(ctx context.Context, count int) error {
	return t.callV3(ctx, func(s *grpcSession) error {
		var streams []pb.Lease_LeaseKeepAliveClient
		for range keepAliveStreams {
			stream, err := pb.NewLeaseClient(s.channel).LeaseKeepAlive(ctx)
			if err != nil {
				return err
			}
			streams = append(streams, stream)
		}
		return forEach(ctx, streams, count, keepAliveRate, func(stream pb.Lease_LeaseKeepAliveClient, n int) error {
			// If this fails, Recv reports the reason.
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(n + 1)})
			response, err := stream.Recv()
			if err == nil && response.TTL <= 0 {
				return fmt.Errorf("lease %d has expired", response.ID)
			}
			return err
		})
	})
}
