package client

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// The size of the pages of [Client.RangeV3]. The API limits only the number of keys, so their size is estimated from the
// previous page.
const (
	// safePageKeys keeps a page of maximum-size values below MaxResponseBytes.
	safePageKeys = 16
	maxPageKeys  = 10_000
	// maxPageValues is lower, because values vary much more in size than keys do.
	maxPageValues   = 2_000
	targetPageBytes = 8 << 20
)

// RangeV3 reads a range in pages, and calls visit with each. It modifies request. To read all pages at the same revision,
// visit must set request.Revision.
func (c *Client) RangeV3(ctx context.Context, request *pb.RangeRequest, visit func(*pb.RangeResponse)) error {
	pageKeys, maxKeys := safePageKeys, maxPageValues
	if request.KeysOnly {
		pageKeys, maxKeys = maxPageKeys, maxPageKeys
	}
	remaining := cmp.Or(request.Limit, math.MaxInt64)
	for isFirst := true; ; isFirst = false {
		request.Limit = min(remaining, int64(pageKeys))
		page := new(pb.RangeResponse)
		err := c.ReadV3(ctx, "kv/range", request, page)
		// Values that are much larger than those of the previous page can also exceed the timeout.
		isTooSlow := !isFirst && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded)
		if (isTooLarge(err) || isTooSlow) && pageKeys > safePageKeys {
			pageKeys, maxKeys = safePageKeys, max(pageKeys/4, safePageKeys)
			continue
		}
		if err != nil {
			return err
		}
		visit(page)

		count := len(page.Kvs)
		remaining -= int64(count)
		if !page.More || count == 0 || remaining <= 0 {
			return nil
		}
		request.Key = append(slices.Clip(page.Kvs[count-1].Key), 0) // the next page starts right after this key
		averageBytes := proto.Size(page) / count
		pageKeys = min(max(targetPageBytes/averageBytes, 1), maxKeys)
	}
}
