package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"holdfast/transport/latency"
)

// TLSConfig configures [TLS]. Its functions are called for each connection, so certificates can change without a
// restart. The returned configurations must not be modified.
type TLSConfig struct {
	// Server returns the configuration for inbound connections. If it is nil, Listen fails.
	Server func() *tls.Config
	// Client returns the configuration for outbound connections. If it is nil, Dial fails.
	Client func() *tls.Config
	// Monitor, if not nil, is called with the peer's certificates after each handshake that has verified them. Unless it
	// returns nil, its result is called every second, and an error closes the connection. See certs.Store.Monitor.
	Monitor func(chain []*x509.Certificate) (recheck func() error)
	// OnRevoke, if not nil, is called when Monitor has closed a connection.
	OnRevoke func(peer net.Addr, cause error)
	// PeerPort enables detection of agent certificates; see [IsAgent].
	PeerPort bool
	// Optional accepts plaintext connections, and makes Dial fall back to plaintext if the TLS handshake fails. It
	// allows a rolling upgrade to TLS, but offers no protection against an active attacker.
	Optional bool
	// OnPlaintext, if not nil, is called with the TLS error when Dial falls back to plaintext.
	OnPlaintext func(addr string, cause error)
	// OnReject, if not nil, is called when the handshake of an accepted connection fails, unless the connection was
	// simply closed.
	OnReject func(peer net.Addr, cause error)

	watchdog *watchdog // set by TLS if there is a Monitor
}

// TLS returns a [Network] that wraps the connections of nw in TLS.
//
// Dial returns after the handshake. An accepted connection performs its handshake during the first Read, so that a
// stalled client does not block others. Write fails until then.
func TLS(nw Network, cfg TLSConfig) Network {
	if cfg.Monitor != nil {
		cfg.watchdog = &watchdog{onRevoke: cfg.OnRevoke, rechecks: map[*tlsConn]func() error{}}
	}
	return &tlsNetwork{base: nw, cfg: cfg}
}

// WithServerName returns a copy of ctx that makes a [TLS] network verify the server's certificate against name instead
// of the dialed host. Use it when dialing an IP address that was resolved from name.
func WithServerName(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, serverNameKey{}, name)
}

type serverNameKey struct{}

type tlsNetwork struct {
	base Network
	cfg  TLSConfig
}

func (n *tlsNetwork) Listen(addr string) (net.Listener, error) {
	if n.cfg.Server == nil {
		return nil, fmt.Errorf("transport: listen on %s: %w", addr, errNoCertificate)
	}
	l, err := n.base.Listen(addr)
	if err != nil {
		return nil, err
	}
	return &tlsListener{Listener: l, cfg: n.cfg}, nil
}

// Dial connects to addr and performs the TLS handshake. If the handshake fails and TLS is optional, it dials again
// without TLS.
func (n *tlsNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.cfg.Client == nil {
		return nil, fmt.Errorf("transport: dial %s: %w", addr, errNoCertificate)
	}
	began := time.Now()
	c, err := n.base.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	latency.ObserveDial(ctx, time.Since(began))

	cfg := n.clientConfig(ctx, addr)
	secured := newTLSConn(c, &n.cfg, func(raw net.Conn) *tls.Conn { return tls.Client(raw, cfg) })
	err = secured.doHandshake(ctx)
	if err == nil {
		return secured, nil
	}
	_ = c.Close() // the handshake error takes precedence

	err = explainRejection(err)
	if !n.cfg.Optional || ctx.Err() != nil {
		return nil, fmt.Errorf("transport: dial %s: TLS: %w", addr, err)
	}
	if n.cfg.OnPlaintext != nil {
		n.cfg.OnPlaintext(addr, err)
	}
	return n.base.Dial(ctx, addr)
}

// explainRejection returns the reason for a failed handshake. A peer with other settings responds with a plaintext
// rejection, which explains more than the TLS error does.
func explainRejection(err error) error {
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return cmp.Or(rejectionOf(header.RecordHeader[:]), err)
	}
	return err
}

// clientConfig returns the TLS configuration for dialing addr. The name to verify comes from [WithServerName], from the
// configuration, or from addr, in that order.
func (n *tlsNetwork) clientConfig(ctx context.Context, addr string) *tls.Config {
	cfg := n.cfg.Client().Clone()
	if name, ok := ctx.Value(serverNameKey{}).(string); ok {
		cfg.ServerName = name
	}
	if cfg.ServerName != "" {
		return cfg
	}
	if host, _, err := net.SplitHostPort(addr); err == nil {
		cfg.ServerName, _, _ = strings.Cut(host, "%") // certificates have no IPv6 zones
	}
	return cfg
}

type tlsListener struct {
	net.Listener
	cfg TLSConfig
}

// AcceptPlaintext returns a listener that replaces l, and also accepts connections without TLS. Such connections have no
// certificate, whatever the configuration requires. A listener that is not from a [TLS] network is returned unchanged.
func AcceptPlaintext(l net.Listener) net.Listener {
	secured, ok := l.(*tlsListener)
	if !ok {
		return l
	}
	mixed := *secured
	mixed.cfg.Optional = true
	return &mixed
}

// Accept implements net.Listener.
func (l *tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newTLSConn(c, &l.cfg, func(raw net.Conn) *tls.Conn { return tls.Server(raw, l.cfg.Server()) }), nil
}

// HandshakeTimeout bounds the handshake of an accepted connection. The read deadline also applies.
const HandshakeTimeout = 10 * time.Second
