package etcdv3

import (
	"context"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// reason is the end of an error message that package rpctypes does not define.
type reason string

func (r reason) Error() string { return string(r) }

const (
	errSessionExpired reason = "mutex: session is expired"
	errNotElected     reason = "election: not leader"
	errNoCandidate    reason = "election: no leader"
	errEmptyWatch     reason = "mvcc: watcher range is empty"
	errDuplicateWatch reason = "mvcc: duplicate watch ID provided on the WatchStream"
	errTooManyWatches reason = "too many watches"
	errUnknownService reason = "unknown service"
	errStreamReset    reason = "RST_STREAM with error code: CANCEL"
	errPanic          reason = "internal error; see this member's log"
	// errUnimplemented stands for any error with the code Unimplemented.
	errUnimplemented reason = "unimplemented"
)

var (
	// timeouts leave the outcome of a write unknown.
	timeouts = []error{
		rpctypes.ErrTimeout,
		reason(status.Convert(rpctypes.ErrGRPCCanceled).Message()),
		reason(status.Convert(rpctypes.ErrGRPCDeadlineExceeded).Message()),
	}
	// memberErrors depend on the condition or the limits of a member, so any request may fail with them.
	memberErrors = []error{
		rpctypes.ErrNoLeader, rpctypes.ErrTooManyRequests, rpctypes.ErrStopped, rpctypes.ErrNotCapable,
		rpctypes.ErrRequestTooLarge,
	}
	// denials are the errors for missing credentials or permissions.
	denials = []error{
		rpctypes.ErrUserEmpty, rpctypes.ErrPermissionDenied, rpctypes.ErrAuthFailed, rpctypes.ErrInvalidAuthToken,
	}
)

// isError reports whether a message belongs to one of the errors.
func isError(message string, errs ...error) bool {
	return slices.ContainsFunc(errs, func(err error) bool { return strings.HasSuffix(message, err.Error()) })
}

// failedWith reports whether the operation ended with one of the errors.
func (o *Op) failedWith(errs ...error) bool {
	if o.Code == codes.Unimplemented {
		return isError(errUnimplemented.Error(), errs...)
	}
	return isError(o.Error, errs...)
}

// rejected reports whether a member responded with an error that is not a timeout.
func (o *Op) rejected() bool {
	return strings.HasPrefix(o.Error, "etcdserver: ") && !o.failedWith(timeouts...) || o.Code == codes.InvalidArgument ||
		o.failedWith(errUnimplemented, errSessionExpired, errNotElected, errNoCandidate, errUnknownService)
}

// DeniedOrInvalid reports whether the operation was rejected for its credentials or its form, as many are meant to be.
func (o *Op) DeniedOrInvalid() bool {
	return o.failedWith(denials...) || o.failedWith(o.Request.defects()...)
}

// unavailable reports whether the operation failed for a reason that another member might not have.
func (o *Op) unavailable() bool {
	return o.Outcome != ok && (!o.rejected() || o.failedWith(memberErrors...))
}

// Interruption returns the reason why a member failed to serve a request within timeout, or ended a watch stream. It
// returns "" if the operation was served, or if its client stopped waiting earlier.
func (o *Op) Interruption(timeout time.Duration) string {
	// A member resets a stream when the client's deadline passes.
	gaveUp := o.failedWith(errStreamReset) ||
		strings.Contains(o.Error, context.DeadlineExceeded.Error()) || strings.Contains(o.Error, context.Canceled.Error())
	switch {
	case gaveUp && o.Return-o.Call < int64(timeout), o.failedWith(rpctypes.ErrRequestTooLarge):
		return ""
	case o.unavailable(), o.Request.Kind == Watch:
		return o.Error
	}
	return ""
}

// rejectedByState reports whether the operation was rejected although it was valid and permitted, and the member was
// available. The state of the store must then justify the error.
func (o *Op) rejectedByState() bool {
	return o.rejected() && !o.failedWith(memberErrors...) && !o.failedWith(denials...) &&
		!o.failedWith(o.Request.defects()...)
}
