package peer

import (
	"encoding/json"

	"holdfast/transport"
)

// Service is a set of methods that share a protocol number, size limits and a [Server].
type Service struct {
	Proto transport.Proto
	// MaxRequestBytes and MaxResponseBytes limit the encoded messages.
	MaxRequestBytes, MaxResponseBytes int
}

// Access restricts the callers of a method.
type Access int

const (
	// Members requires member credentials and a cluster ID that matches the server's.
	Members Access = iota
	// Servers requires member credentials, but no cluster ID.
	Servers
	// Nodes also allows peers with a client agent certificate.
	Nodes
)

// Method is an RPC with parameters of type P and a result of type R. Both are encoded as JSON.
type Method[P, R any] struct {
	Service Service
	Name    string
	Access  Access
	// Errors maps wire codes to the errors that callers can test for with errors.Is. For other errors, only the text is
	// preserved.
	Errors map[string]error
}

type request struct {
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
}

type response struct {
	Result json.RawMessage `json:"result,omitempty"`
	Error  string          `json:"error,omitempty"`
	Code   string          `json:"code,omitempty"`
}
