package client

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
)

// IsCertificateRejected reports whether a server has refused the client's certificate, or that it has none. With
// TLS 1.3 the client learns that only after its request, which the server has not read.
func IsCertificateRejected(err error) bool {
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate")
}

// IsUntrusted reports whether the certificate of a server is refused.
func IsUntrusted(err error) bool {
	var refused *tls.CertificateVerificationError
	return errors.As(err, &refused)
}
