package transport

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
)

var (
	// ErrPreamble means that a connection did not begin with a valid preamble.
	ErrPreamble = errors.New("not a holdfast preamble")
	// ErrForeign means that two members belong to different clusters.
	ErrForeign = errors.New("the two members belong to different clusters")
	// ErrNeedsTLS means that the peer accepts only TLS connections.
	ErrNeedsTLS = errors.New("the peer requires TLS; start this node with --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, or with --peer-auto-tls if the other members use it; to enable TLS one member at a time, start the peer with --peer-tls prefer")
	// ErrWithoutTLS means that the peer accepts only plaintext connections.
	ErrWithoutTLS = errors.New(
		"this node uses TLS, but the peer does not; enable or disable peer TLS on both, or use --peer-tls prefer until all members have TLS; see docs/guides/tls.md")
	// ErrNeedsSecret means that the peer has a secret and this node has none. See [Secret].
	ErrNeedsSecret = errors.New(
		"the peer requires an --encrypt key, but this node has none; start this node with the same --encrypt KEY")
	// ErrWithoutSecret means that the peer has no secret and this node has one.
	ErrWithoutSecret = errors.New(
		"this node has an --encrypt key, but the peer has none; start the peer with the same --encrypt KEY")
	// ErrOtherSecret means that the two ends of a connection have different secrets.
	ErrOtherSecret = errors.New("the peer uses a different --encrypt key; start both nodes with the same --encrypt KEY")
	// ErrAgentCertificate means that a client agent's certificate was used for a member-only operation.
	ErrAgentCertificate = errors.New(
		"a client agent certificate cannot be used by a member; issue server certificates without --agent")
	// ErrNoLineage is wrapped together with ErrForeign if the cluster IDs match but one member has no lineage yet. The
	// condition is usually temporary.
	ErrNoLineage = errors.New("one of the members has not been assigned a lineage ID yet")
)

// IsRefused reports whether err is a "connection refused" error from any Network. It usually means that the host is up
// but no process is listening.
func IsRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED)
}

// IsSettingsError reports whether err means that Dial reached a node but failed because of mismatched TLS settings,
// certificates or secrets.
func IsSettingsError(err error) bool {
	for _, rejection := range rejections {
		if errors.Is(err, rejection) {
			return true
		}
	}
	var headerErr tls.RecordHeaderError
	var certErr *tls.CertificateVerificationError
	if errors.As(err, &headerErr) || errors.As(err, &certErr) {
		return true
	}
	// crypto/tls has no exported type for an alert from the peer. It reports one as a net.OpError with this Op.
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error"
}
