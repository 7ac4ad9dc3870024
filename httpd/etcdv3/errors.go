package etcdv3

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/node"
)

// statuses maps errors to those of etcd, whose texts clients compare. The first match applies. An unknown outcome comes
// first, because it may wrap an error that would tell the client that nothing happened.
var statuses = []struct{ err, status error }{
	{node.ErrUnknown, rpctypes.ErrGRPCTimeout},
	{node.ErrTimeout, rpctypes.ErrGRPCTimeout},
	{node.ErrNoLeader, rpctypes.ErrGRPCNoLeader},
	{node.ErrNotReady, rpctypes.ErrGRPCNoLeader},
	{node.ErrAccessUnknown, rpctypes.ErrGRPCNoLeader},
	{node.ErrStopped, rpctypes.ErrGRPCStopped},
	{node.ErrBusy, rpctypes.ErrGRPCRequestTooManyRequests},
	{node.ErrForbidden, rpctypes.ErrGRPCUserEmpty},
	{context.Canceled, rpctypes.ErrGRPCCanceled},
	{context.DeadlineExceeded, rpctypes.ErrGRPCDeadlineExceeded},

	{mvcc.ErrCompacted, rpctypes.ErrGRPCCompacted},
	{mvcc.ErrFutureRevision, rpctypes.ErrGRPCFutureRev},
	{mvcc.ErrKeyNotFound, rpctypes.ErrGRPCKeyNotFound},
	{mvcc.ErrLeaseNotFound, rpctypes.ErrGRPCLeaseNotFound},
	{mvcc.ErrNoSpace, rpctypes.ErrGRPCNoSpace},
	{mvcc.ErrEmptyKey, rpctypes.ErrGRPCEmptyKey},
	{mvcc.ErrValueProvided, rpctypes.ErrGRPCValueProvided},
	{mvcc.ErrLeaseProvided, rpctypes.ErrGRPCLeaseProvided},
	{mvcc.ErrTooLarge, rpctypes.ErrGRPCRequestTooLarge},
	{mvcc.ErrTooManyOps, rpctypes.ErrGRPCTooManyOps},
	{mvcc.ErrDuplicateKey, rpctypes.ErrGRPCDuplicateKey},
	{mvcc.ErrInvalidSort, rpctypes.ErrGRPCInvalidSortOption},
	{mvcc.ErrInvalidOp, rpctypes.ErrGRPCKeyNotFound}, // etcd's response to an empty operation
	{lease.ErrExists, rpctypes.ErrGRPCLeaseExist},
	{lease.ErrTTLTooLarge, rpctypes.ErrGRPCLeaseTTLTooLarge},
}

// statusOf converts an error to a gRPC status. It returns nil and gRPC's own errors unchanged.
func statusOf(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	for _, s := range statuses {
		if errors.Is(err, s.err) {
			return s.status
		}
	}
	return status.Error(codes.Unknown, err.Error())
}
