package etcdv2

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/valyala/fasthttp"
)

// Error codes that do not come from the state machine, with etcd's numbers and messages.
const (
	codePrevValueRequired kernel.Code = 201
	codeTTLNotNumber      kernel.Code = 202
	codeIndexNotNumber    kernel.Code = 203
	codeInvalidForm       kernel.Code = 210
	codeRefreshValue      kernel.Code = 211
	codeRefreshTTL        kernel.Code = 212
	codeRaftInternal      kernel.Code = 300
)

// message returns etcd's message for an error code.
func message(c kernel.Code) string {
	switch c {
	case codePrevValueRequired:
		return "PrevValue is Required in POST form"
	case codeTTLNotNumber:
		return "The given TTL in POST form is not a number"
	case codeIndexNotNumber:
		return "The given index in POST form is not a number"
	case codeInvalidForm:
		return "Invalid POST form"
	case codeRefreshValue:
		return "Value provided on refresh"
	case codeRefreshTTL:
		return "A TTL must be provided on refresh"
	case codeRaftInternal:
		return "Raft Internal Error"
	}
	return c.Message()
}

// statusOf returns the HTTP status of a keys API response with the given error code.
func statusOf(c kernel.Code) int {
	switch c {
	case kernel.CodeUnauthorized:
		return fasthttp.StatusUnauthorized
	case kernel.CodeKeyNotFound:
		return fasthttp.StatusNotFound
	case kernel.CodeNotFile, kernel.CodeDirNotEmpty, kernel.CodeQuotaExceeded:
		// etcd's clients would hide the message of a 507, and retry.
		return fasthttp.StatusForbidden
	case kernel.CodeTestFailed, kernel.CodeNodeExist:
		return fasthttp.StatusPreconditionFailed
	case codeRaftInternal:
		return fasthttp.StatusInternalServerError
	}
	return fasthttp.StatusBadRequest
}

// newError returns an error whose index is 0, for a request that was not executed.
func newError(c kernel.Code, cause string) *kernel.Error {
	return &kernel.Error{Code: c, Cause: cause}
}

// errDenied is etcd's error for all permission failures.
var errDenied = newError(kernel.CodeUnauthorized, "Insufficient credentials")

// errorOf maps the error of an operation to an error of the keys API.
func errorOf(err error) *kernel.Error {
	if errors.Is(err, node.ErrUnknown) {
		// Omit the cause, which could suggest that nothing was changed.
		return newError(codeRaftInternal, node.ErrUnknown.Error())
	}
	if rejected, ok := errors.AsType[*kernel.Error](err); ok {
		return rejected
	}
	if errors.Is(err, node.ErrForbidden) {
		return errDenied
	}
	if temporaryCause := node.Temporary(err); temporaryCause != nil {
		return newError(codeRaftInternal, temporaryCause.Error())
	}
	return newError(codeRaftInternal, err.Error())
}

// authStatus maps the reason for a rejected user or role change to an HTTP status.
var authStatus = map[auth.Reason]int{
	auth.Invalid:   fasthttp.StatusBadRequest,
	auth.NotFound:  fasthttp.StatusNotFound,
	auth.Conflict:  fasthttp.StatusConflict,
	auth.Protected: fasthttp.StatusForbidden,
}

// sendManagementError responds to a management operation that failed with err. Status 500 means that the outcome is
// unknown; any other status means that nothing was changed.
func sendManagementError(ctx *fasthttp.RequestCtx, r *httpd.Request, err error) {
	rejected, isRejected := errors.AsType[*kernel.Error](err)
	authErr, isAuthErr := errors.AsType[*auth.Error](err)
	switch {
	case node.OutcomeOf(err) == node.Unknown:
		sendMessage(ctx, fasthttp.StatusInternalServerError, errorOf(err).Cause)
	case httpd.IsDenial(err):
		r.Deny(ctx, err)
	case isAuthErr:
		sendMessage(ctx, authStatus[authErr.Reason], authErr.Error())
	case errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed):
		sendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
	case isRejected:
		sendRejection(ctx, r, rejected)
	default:
		sendMessage(ctx, fasthttp.StatusServiceUnavailable, errorOf(err).Cause)
	}
}

// sendRejection responds to a management operation that the state machine has rejected. The status and the format of the
// error depend on the API.
func sendRejection(ctx *fasthttp.RequestCtx, r *httpd.Request, rejected *kernel.Error) {
	isMembersAPI := r.Route.Path == membersPrefix
	isAuthAPI := strings.HasPrefix(r.Route.Path, authPrefix)
	switch {
	case rejected.Code == kernel.CodeMemberExists:
		sendMessage(ctx, fasthttp.StatusConflict, "membership: peerURL exists")
	case rejected.Code == kernel.CodeUnsafeChange:
		// etcd responds with 500, but its clients show the reason only for a 409.
		sendMessage(ctx, fasthttp.StatusConflict, "unsafe membership change: "+rejected.Cause)
	case isMembersAPI:
		sendMessage(ctx, fasthttp.StatusConflict, rejected.Code.Message()+": "+rejected.Cause)
	case isAuthAPI && rejected.Code != kernel.CodeQuotaExceeded:
		sendMessage(ctx, fasthttp.StatusBadRequest, rejected.Error())
	default:
		sendError(ctx, rejected)
	}
}

// sendError responds with an error of the keys API.
func sendError(ctx *fasthttp.RequestCtx, e *kernel.Error) {
	ctx.SetStatusCode(statusOf(e.Code))
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	httpd.SetUint(&ctx.Response.Header, headerEtcdIndex, uint64(e.Index))
	var buffer [256]byte
	send(ctx, appendError(buffer[:0], e))
}

// sendKeysFailure responds to a key request that this node has not accepted, or could neither serve nor proxy.
func sendKeysFailure(ctx *fasthttp.RequestCtx, status int, cause string) {
	code := codeRaftInternal
	if status < fasthttp.StatusInternalServerError {
		code = codeInvalidForm
	}
	sendError(ctx, newError(code, cause))
	ctx.SetStatusCode(status)
}

// sendMessage responds with an error of the members and auth APIs.
func sendMessage(ctx *fasthttp.RequestCtx, status int, text string) {
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	ctx.SetStatusCode(status)
	body := appendString([]byte(`{"message":`), text)
	ctx.Response.SetBody(append(body, '}'))
}

// tooLarge returns the error for a command that is known to exceed one of the kernel's limits. If neither a value nor
// the TTL is at fault, it must be the key.
func tooLarge(c *kernel.KeyCommand) *kernel.Error {
	switch {
	case len(c.Value) > tree.MaxValueBytes:
		return newError(kernel.CodeInvalidField, fmt.Sprintf(`"value" is longer than %d bytes`, tree.MaxValueBytes))
	case len(c.PrevValue) > tree.MaxValueBytes:
		return newError(kernel.CodeInvalidField, fmt.Sprintf(`"prevValue" is longer than %d bytes`, tree.MaxValueBytes))
	case c.HasTTL && c.TTLSeconds > clustertime.MaxTTLSeconds:
		return newError(codeTTLNotNumber,
			fmt.Sprintf(`"ttl" exceeds the maximum of %d seconds`, int64(clustertime.MaxTTLSeconds)))
	}
	return newError(kernel.CodeInvalidField, fmt.Sprintf(
		"the key is longer than %d bytes or more than %d levels deep", tree.MaxPathBytes, tree.MaxDepth))
}

// appendError appends the JSON encoding of a keys API error, followed by a newline.
func appendError(dst []byte, e *kernel.Error) []byte {
	dst = append(dst, `{"errorCode":`...)
	dst = strconv.AppendInt(dst, int64(e.Code), 10)
	dst = append(dst, `,"message":`...)
	dst = appendString(dst, message(e.Code))
	// etcd omits the cause of a "Not a file" error for the root.
	rootNotFile := e.Code == kernel.CodeNotFile && e.Cause == "/"
	if cause := e.FullCause(); cause != "" && !rootNotFile {
		dst = append(dst, `,"cause":`...)
		dst = appendString(dst, cause)
	}
	dst = append(dst, `,"index":`...)
	dst = strconv.AppendUint(dst, uint64(e.Index), 10)
	return append(dst, '}', '\n')
}

var (
	headerClusterID = []byte("X-Etcd-Cluster-Id")
	headerEtcdIndex = []byte("X-Etcd-Index")
	headerRaftIndex = []byte("X-Raft-Index")
	headerRaftTerm  = []byte("X-Raft-Term")
)
