package client

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
)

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
