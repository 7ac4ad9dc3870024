package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
)

const (
	// pageKeys is the page size of Kubernetes' list requests.
	pageKeys = 500
	// concurrentLists is the number of clients that list all keys at the same time.
	concurrentLists = 4
	// rangesPerSample is the number of consecutive requests whose mean latency is one sample.
	rangesPerSample = 10
)

// largeRangeLimits holds the maximum ratios to etcd 3.7: the latencies of a count and of a page, and the peak memory
// during full lists.
type largeRangeLimits struct{ count, page, peak float64 }

// largeRange measures v3 Range requests over a prefix with many keys.
func largeRange(limits largeRangeLimits) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		var (
			count  = r.row("count", "ms", Threshold{MaxRatio: limits.count})
			page   = r.row(fmt.Sprintf("first page of %d", pageKeys), "ms", Threshold{MaxRatio: limits.page})
			loaded = r.row("resident memory before the lists", "MB", Threshold{})
			lists  = r.row(fmt.Sprintf("%d full lists", concurrentLists), "ms", Threshold{})
			peak   = r.row("peak memory during the lists", "MB", Threshold{MaxRatio: limits.peak})
		)
		stores, err := r.startAll(ctx, 1)
		if err != nil {
			return err
		}
		l := r.load()
		dir := randomDir()
		l.Keys = r.Sizes.RangeKeys
		countOnly := rangeBelow([]byte(dir))
		firstPage := rangeBelow([]byte(dir))
		all := rangeBelow([]byte(dir))
		countOnly.CountOnly = true
		firstPage.Limit = pageKeys
		err = alternate(stores, 1, func(s *store, _ int) error {
			return (&generator{Target: s.target(s.Members...), dir: dir}).fill(ctx, l)
		})
		if err != nil {
			return err
		}
		err = alternate(stores, r.Slices, func(s *store, _ int) error {
			return errors.Join(s.timeRange(ctx, count, countOnly, l.Keys, 0),
				s.timeRange(ctx, page, firstPage, l.Keys, min(pageKeys, l.Keys)))
		})
		if err != nil {
			return err
		}
		return alternate(stores, r.Sizes.Lists, func(s *store, round int) error {
			m := s.Members[0]
			before, err := m.Usage()
			if err := errors.Join(err, m.ResetPeak()); err != nil {
				return err
			}
			if round == 0 { // later rounds start with the memory that earlier lists have left
				loaded.add(s.side, megabytes(before.Resident))
			}
			var group errgroup.Group
			start := time.Now()
			for range concurrentLists {
				group.Go(func() error {
					return s.target(m).call(ctx, 0, recoveryTimeout, func(c session) error {
						return checkRange(ctx, c, all, l.Keys, l.Keys)
					})
				})
			}
			if err := group.Wait(); err != nil {
				return err
			}
			lists.add(s.side, milliseconds(time.Since(start)))
			after, err := m.Usage()
			if err == nil {
				peak.add(s.side, megabytes(after.Peak))
			}
			return err
		})
	}
}

// timeRange adds the mean latency of a request on an established connection to row.
func (s *store) timeRange(ctx context.Context, row *Row, request *pb.RangeRequest, count, returned int) error {
	return s.target(s.Members...).call(ctx, 0, recoveryTimeout, func(c session) error {
		err := checkRange(ctx, c, request, count, returned)
		start := time.Now()
		for i := 0; i < rangesPerSample && err == nil; i++ {
			err = checkRange(ctx, c, request, count, returned)
		}
		if err == nil {
			row.add(s.side, milliseconds(time.Since(start))/rangesPerSample)
		}
		return err
	})
}

// checkRange sends a request on a v3 session, and checks how many keys the response counts and returns.
func checkRange(ctx context.Context, c session, request *pb.RangeRequest, count, returned int) error {
	r, err := c.(*grpcSession).kv.Range(ctx, request)
	if err == nil && (r.Count != int64(count) || len(r.Kvs) != returned) {
		err = fmt.Errorf("a range returned %d of %d keys; want %d of %d", len(r.Kvs), r.Count, returned, count)
	}
	return err
}
