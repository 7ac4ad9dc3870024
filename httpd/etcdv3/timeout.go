package etcdv3

import (
	"context"
	"math"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

var headerTimeout = []byte("Grpc-Timeout")

// timeoutUnits maps the last letter of a Grpc-Timeout header to its unit.
var timeoutUnits = map[byte]time.Duration{
	'H': time.Hour, 'M': time.Minute, 'S': time.Second, 'm': time.Millisecond, 'u': time.Microsecond, 'n': time.Nanosecond,
}

// deadlineOf returns the deadline that a request sets with its Grpc-Timeout header, such as "5S", or else the zero time.
// A timeout of 0 has expired in gRPC, but is ignored by etcd's gateway.
func deadlineOf(h *fasthttp.RequestHeader, isGateway bool) (time.Time, error) {
	text := h.PeekCanonical(headerTimeout)
	if len(text) == 0 {
		return time.Time{}, nil
	}
	last := len(text) - 1
	unit := timeoutUnits[text[last]]
	count, err := strconv.ParseUint(string(text[:last]), 10, 64)
	switch {
	case err != nil || unit == 0:
		return time.Time{}, status.Errorf(codes.InvalidArgument,
			"invalid grpc-timeout %.40q; use an integer and one of the units H, M, S, m, u and n", text)
	case count == 0 && isGateway, count > uint64(math.MaxInt64/unit):
		return time.Time{}, nil
	}
	return time.Now().Add(time.Duration(count) * unit), nil
}

// withDeadline is like [context.WithDeadline], but the zero time means that there is no deadline.
func withDeadline(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	if deadline.IsZero() {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline)
}
