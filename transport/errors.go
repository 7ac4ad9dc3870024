package transport

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
)

var (
	// ErrNoTCP means that this build has no sockets.
	ErrNoTCP = errors.New("no TCP under wasip1; use the simulated or the in-memory network")
	// ErrRefused means that nothing listens at the dialled address, or that the listener's queue is
	// full (in-memory network).
	ErrRefused = errors.New("connection refused")
	// ErrAddrInUse means that the address already has a listener (in-memory network).
	ErrAddrInUse = errors.New("address already in use")
	// ErrPreamble means that a connection did not begin with a valid preamble.
	ErrPreamble = errors.New("not a holdfast preamble")
	// ErrForeign means that two members belong to different clusters.
	ErrForeign = errors.New("the two members belong to different clusters")
	// ErrNeedsTLS means that a peer accepts only connections with TLS.
	ErrNeedsTLS = errors.New("it accepts only members with TLS; give this one certificates with --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, or --peer-auto-tls if the others have that")
	// ErrWithoutTLS means that a peer accepts only connections without TLS.
	ErrWithoutTLS = errors.New("it does not use TLS, and this node does; start both with TLS or both without it: see docs/tls.md")
	// ErrNeedsSecret means that the peer has a secret and this node has none. See [Secret].
	ErrNeedsSecret = errors.New("it has an --encrypt key, and this node has none; add the same --encrypt KEY here")
	// ErrWithoutSecret means that the peer has no secret and this node has one.
	ErrWithoutSecret = errors.New("it has no --encrypt key, and this node has one; start it with the same --encrypt KEY")
	// ErrOtherSecret means that the two ends of a connection have different secrets.
	ErrOtherSecret = errors.New("it has another --encrypt key than this node; start both with the same --encrypt KEY")
	// ErrPassedOn means that both ends know the secret, and somebody is between them.
	ErrPassedOn = errors.New("somebody passes on what the two nodes say to each other; if the network translates addresses, start all with --peer-auto-tls")
	// ErrAgentCertificate means that the certificate of a client agent was used for something that only members may do.
	ErrAgentCertificate = errors.New("an agent certificate cannot act as a member; issue the certificates of servers without --agent")
	// ErrNoLineage is wrapped together with ErrForeign if the cluster ids are equal and one of the
	// two members has no lineage yet. Usually that member is about to get the other's.
	ErrNoLineage = errors.New("one has no lineage yet")
)

// IsRefused reports whether a Dial was refused, on any network. The peer's host has answered then:
// usually no process listens at the address.
func IsRefused(err error) bool {
	return errors.Is(err, ErrRefused) || errors.Is(err, syscall.ECONNREFUSED)
}

// IsSettingsError reports whether a Dial has failed although a node runs at the address, because the two have
// different settings for TLS, or different secrets.
func IsSettingsError(err error) bool {
	for _, refusal := range refusals {
		if errors.Is(err, refusal) {
			return true
		}
	}
	var header tls.RecordHeaderError
	var certificate *tls.CertificateVerificationError
	var alert *net.OpError
	return errors.As(err, &header) || errors.As(err, &certificate) || errors.As(err, &alert) && alert.Op == "remote error"
}
