package daemoncmd

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"

	"holdfast/cmd/internal/program"
	"holdfast/internal/logs"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/certs"

	"github.com/urfave/cli/v3"
)

// Values of --peer-tls.
const (
	peerTLSOff     = "off"
	peerTLSPrefer  = "prefer"
	peerTLSRequire = "require"
)

// peerTLSFlags returns etcd's peer TLS flags and --peer-tls.
func peerTLSFlags(b flagBuilder) []cli.Flag {
	return []cli.Flag{
		b.text("peer-cert-file", "", "PEM certificate `FILE` for peer connections"),
		b.text("peer-key-file", "", "PEM private key `FILE` for --peer-cert-file"),
		b.text("peer-client-cert-file", "", "PEM certificate `FILE` for outgoing peer connections (default: --peer-cert-file)"),
		b.text("peer-client-key-file", "", "PEM private key `FILE` for --peer-client-cert-file"),
		b.text("peer-trusted-ca-file", "", "PEM `FILE` of CAs trusted for peer certificates"),
		b.boolean("peer-client-cert-auth", "require peer certificates; implied by --peer-trusted-ca-file"),
		b.text("peer-crl-file", "", "certificate revocation list `FILE` for peers"),
		b.text("peer-cert-allowed-cn", "",
			"comma-separated `NAMES`; a peer's certificate must have one of them as its common name"),
		b.text("peer-cert-allowed-hostname", "",
			"comma-separated host `NAMES`; a peer's certificate must be valid for one of them"),
		b.boolean("peer-auto-tls", "use self-signed peer certificates; add --encrypt to authenticate the peers, which --server and --client require"),
		b.text("peer-tls", "",
			"peer TLS `MODE`: off, prefer (while migrating a running cluster) or require (default: require with --peer-cert-file or --peer-auto-tls)"),
	}
}

// peerTLSOptions parses the peer TLS flags. The cipher suites and TLS versions also apply to peer connections.
func (p *optionParser) peerTLSOptions(o *Options) {
	peerTLS := &o.PeerTLS
	peerTLS.CertFile = p.optional("peer-cert-file")
	peerTLS.KeyFile = p.optional("peer-key-file")
	peerTLS.ClientCertFile = p.optional("peer-client-cert-file")
	peerTLS.ClientKeyFile = p.optional("peer-client-key-file")
	if filepath.Clean(peerTLS.ClientCertFile) == filepath.Clean(peerTLS.CertFile) && peerTLS.CertFile != "" {
		// The certificate is not separate, so the peers must still have both key usages.
		peerTLS.ClientCertFile = ""
		peerTLS.ClientKeyFile = ""
	}
	peerTLS.CAFile = p.optional("peer-trusted-ca-file")
	peerTLS.CRLFile = p.optional("peer-crl-file")
	peerTLS.AllowedNames = p.list("peer-cert-allowed-cn")
	peerTLS.AllowedHosts = p.list("peer-cert-allowed-hostname")
	peerTLS.MaxVersion = o.TLS.MaxVersion
	peerTLS.VerifyClients = true
	peerTLS.Members = true
	peerTLS.CipherSuites = o.TLS.CipherSuites
	peerTLS.MinVersion = o.TLS.MinVersion

	auto := p.cmd.Bool("peer-auto-tls") && peerTLS.CertFile == ""
	o.PeerTLSUse = p.optional("peer-tls")
	if o.PeerTLSUse == "" {
		o.PeerTLSUse = p.defaultPeerTLSMode(o, auto)
	}

	const advice = `set this flag (see "holdfast cert" to create certificates)`
	switch {
	case !slices.Contains([]string{peerTLSOff, peerTLSPrefer, peerTLSRequire}, o.PeerTLSUse):
		p.fail("peer-tls", "unknown mode", "use off, prefer or require")
	case o.PeerTLSUse == peerTLSOff && p.securePeers:
		p.fail("peer-tls", "conflicts with an https:// peer URL", "use prefer or require, or change the URL to http://")
	case o.PeerTLSUse == peerTLSOff:
		o.PeerTLS = certs.Options{}
		o.PeerTLSUse = ""
	case auto:
		p.peerAutoTLS(o)
	case peerTLS.CertFile == "":
		p.fail("peer-cert-file", "peer TLS requires a certificate", advice)
	case peerTLS.KeyFile == "":
		p.fail("peer-key-file", "--peer-cert-file requires a private key", advice)
	case peerTLS.ClientCertFile != "" && peerTLS.ClientKeyFile == "":
		p.fail("peer-client-cert-file", "--peer-client-key-file is missing", "specify the certificate's private key")
	case peerTLS.ClientKeyFile != "" && peerTLS.ClientCertFile == "":
		p.fail("peer-client-key-file", "--peer-client-cert-file is missing", "specify the matching certificate")
	case peerTLS.CAFile == "":
		p.fail("peer-trusted-ca-file", "peer TLS requires a trusted CA", advice)
	}
}

// defaultPeerTLSMode returns the value of --peer-tls that the other flags imply. auto reports whether the node uses a
// self-signed peer certificate.
func (p *optionParser) defaultPeerTLSMode(o *Options, auto bool) string {
	files := &o.PeerTLS
	onlyHTTP := len(o.ListenPeerURLs) > 0 && !p.securePeers
	certificateWithoutCA := files.CertFile != "" && files.KeyFile != "" && files.CAFile == ""
	if o.Mode == node.ModeStatic && onlyHTTP && certificateWithoutCA {
		// etcd also ignores the certificate in this case.
		p.warn("--peer-cert-file has no effect, and peers connect without TLS, because every peer URL uses http:// and --peer-trusted-ca-file is not set; see docs/guides/tls.md")
		return peerTLSOff
	}
	if files.CertFile != "" || files.ClientCertFile != "" || auto || p.securePeers {
		if onlyHTTP && p.etcdFile {
			p.warn("peer TLS: peer-transport-security is in effect, although etcd ignores it with http:// peer URLs; to match etcd, remove the section")
		}
		return peerTLSRequire
	}
	return peerTLSOff
}

// peerAutoTLS configures self-signed peer certificates. They are not verified, so only --encrypt authenticates peers.
// As in etcd, a static member may run without it. Other nodes may not, because they send credentials to their peers.
func (p *optionParser) peerAutoTLS(o *Options) {
	const flag = "peer-auto-tls"
	for _, other := range []string{
		"peer-key-file", "peer-client-cert-file", "peer-client-key-file", "peer-crl-file",
		"peer-cert-allowed-cn", "peer-cert-allowed-hostname",
	} {
		if p.optional(other) != "" {
			p.fail(other, "cannot be combined with --peer-auto-tls",
				"omit the flag, or specify a certificate with --peer-cert-file")
		}
	}
	if p.optional("peer-trusted-ca-file") != "" { // etcd also ignores it
		p.warn("--peer-trusted-ca-file has no effect, because --peer-auto-tls does not verify certificates; to verify them, set --peer-cert-file")
	}
	hasKey := slices.ContainsFunc(o.Encrypt, func(key []byte) bool { return key != nil })
	allowsNoKey := slices.ContainsFunc(o.Encrypt, func(key []byte) bool { return key == nil })
	switch {
	case o.Encrypt == nil && o.Mode == node.ModeStatic:
		p.warn("--peer-auto-tls encrypts peer traffic, but does not authenticate peers; add --encrypt (see docs/guides/tls.md)")
	case !hasKey:
		p.fail(flag, "requires --encrypt, because self-signed certificates do not authenticate peers",
			`start all nodes with the same --encrypt key from "holdfast keygen"`)
	case o.PeerTLSUse == peerTLSRequire && allowsNoKey:
		p.fail(flag, `"none" in --encrypt allows unauthenticated peers`,
			`remove "none", or use --peer-tls prefer until all nodes have the key`)
	}
	o.PeerTLS = certs.Options{
		SelfSigned: true, TrustAnyServer: true,
		CipherSuites: o.TLS.CipherSuites, MinVersion: o.TLS.MinVersion, MaxVersion: o.TLS.MaxVersion,
	}
}

// parsePeerAddress parses a peer URL, and records whether it asks for TLS.
func (p *optionParser) parsePeerAddress(text string) (string, error) {
	u, err := ParseAddress(text)
	if err == nil && IsHTTPS(u) {
		p.securePeers = true
	}
	return u, err
}

// peerHost returns the host at which peers contact this node.
func (o *Options) peerHost() string { return urlHost(node.MainPeerURL(o.AdvertisePeerURLs)) }

// peerNetwork loads the peer certificates and wraps network with TLS, if enabled, and shared-key authentication.
func (c *certificates) peerNetwork(o *Options, network transport.Network, log *logs.Logger) (transport.Network, error) {
	if o.PeerTLSUse == "" {
		return withSecret(o.Encrypt, network, log), nil
	}
	options := o.PeerTLS
	options.Hosts = []string{o.peerHost()}
	options.Dials = true
	optional := o.PeerTLSUse == peerTLSPrefer
	if optional {
		options.Tolerate = func(cause error) {
			log.Warnf("TLS: setting --peer-tls=require would reject a member: %v", cause)
		}
	}
	store, err := c.open(options, "members", log)
	if err != nil {
		return nil, err
	}

	isAgent := store.Kind() == certs.Agent
	switch {
	case isAgent && o.Mode != node.ModeClient:
		return nil, fmt.Errorf("--peer-cert-file %s: %w", options.CertFile, transport.ErrAgentCertificate)
	case !isAgent && o.Mode == node.ModeClient && options.CertFile != "":
		log.Warnf("this client agent has a member certificate, so anyone who can read %s has full access to the cluster; "+
			"replace it with a certificate from \"holdfast cert issue --agent\"", options.KeyFile)
	}
	restricted := store.Kind() != certs.User || options.AllowedNames != nil || options.AllowedHosts != nil
	if options.ClientCertFile != "" && !restricted && sameContents(options.CAFile, o.TLS.CAFile) {
		log.Warnf("every client certificate from %s is also accepted on the peer port, where it has full access to the cluster; "+
			"use a separate CA for peers, or set --peer-cert-allowed-cn (see docs/guides/tls.md)", options.CAFile)
	}
	network = transport.TLS(network, transport.TLSConfig{
		Server: store.Server, Client: store.Client, Monitor: store.Monitor, PeerPort: true, Optional: optional,
		OnPlaintext: func(addr string, cause error) {
			log.InfoRecurring(fmt.Sprintf("TLS: using an unencrypted connection to the member at %s", addr), cause)
		},
		OnReject: logRejectedPeer(log), OnRevoke: logRevoked(log),
	})
	return withSecret(o.Encrypt, network, log), nil
}

// PeerFlags returns the flags that secure the peer port, for other commands that contact members.
func PeerFlags() []cli.Flag {
	b := flagBuilder{etcdVariables: true}
	return append([]cli.Flag{encryptFlag(b)}, peerTLSFlags(b)...)
}

// PeerNetwork returns the network configured by a command's [PeerFlags].
func PeerNetwork(cmd *cli.Command) (transport.Network, error) {
	p := &optionParser{cmd: cmd}
	o := Options{Encrypt: p.encryptKeys()}
	p.peerTLSOptions(&o)
	if p.err != nil {
		return nil, p.err
	}
	network, err := new(certificates).peerNetwork(&o, transport.TCP(), nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", program.CommandName(cmd), err)
	}
	return network, nil
}

// sameContents reports whether two files are readable and have the same text.
func sameContents(a, b string) bool {
	first, firstErr := certs.ReadFile(a)
	second, secondErr := certs.ReadFile(b)
	return firstErr == nil && secondErr == nil && bytes.Equal(first, second)
}
