package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
)

// StoreError is an error response in the etcd v2 format. Unless it is wrapped in an UnknownOutcomeError, the request
// did not modify the store.
type StoreError struct {
	Code     int    `json:"errorCode"` // etcd v2 error code, 100..499; 0 under /v2/members
	Message  string `json:"message"`
	Cause    string `json:"cause"`
	Index    uint64 `json:"index"` // store index at the time of the response
	Status   int    `json:"-"`     // HTTP status
	Endpoint string `json:"-"`     // the endpoint that responded
}

// Error returns the error as etcdctl prints it.
func (e *StoreError) Error() string {
	if e.Code == 0 {
		return fmt.Sprintf("%s (status %d)", e.Message, e.Status)
	}
	return fmt.Sprintf("%d: %s (%s) [%d]", e.Code, e.Message, e.Cause, e.Index)
}

// UnknownOutcomeError is returned when a write was sent but no definite response was received. The write may have been
// applied, or may be applied later.
type UnknownOutcomeError struct {
	Endpoint string
	Err      error // the underlying failure
}

// Error implements error.
func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("outcome unknown, the write may or may not have been applied: %v", e.Err)
}

// Unwrap returns the cause.
func (e *UnknownOutcomeError) Unwrap() error { return e.Err }

// Attempt is a failed attempt at one endpoint.
type Attempt struct {
	Endpoint string
	Err      error
}

// UnreachableError is returned when no endpoint responded. Nothing was written.
type UnreachableError struct {
	Attempts []Attempt // in the order tried, at least one
}

// Endpoints returns the endpoints that were tried, separated by commas.
func (e *UnreachableError) Endpoints() string {
	names := make([]string, 0, len(e.Attempts))
	for _, a := range e.Attempts {
		names = append(names, a.Endpoint)
	}
	return strings.Join(names, ",")
}

// Error returns the cause for each endpoint.
func (e *UnreachableError) Error() string {
	if len(e.Attempts) == 1 {
		return fmt.Sprintf("no response: %v", e.Attempts[0].Err)
	}
	causes := make([]string, 0, len(e.Attempts))
	for _, a := range e.Attempts {
		causes = append(causes, fmt.Sprintf("%s: %v", a.Endpoint, a.Err))
	}
	return "no response from any endpoint: " + strings.Join(causes, ", ")
}

// Unwrap returns the causes.
func (e *UnreachableError) Unwrap() []error {
	errs := make([]error, 0, len(e.Attempts))
	for _, a := range e.Attempts {
		errs = append(errs, a.Err)
	}
	return errs
}

// ProtocolError is returned for a response that is not from the etcd v2 API. It usually means that another service is
// listening on the endpoint.
type ProtocolError struct {
	Endpoint string
	Status   int
	Body     string // the first bytes of the response body
	message  string // the error in a response of Holdfast's own API
	tooLarge bool   // the body exceeds MaxResponseBytes
}

// Error returns a message with the status and the start of the body.
func (e *ProtocolError) Error() string {
	if e.Status == http.StatusUnauthorized || e.Status == http.StatusForbidden {
		return fmt.Sprintf("access denied (status %d): %s", e.Status, e.Body)
	}
	if IsTurnedOff(e) {
		return turnedOff
	}
	if IsTLSRequired(e) {
		return fmt.Sprintf("the port requires TLS: %q", e.Body)
	}
	if e.tooLarge {
		return fmt.Sprintf("the response exceeds %d bytes", MaxResponseBytes)
	}
	if e.message != "" {
		return fmt.Sprintf("%.500s (status %d)", e.message, e.Status)
	}
	return fmt.Sprintf("not an etcd v2 response (status %d): %q", e.Status, e.Body)
}

const turnedOff = "this API is turned off in the node's configuration"

// IsTurnedOff reports whether a node does not serve the API of a request: the v2 keys, or the v3 JSON gateway.
func IsTurnedOff(err error) bool {
	failure, ok := errors.AsType[*ProtocolError](err)
	return ok && failure.Status == http.StatusNotFound && strings.HasSuffix(failure.Body, turnedOff)
}

// IsTLSRequired reports whether a plaintext request reached a TLS port. Holdfast responds as net/http does.
func IsTLSRequired(err error) bool {
	failure, ok := errors.AsType[*ProtocolError](err)
	return ok && failure.Status == http.StatusBadRequest && failure.Body == "Client sent an HTTP request to an HTTPS server."
}

// isTooLarge reports whether a response exceeded MaxResponseBytes.
func isTooLarge(err error) bool {
	failure, ok := errors.AsType[*ProtocolError](err)
	return ok && failure.tooLarge
}

// EndpointError describes an invalid endpoint.
type EndpointError struct {
	Endpoint string
	Reason   string
}

// Error implements error.
func (e *EndpointError) Error() string { return fmt.Sprintf("%q %s", e.Endpoint, e.Reason) }

// APIError is an error response of the Consul, Antfly or Redis Enterprise API.
type APIError struct {
	Status int
	Text   string
}

// Error implements error.
func (e *APIError) Error() string { return e.Text }

// StatusOf returns the HTTP status of an error response of any API, or 0 for other errors.
func StatusOf(err error) int {
	if e, ok := errors.AsType[*StoreError](err); ok {
		return e.Status
	}
	if e, ok := errors.AsType[*APIError](err); ok {
		return e.Status
	}
	if e, ok := errors.AsType[*ProtocolError](err); ok {
		return e.Status
	}
	return 0
}

// ErrNotUTF8 is returned for a request that contains invalid UTF-8, which JSON encoding would alter.
var ErrNotUTF8 = errors.New("not UTF-8")

// IsCertificateRejected reports whether the server rejected a missing or invalid client certificate. With TLS 1.3, this
// error arrives after the request is sent, but the server has not read the request.
func IsCertificateRejected(err error) bool {
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate")
}

// IsUntrusted reports whether the server's certificate failed verification.
func IsUntrusted(err error) bool {
	var refused *tls.CertificateVerificationError
	return errors.As(err, &refused)
}
