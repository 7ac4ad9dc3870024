package bench

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// oldRevision measures reads and watches at a revision after which every key has changed several times.
func oldRevision(limit Threshold) func(context.Context, *runner) error {
	const changesPerKey = 3
	return func(ctx context.Context, r *runner) error {
		var (
			get    = r.row("get", "CPU ms", limit)
			list   = r.row("paged list", "CPU ms", limit)
			resume = r.row("resuming a watch", "CPU ms", limit)
		)
		keys := r.Sizes.Objects
		sampled := max(1, keys/100) // the number of keys to get and to watch
		stores, datasets, err := r.startWithData(ctx, keys, smallValues)
		if err != nil {
			return err
		}
		err = alternate(stores, changesPerKey, func(s *store, _ int) error { return datasets[s.side].overwrite(ctx, keys) })
		if err != nil {
			return err
		}
		return alternate(stores, r.Sizes.Repeats, func(s *store, _ int) error {
			d := datasets[s.side]
			err := s.recordCPU(get, sampled, func() error {
				return d.target.callEach(ctx, 1, sampled, 0, func(c *grpcSession, n int) error {
					return checkRange(ctx, c, &pb.RangeRequest{Key: objectKey(n), Revision: d.retained}, 1, 1)
				})
			})
			if err != nil {
				return err
			}
			if err := s.recordCPU(list, 1, func() error { return d.list(ctx, d.retained) }); err != nil {
				return err
			}
			var requests []*pb.WatchCreateRequest
			for n := range sampled {
				requests = append(requests, &pb.WatchCreateRequest{Key: objectKey(n), StartRevision: d.retained + 1})
			}
			return s.recordCPU(resume, sampled, func() error {
				watches, err := countEvents(ctx, d.target, requests...)
				if err != nil {
					return err
				}
				defer watches.stop()
				return watches.wait(ctx, changesPerKey*sampled)
			})
		})
	}
}
