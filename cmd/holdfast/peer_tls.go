package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"holdfast/kernel/cluster"
	"holdfast/kernel/replica/logs"
	"holdfast/transport"
	"holdfast/transport/certs"
)

// Values of --peer-tls.
const (
	peerTLSOff     = "off"
	peerTLSPrefer  = "prefer"
	peerTLSRequire = "require"
)

// peerTLSFlags are etcd's for TLS among the members, and --peer-tls. text and flag make a flag.
func peerTLSFlags(text func(name, value, usage string) cli.Flag, flag func(name, usage string) cli.Flag) []cli.Flag {
	return []cli.Flag{
		text("peer-cert-file", "", "PEM `FILE` with the certificate of this node for the other members"),
		text("peer-key-file", "", "PEM `FILE` with the key of peer-cert-file"),
		text("peer-trusted-ca-file", "", "PEM `FILE` with the authorities of the other members' certificates"),
		flag("peer-client-cert-auth", "members need a certificate; they always do with peer-trusted-ca-file"),
		text("peer-crl-file", "", "`FILE` with the revoked certificates of members (CRL)"),
		text("peer-cert-allowed-cn", "", "the only common `NAME` that the certificates of members may have"),
		flag("peer-auto-tls", "members use TLS without an authority for their certificates; all need the same --encrypt KEY"),
		text("peer-tls", "", "`USE` of TLS among the members: off, prefer to change a running cluster, or require; default: require with peer-cert-file or peer-auto-tls"),
	}
}

// peerTLSOptions parses these flags. The flags --cipher-suites and --tls-min-version are for members, too.
func (p *optionParser) peerTLSOptions(o *agentOptions) {
	t := &o.PeerTLS
	t.CertFile, t.KeyFile, t.CAFile = p.optional("peer-cert-file"), p.optional("peer-key-file"), p.optional("peer-trusted-ca-file")
	t.CRLFile, t.AllowedName = p.optional("peer-crl-file"), p.optional("peer-cert-allowed-cn")
	t.VerifyClients, t.Members, t.CipherSuites, t.MinVersion = true, true, o.TLS.CipherSuites, o.TLS.MinVersion
	o.PeerTLSUse = p.optional("peer-tls")
	auto := p.cmd.Bool("peer-auto-tls") && t.CertFile == ""
	if o.PeerTLSUse == "" {
		o.PeerTLSUse = peerTLSOff
		if t.CertFile != "" || auto || p.securePeers {
			o.PeerTLSUse = peerTLSRequire
		}
	}
	const advice = `name it, too; "holdfast cert" makes certificates`
	switch {
	case o.PeerTLSUse != peerTLSOff && o.PeerTLSUse != peerTLSPrefer && o.PeerTLSUse != peerTLSRequire:
		p.fail("peer-tls", "unknown use", "use off, prefer or require")
	case o.PeerTLSUse == peerTLSOff && p.securePeers:
		p.fail("peer-tls", "a peer URL begins with https://", "use prefer or require, or write http://")
	case o.PeerTLSUse == peerTLSOff:
		o.PeerTLS, o.PeerTLSUse = certs.Options{}, ""
	case auto:
		p.peerAutoTLS(o)
	case t.CertFile == "":
		p.fail("peer-cert-file", "members need a certificate for https:// and --peer-tls", advice)
	case t.KeyFile == "":
		p.fail("peer-key-file", "the key of --peer-cert-file is missing", advice)
	case t.CAFile == "":
		p.fail("peer-trusted-ca-file", "no authority is trusted, so no member could connect", advice)
	}
}

// peerAutoTLS makes this node accept any certificate, after it has checked that the others prove who they are.
func (p *optionParser) peerAutoTLS(o *agentOptions) {
	const flag = "peer-auto-tls"
	for _, other := range []string{"peer-key-file", "peer-trusted-ca-file", "peer-crl-file", "peer-cert-allowed-cn"} {
		if p.cmd.IsSet(other) {
			p.fail(other, "with --peer-auto-tls certificates belong to no authority", "leave it out, or name a certificate with --peer-cert-file")
		}
	}
	without := func(key []byte) bool { return key == nil }
	switch {
	case !slices.ContainsFunc(o.Encrypt, func(key []byte) bool { return !without(key) }):
		p.fail(flag, "any certificate is accepted, so the members need something else that proves who they are",
			`start all with the same --encrypt KEY, too; "holdfast keygen" prints one`)
	case o.PeerTLSUse == peerTLSRequire && slices.ContainsFunc(o.Encrypt, without):
		p.fail(flag, `"none" in --encrypt lets everybody in`, "leave that out, or add --peer-tls prefer until all nodes have the key")
	}
	o.PeerTLS = certs.Options{SelfSigned: true, TrustAnyServer: true, CipherSuites: o.PeerTLS.CipherSuites, MinVersion: o.PeerTLS.MinVersion}
}

// parsePeerAddress parses a peer URL. All begin with http in the cluster, so that its members keep their ids when
// it begins to use TLS.
func (p *optionParser) parsePeerAddress(text string) (string, error) {
	u, err := parseAddress(text)
	if err == nil && isHTTPS(u) {
		p.securePeers = true
	}
	return plainPeerURL(u), err
}

func plainPeerURL(u string) string {
	if address, secure := strings.CutPrefix(u, "https://"); secure {
		return "http://" + address
	}
	return u
}

// peerNetwork returns the network for the other members: network with the proof of the secret, and with TLS below that
// if it is used. It reads the certificates.
func (c *certificates) peerNetwork(o *agentOptions, network transport.Network, log *logs.Logger) (transport.Network, error) {
	if o.PeerTLSUse == "" {
		return withSecret(o.Encrypt, network, log), nil
	}
	options := o.PeerTLS
	options.Hosts, options.Dials = []string{urlHost(o.InitialAdvertisePeerURL)}, true
	optional := o.PeerTLSUse == peerTLSPrefer
	if optional {
		options.Tolerate = func(cause error) {
			log.Warnf("TLS: with --peer-tls require a member would be refused: %v", cause)
		}
	}
	store, err := c.open(options, "members", log)
	if err != nil {
		return nil, err
	}
	switch isAgent := store.Kind() == certs.Agent; {
	case isAgent && o.Mode != cluster.Client:
		return nil, fmt.Errorf("--peer-cert-file %s: %w", options.CertFile, transport.ErrAgentCertificate)
	case !isAgent && o.Mode == cluster.Client && options.CertFile != "":
		log.Warnf("this client agent has a member certificate, so anyone who can read %s controls the cluster; "+
			"replace it with a certificate from \"holdfast cert issue --agent\"", options.KeyFile)
	}
	network = transport.TLS(network, transport.TLSConfig{
		Server: store.Server, Client: store.Client, PeerPort: true, Optional: optional,
		Plain: func(addr string, cause error) {
			log.Trouble(fmt.Sprintf("TLS: the member at %s is reached without it", addr), cause)
		},
		Refused: refusedPeer(log),
	})
	return withSecret(o.Encrypt, network, log), nil
}
