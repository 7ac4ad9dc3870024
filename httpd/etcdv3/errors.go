package etcdv3

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"holdfast/kernel"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/node/watchv3"
)

// statuses maps internal errors to etcd's errors, which clients match by message. The first match applies. An unknown
// outcome comes first, because it may wrap an error that would tell the client that nothing happened.
var statuses = []struct{ err, status error }{
	{node.ErrUnknown, rpctypes.ErrGRPCTimeout},
	{node.ErrTimeout, rpctypes.ErrGRPCTimeout},
	{node.ErrNoLeader, rpctypes.ErrGRPCNoLeader},
	{node.ErrNotReady, rpctypes.ErrGRPCNoLeader},
	{node.ErrAccessUnknown, rpctypes.ErrGRPCNoLeader},
	{node.ErrStopped, rpctypes.ErrGRPCStopped},
	{node.ErrBusy, rpctypes.ErrGRPCRequestTooManyRequests},
	{auth.ErrBusy, rpctypes.ErrGRPCRequestTooManyRequests},
	{node.ErrTooManySnapshots, rpctypes.ErrGRPCRequestTooManyRequests},
	{watchv3.ErrTooManyWatches, rpctypes.ErrGRPCRequestTooManyRequests},
	{node.ErrForbidden, rpctypes.ErrGRPCPermissionDenied},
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
	{node.ErrCandidateGone, errNotLeader},
	{node.ErrNoCandidate, errNoLeader},

	{node.ErrNoMember, rpctypes.ErrGRPCMemberNotFound},
	{node.ErrRemoved, rpctypes.ErrGRPCMemberNotFound},
	{node.ErrNotLearner, rpctypes.ErrGRPCMemberNotLearner},
	{node.ErrTooManyLearners, rpctypes.ErrGRPCTooManyLearners},
	{node.ErrNotStarted, rpctypes.ErrGRPCLearnerNotReady},
	{node.ErrLagging, rpctypes.ErrGRPCLearnerNotReady},

	{node.ErrAuthDisabled, rpctypes.ErrGRPCAuthNotEnabled},
	{auth.ErrWrong, rpctypes.ErrGRPCAuthFailed},
	{auth.ErrNoUser, rpctypes.ErrGRPCUserNotFound},
	{auth.ErrUserExists, rpctypes.ErrGRPCUserAlreadyExist},
	{auth.ErrNoRole, rpctypes.ErrGRPCRoleNotFound},
	{auth.ErrRoleExists, rpctypes.ErrGRPCRoleAlreadyExist},
	{auth.ErrRoleNotGranted, rpctypes.ErrGRPCRoleNotGranted},
	{auth.ErrRangeNotGranted, rpctypes.ErrGRPCPermissionNotGranted},
	{auth.ErrNoRoot, rpctypes.ErrGRPCRootUserNotExist},
	{auth.ErrNoRootRole, rpctypes.ErrGRPCRootRoleNotExist},
	{auth.ErrProtected, rpctypes.ErrGRPCInvalidAuthMgmt},
}

// statusOf converts an error to a gRPC status. It returns nil and gRPC's own errors unchanged.
func (c *call) statusOf(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	switch unauthenticated := errors.Is(err, node.ErrUnauthenticated); {
	case unauthenticated && len(c.caller.Authorization) > 0:
		return rpctypes.ErrGRPCInvalidAuthToken // clients log in again
	case unauthenticated && c.caller.Certified == "":
		return rpctypes.ErrGRPCUserEmpty
	}
	for _, s := range statuses {
		if errors.Is(err, s.err) {
			return s.status
		}
	}
	switch rejected, ok := errors.AsType[*kernel.Error](err); {
	case errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed):
		return status.Error(codes.InvalidArgument, err.Error())
	case !ok:
		return status.Error(codes.Unknown, err.Error())
	case rejected.Code == kernel.CodeQuotaExceeded:
		return rpctypes.ErrGRPCNoSpace
	case rejected.Code == kernel.CodeMemberExists:
		return rpctypes.ErrGRPCPeerURLExist
	case rejected.Code == kernel.CodeUnsafeChange: // without the cause, because clients retry only after this exact message
		return rpctypes.ErrGRPCUnhealthy
	}
	return status.Error(codes.FailedPrecondition, err.Error())
}
