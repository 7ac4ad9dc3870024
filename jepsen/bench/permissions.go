package bench

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// manyPermissions measures linearizable reads by a user with many permission ranges, on one member with TLS.
func manyPermissions(limit Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		cpu := r.row(fmt.Sprintf("read by a user with %d ranges", r.Sizes.Permissions), "CPU ms", limit)
		var generators []*generator
		for _, p := range r.programs {
			s, err := environment{members: 1}.start(ctx, r, p, r.Sizes.Permissions)
			if err != nil {
				return fmt.Errorf("%s: %w", p.Title, err)
			}
			target := s.targets[0]
			target.PIDs = []int{s.first.PID()}
			generators = append(generators, newGenerator(target))
		}
		l := r.load()
		l.Workload = QuorumGet
		l.Keys = keysPerDir
		l.Slice /= 4
		l.Warmup /= 4
		results, err := measure(ctx, l, generators...)
		for side, slices := range results {
			for _, s := range slices {
				cpu.add(side, milliseconds(s.cpu)/float64(max(s.count, 1)))
			}
		}
		return err
	}
}

// grantRanges grants the user's role count ranges that do not touch each other. The first has the keys of the generators.
func (t Target) grantRanges(ctx context.Context, count int) error {
	return t.callEach(ctx, min(updateCallers, count), count, 0, func(s *grpcSession, n int) error {
		prefix := []byte(dirPrefix)
		if n > 0 {
			prefix = fmt.Appendf(nil, "/tenants/%06d/", n)
		}
		permission := &authpb.Permission{PermType: authpb.READWRITE, Key: prefix, RangeEnd: prefixEnd(prefix)}
		request := &pb.AuthRoleGrantPermissionRequest{Name: user, Perm: permission}
		return errorOf(pb.NewAuthClient(s.channel).RoleGrantPermission(ctx, request))
	})
}
