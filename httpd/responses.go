package httpd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/replica"
	"holdfast/node/watch"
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

// statusOf returns the HTTP status of an error code.
func statusOf(c kernel.Code) int {
	switch c {
	case kernel.CodeUnauthorized:
		return fasthttp.StatusUnauthorized
	case kernel.CodeKeyNotFound:
		return fasthttp.StatusNotFound
	case kernel.CodeNotFile, kernel.CodeDirNotEmpty, kernel.CodeQuotaExceeded: // etcd's clients would hide the message of a 507, and retry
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

// errorOf converts an error of the replica into etcd's form. ErrUnknown may wrap the error that
// prevented the response, such as ErrStopped. It is checked first, because ErrStopped alone would
// mean that nothing was done. Reads never return ErrUnknown.
func errorOf(err error) *kernel.Error {
	var refused *kernel.Error
	if errors.As(err, &refused) {
		return refused
	}
	if errors.Is(err, replica.ErrForbidden) {
		return errNoRight
	}
	for _, known := range []error{
		replica.ErrUnknown, replica.ErrNoLeader, replica.ErrBusy, replica.ErrStopped,
		replica.ErrNotReady, watch.ErrTooManyWatchers, replica.ErrTimeout,
	} {
		if errors.Is(err, known) {
			return newError(codeRaftInternal, known.Error())
		}
	}
	return newError(codeRaftInternal, err.Error())
}

// tooLarge returns the error for a command that exceeds one of the kernel's limits.
func tooLarge(c *kernel.KeyCommand) *kernel.Error {
	switch {
	case len(c.Value) > kernel.MaxValueBytes:
		return newError(kernel.CodeInvalidField, fmt.Sprintf(`"value" is longer than %d bytes`, kernel.MaxValueBytes))
	case len(c.PrevValue) > kernel.MaxValueBytes:
		return newError(kernel.CodeInvalidField, fmt.Sprintf(`"prevValue" is longer than %d bytes`, kernel.MaxValueBytes))
	case c.HasTTL && c.TTLSeconds > kernel.MaxTTLSeconds:
		return newError(codeTTLNotNumber, fmt.Sprintf(`"ttl" exceeds the maximum of %d seconds`, int64(kernel.MaxTTLSeconds)))
	}
	return newError(kernel.CodeInvalidField, fmt.Sprintf(
		"the key is longer than %d bytes or more than %d levels deep", kernel.MaxPathBytes, kernel.MaxDepth))
}

func appendError(dst []byte, e *kernel.Error) []byte {
	dst = append(dst, `{"errorCode":`...)
	dst = strconv.AppendInt(dst, int64(e.Code), 10)
	dst = append(dst, `,"message":`...)
	dst = appendString(dst, message(e.Code))
	// etcd omits the cause for an operation on the root.
	if e.Cause != "" && (e.Code != kernel.CodeNotFile || e.Cause != "/") {
		dst = append(dst, `,"cause":`...)
		dst = appendString(dst, e.Cause)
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
	headerNoSniff   = []byte("X-Content-Type-Options")
	headerAllow     = []byte("Allow")

	headerAuthorization = []byte("Authorization")
	headerConsulToken   = []byte("X-Consul-Token")
)

const (
	typeJSON = "application/json"
	typeText = "text/plain; charset=utf-8"
	typeHTML = "text/html; charset=utf-8"
)

func setUint(h *fasthttp.ResponseHeader, name []byte, v uint64) {
	var digits [20]byte
	h.SetCanonical(name, strconv.AppendUint(digits[:0], v, 10))
}

// plainError answers as net/http's Error does.
func plainError(ctx *fasthttp.RequestCtx, status int, text string) {
	ctx.Response.Header.SetContentType(typeText)
	ctx.Response.Header.SetCanonical(headerNoSniff, []byte("nosniff"))
	ctx.SetStatusCode(status)
	ctx.Response.SetBodyString(text + "\n")
}

// malformed answers a request that cannot be parsed, as net/http does: without the headers that
// etcd's handlers set, and without a newline. It closes the connection.
func malformed(ctx *fasthttp.RequestCtx) {
	ctx.Response.Header.SetContentType(typeText)
	ctx.SetStatusCode(fasthttp.StatusBadRequest)
	ctx.Response.SetBodyString("400 Bad Request")
	ctx.SetConnectionClose()
}

func notFound(ctx *fasthttp.RequestCtx) {
	plainError(ctx, fasthttp.StatusNotFound, "404 page not found")
}

// methodNotAllowed answers a method that the path does not have; allow may be "".
func methodNotAllowed(ctx *fasthttp.RequestCtx, allow string) {
	if allow != "" {
		ctx.Response.Header.SetCanonical(headerAllow, []byte(allow))
	}
	plainError(ctx, fasthttp.StatusMethodNotAllowed, "Method Not Allowed")
}

// allows reports whether a path has the method of a request. Otherwise it answers so.
func allows(ctx *fasthttp.RequestCtx, methods ...string) bool {
	if slices.Contains(methods, string(ctx.Method())) {
		return true
	}
	methodNotAllowed(ctx, strings.Join(methods, ","))
	return false
}

// sendMessage answers in the JSON form of the members API.
func sendMessage(ctx *fasthttp.RequestCtx, status int, text string) {
	ctx.Response.Header.SetContentType(typeJSON)
	ctx.SetStatusCode(status)
	body := append([]byte(`{"message":`), appendString(nil, text)...)
	ctx.Response.SetBody(append(body, '}'))
}
