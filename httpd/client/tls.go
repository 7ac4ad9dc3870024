package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
)

// UseTLS sets the configuration for endpoints with https. It must be called before the first request.
func (c *Client) UseTLS(cfg *tls.Config) {
	transport := c.http.Transport.(*http.Transport)
	transport.TLSClientConfig = cfg
	if !strings.Contains(strings.Join(c.endpoints, ""), "%") {
		return
	}
	// net/http would look for the IPv6 zone in the certificate.
	transport.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := transport.DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(addr)
		cfg := cfg.Clone()
		cfg.ServerName, _, _ = strings.Cut(host, "%")
		return tls.Client(conn, cfg), nil // net/http does the handshake
	}
}

// WantsCertificate reports whether a server has refused the client's certificate, or that it has none. With
// TLS 1.3 the client learns that only after its request, which the server has not read.
func WantsCertificate(err error) bool {
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate")
}

// IsUntrusted reports whether the certificate of a server is refused.
func IsUntrusted(err error) bool {
	var refused *tls.CertificateVerificationError
	return errors.As(err, &refused)
}
