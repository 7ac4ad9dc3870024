package etcdv3

import (
	"context"
	"errors"

	"holdfast/kernel"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/auth"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// statuses maps internal errors to etcd's errors, which clients match by message. The first match applies. An unknown
// outcome comes first, because it may wrap an error that would tell the client that nothing happened.
var statuses = []struct{ err, status error }{
	{err: node.ErrUnknown, status: rpctypes.ErrGRPCTimeout},
	{err: node.ErrTimeout, status: rpctypes.ErrGRPCTimeout},
	{err: node.ErrNoLeader, status: rpctypes.ErrGRPCNoLeader},
	{err: node.ErrNotReady, status: rpctypes.ErrGRPCNoLeader},
	{err: node.ErrAccessUnknown, status: rpctypes.ErrGRPCNoLeader},
	{err: node.ErrStopped, status: rpctypes.ErrGRPCStopped},
	{err: node.ErrBusy, status: rpctypes.ErrGRPCRequestTooManyRequests},
	{err: auth.ErrBusy, status: rpctypes.ErrGRPCRequestTooManyRequests},
	{err: node.ErrTooManySnapshots, status: rpctypes.ErrGRPCRequestTooManyRequests},
	{err: node.ErrTooManyV3Watches, status: rpctypes.ErrGRPCRequestTooManyRequests},
	{err: node.ErrForbidden, status: rpctypes.ErrGRPCPermissionDenied},
	{err: context.Canceled, status: rpctypes.ErrGRPCCanceled},
	{err: context.DeadlineExceeded, status: rpctypes.ErrGRPCDeadlineExceeded},

	{err: mvcc.ErrCompacted, status: rpctypes.ErrGRPCCompacted},
	{err: mvcc.ErrFutureRevision, status: rpctypes.ErrGRPCFutureRev},
	{err: mvcc.ErrKeyNotFound, status: rpctypes.ErrGRPCKeyNotFound},
	{err: mvcc.ErrLeaseNotFound, status: rpctypes.ErrGRPCLeaseNotFound},
	{err: mvcc.ErrNoSpace, status: rpctypes.ErrGRPCNoSpace},
	{err: mvcc.ErrEmptyKey, status: rpctypes.ErrGRPCEmptyKey},
	{err: mvcc.ErrValueProvided, status: rpctypes.ErrGRPCValueProvided},
	{err: mvcc.ErrLeaseProvided, status: rpctypes.ErrGRPCLeaseProvided},
	{err: mvcc.ErrTooLarge, status: rpctypes.ErrGRPCRequestTooLarge},
	{err: mvcc.ErrTooManyOps, status: rpctypes.ErrGRPCTooManyOps},
	{err: mvcc.ErrDuplicateKey, status: rpctypes.ErrGRPCDuplicateKey},
	{err: mvcc.ErrInvalidSort, status: rpctypes.ErrGRPCInvalidSortOption},
	{err: mvcc.ErrInvalidOp, status: rpctypes.ErrGRPCKeyNotFound}, // etcd's response to an empty operation
	{err: lease.ErrTooMany, status: rpctypes.ErrGRPCRequestTooManyRequests},
	{err: lease.ErrExists, status: rpctypes.ErrGRPCLeaseExist},
	{err: lease.ErrTTLTooLarge, status: rpctypes.ErrGRPCLeaseTTLTooLarge},
	{err: node.ErrCandidateGone, status: errNotLeader},
	{err: node.ErrNoCandidate, status: errNoLeader},

	{err: node.ErrNoMember, status: rpctypes.ErrGRPCMemberNotFound},
	{err: node.ErrRemoved, status: rpctypes.ErrGRPCMemberNotFound},
	{err: node.ErrNotLearner, status: rpctypes.ErrGRPCMemberNotLearner},
	{err: node.ErrTooManyLearners, status: rpctypes.ErrGRPCTooManyLearners},
	{err: node.ErrNotStarted, status: rpctypes.ErrGRPCLearnerNotReady},
	{err: node.ErrLagging, status: rpctypes.ErrGRPCLearnerNotReady},

	{err: node.ErrAuthDisabled, status: rpctypes.ErrGRPCAuthNotEnabled},
	{err: auth.ErrWrong, status: rpctypes.ErrGRPCAuthFailed},
	{err: auth.ErrNoUser, status: rpctypes.ErrGRPCUserNotFound},
	{err: auth.ErrUserExists, status: rpctypes.ErrGRPCUserAlreadyExist},
	{err: auth.ErrNoRole, status: rpctypes.ErrGRPCRoleNotFound},
	{err: auth.ErrRoleExists, status: rpctypes.ErrGRPCRoleAlreadyExist},
	{err: auth.ErrRoleNotGranted, status: rpctypes.ErrGRPCRoleNotGranted},
	{err: auth.ErrRangeNotGranted, status: rpctypes.ErrGRPCPermissionNotGranted},
	{err: auth.ErrNoRoot, status: rpctypes.ErrGRPCRootUserNotExist},
	{err: auth.ErrNoRootRole, status: rpctypes.ErrGRPCRootRoleNotExist},
	{err: auth.ErrProtected, status: rpctypes.ErrGRPCInvalidAuthMgmt},
}

// statusOf converts an error to a gRPC status. It returns nil and gRPC's own errors unchanged.
func (c *call) statusOf(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	if errors.Is(err, node.ErrUnauthenticated) {
		if len(c.caller.Authorization) > 0 {
			return rpctypes.ErrGRPCInvalidAuthToken // makes the client log in again
		}
		hasCertificate := c.caller.Certified != ""
		if !hasCertificate {
			return rpctypes.ErrGRPCUserEmpty
		}
	}
	if errors.Is(err, auth.ErrDeclared) { // etcd has no such error
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	for _, mapping := range statuses {
		if errors.Is(err, mapping.err) {
			return mapping.status
		}
	}
	return statusOfKernelError(err)
}

// statusOfKernelError converts an error of the state machine to a gRPC status. Any other error has the code Unknown.
func statusOfKernelError(err error) error {
	rejected, isRejected := errors.AsType[*kernel.Error](err)
	switch {
	case errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed):
		return status.Error(codes.InvalidArgument, err.Error())
	case !isRejected:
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
