package daemoncmd

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/internal/logs"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/certs"

	"github.com/urfave/cli/v3"
)

// maxAutoTLSYears keeps the lifetime of a generated certificate within the range of time.Duration.
const maxAutoTLSYears = 290

// tlsVersions lists the valid values of --tls-min-version and --tls-max-version.
var tlsVersions = map[string]uint16{"TLS1.2": tls.VersionTLS12, "TLS1.3": tls.VersionTLS13}

// tlsFlags returns the etcd-compatible flags for client TLS.
func tlsFlags(b flagBuilder) []cli.Flag {
	return []cli.Flag{
		b.text("cert-file", "", "PEM certificate `FILE` for https:// client and operations URLs"),
		b.text("key-file", "", "PEM private key `FILE` for --cert-file"),
		b.text("trusted-ca-file", "",
			"PEM `FILE` of CAs trusted for clients and other members; if set, clients must present a certificate"),
		b.boolean("client-cert-auth", "use the common name of a client certificate as the user name"),
		b.text("client-crl-file", "", "certificate revocation list `FILE` for clients"),
		b.text("client-cert-allowed-hostname", "",
			"comma-separated host `NAMES`; a client's certificate must be valid for one of them"),
		b.boolean("auto-tls", "generate a self-signed certificate in --data-dir if --cert-file is not set"),
		b.number("self-signed-cert-validity", 1, "lifetime in `YEARS` of the certificate that --auto-tls generates"),
		b.text("cipher-suites", "", "comma-separated `NAMES` of TLS 1.2 cipher suites (default: all secure suites)"),
		b.text("cert-expiry-warning", DefaultExpiryWarning.String(),
			"log a warning and report degraded health this `DURATION` before a certificate expires"),
		b.text("tls-min-version", "TLS1.2", "minimum TLS `VERSION`: TLS1.2 or TLS1.3"),
		b.text("tls-max-version", "", "maximum TLS `VERSION`: TLS1.2 or TLS1.3 (default: TLS1.3)"),
	}
}

// tlsOptions parses the TLS flags of the client and operations ports.
func (p *optionParser) tlsOptions(o *Options) {
	config := &o.TLS
	config.CertFile = p.optional("cert-file")
	config.KeyFile = p.optional("key-file")
	config.CAFile = p.optional("trusted-ca-file")
	config.CRLFile = p.optional("client-crl-file")
	config.VerifyClients = config.CAFile != ""
	o.CertificateUsers = p.cmd.Bool("client-cert-auth")
	config.AllowedHosts = p.list("client-cert-allowed-hostname")
	config.CipherSuites = p.cipherSuites()
	config.MinVersion = p.tlsVersion("tls-min-version")
	config.MaxVersion = p.tlsVersion("tls-max-version")

	o.AutoTLS = p.cmd.Bool("auto-tls") && config.CertFile == ""
	usesTLS := slices.ContainsFunc(slices.Concat(o.ListenClientURLs, o.ListenOpsURLs), IsHTTPS)
	if o.AutoTLS && !usesTLS {
		p.warn("--auto-tls has no effect, because no listener uses TLS; use https:// in --listen-client-urls")
		o.AutoTLS = false
	}
	if o.AutoTLS {
		years := max(p.upperBound("self-signed-cert-validity", maxAutoTLSYears), 1)
		o.AutoTLSLife = time.Duration(years) * 365 * 24 * time.Hour
	}
	if o.AutoTLS && config.VerifyClients && p.etcdFile {
		p.warn("auto-tls: trusted-ca-file is in effect, although etcd ignores it with a self-signed certificate; to match etcd, remove the key")
	}
	if o.CertificateUsers && !usesTLS {
		// etcd accepts this, so a static member does too. A server with data keeps serving the clients that it has.
		if o.Mode == node.ModeServer && !o.hasMember() {
			p.fail("client-cert-auth", "no listener uses TLS, so clients could connect without a certificate",
				"use https:// in --listen-client-urls, or remove this setting")
		}
		p.warn("--client-cert-auth has no effect, and clients connect without a certificate, because no listener uses TLS; use https:// in --listen-client-urls")
	}
	listenURLs := slices.Concat(o.ListenClientURLs, o.ListenOpsURLs)
	for _, u := range listenURLs {
		if config.VerifyClients && !IsHTTPS(u) && sharesAddress(u, listenURLs) {
			p.warn("clients can connect to %s without TLS, and therefore without a certificate; remove this URL once all of them use TLS", u)
		}
	}
	o.ExpiryWarning = p.duration("cert-expiry-warning", 0)
	config.Dials = config.VerifyClients && o.Mode == node.ModeClient
	for _, u := range o.AdvertiseClientURLs {
		if IsHTTPS(u) && !isSocket(u) {
			config.Hosts = append(config.Hosts, urlHost(u))
		}
	}
	p.checkClientTLS(o, usesTLS)
}

// checkClientTLS rejects incomplete or contradictory client TLS flags. usesTLS reports whether any listener uses TLS.
func (p *optionParser) checkClientTLS(o *Options, usesTLS bool) {
	config := &o.TLS
	switch {
	case config.CertFile != "" && config.KeyFile == "":
		p.fail("cert-file", "--key-file is missing", "specify the certificate's private key")
	case config.KeyFile != "" && config.CertFile == "":
		p.fail("key-file", "--cert-file is missing", "specify the matching certificate")
	case o.CertificateUsers && usesTLS && config.CAFile == "":
		p.fail("client-cert-auth", "requires a trusted CA", "set --trusted-ca-file")
	case config.CRLFile != "" && config.CAFile == "":
		p.fail("client-crl-file", "has no effect unless client certificates are required", "set --trusted-ca-file")
	case usesTLS && config.CertFile == "" && !o.AutoTLS:
		flag := "listen-ops-urls"
		if slices.ContainsFunc(o.fullClientURLs(), IsHTTPS) {
			flag = "listen-client-urls"
		} else if slices.ContainsFunc(o.HTTPOnlyURLs, IsHTTPS) {
			flag = "listen-client-http-urls"
		}
		p.fail(flag, "https:// requires a certificate",
			`set --cert-file and --key-file (see "holdfast cert"), or use --auto-tls`)
	case config.AllowedHosts != nil && config.CAFile == "":
		p.fail("client-cert-allowed-hostname", "has no effect unless client certificates are required",
			"set --trusted-ca-file")
	case config.MaxVersion != 0 && config.MaxVersion < config.MinVersion:
		p.fail("tls-max-version", "is below --tls-min-version", "change one of the flags")
	}
}

// duration parses a duration flag whose value must be at least minimum.
func (p *optionParser) duration(flag string, minimum time.Duration) time.Duration {
	d, err := cmdline.ParseDuration(p.cmd.String(flag), 0)
	if err != nil || d < minimum {
		p.failNumber(flag, err, fmt.Sprintf("must be a duration of at least %v", minimum), "use a value such as 72h or 30m")
	}
	return d
}

// IsHTTPS reports whether a URL uses TLS.
func IsHTTPS(url string) bool {
	return strings.HasPrefix(url, "https://") || strings.HasPrefix(url, "unixs://")
}

// tlsVersion returns 0 if the flag is empty.
func (p *optionParser) tlsVersion(flag string) uint16 {
	text := p.cmd.String(flag)
	version, ok := tlsVersions[text]
	if !ok && text != "" {
		p.fail(flag, "unknown version", "use TLS1.2 or TLS1.3")
	}
	return version
}

// cipherSuites returns the IDs of the suites in --cipher-suites, and warns about insecure ones.
func (p *optionParser) cipherSuites() (ids []uint16) {
	const flag = "cipher-suites"
	names := p.list(flag)
	if len(names) > 0 && p.tlsVersion("tls-min-version") == tls.VersionTLS13 {
		p.fail(flag, "TLS 1.3 cipher suites are not configurable", "omit the flag or lower --tls-min-version")
	}
	suites := slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites())
	for _, name := range names {
		// Older Go versions named the ChaCha20 suites without the hash suffix.
		i := slices.IndexFunc(suites, func(s *tls.CipherSuite) bool { return s.Name == name || s.Name == name+"_SHA256" })
		if i < 0 {
			var known []string
			for _, s := range tls.CipherSuites() {
				known = append(known, s.Name)
			}
			p.fail(flag, name+" is unknown", "choose from "+strings.Join(known, ","))
			return nil
		}
		if suites[i].Insecure { // common hardening guides still list such suites
			p.warn("--cipher-suites: %s has known weaknesses; remove it unless a client needs it", name)
		}
		ids = append(ids, suites[i].ID) // TLS 1.3 suites are always enabled
	}
	return ids
}

// clientTLS loads the certificates and returns the TLS network used to serve clients and to dial other members' client
// ports.
func (c *certificates) clientTLS(o *Options, network transport.Network, log *logs.Logger) (transport.Network, error) {
	options := o.TLS
	options.NoAgentServers = true // requests are forwarded only to members
	// HTTP/2 serves only gRPC, whose clients offer only h2. A client that offers both gets HTTP/1.1, which serves everything.
	options.NextProtos = []string{"http/1.1", "h2"}
	if o.AutoTLS {
		if err := selfSigned(o, &options); err != nil {
			return nil, err
		}
		c.automatic = options.CertFile
	}
	store, err := c.open(options, "clients", log)
	if err != nil {
		return nil, err
	}
	return transport.TLS(network, transport.TLSConfig{
		Server: store.Server, Client: store.Client, Monitor: store.Monitor, OnRevoke: logRevoked(log),
		OnReject: func(peer net.Addr, cause error) {
			host, _, _ := net.SplitHostPort(peer.String())
			log.Warnf("rejected a client connection from %s: %v", host, cause)
		},
	}), nil
}

// logRevoked returns a function that logs why an established connection was closed.
func logRevoked(log *logs.Logger) func(net.Addr, error) {
	return func(peer net.Addr, cause error) {
		log.Warnf("closed a connection with %s, whose certificate is no longer accepted: %v", peerHost(peer), cause)
	}
}

// selfSigned sets the certificate and key files of a node with --auto-tls. It generates a new certificate if none
// exists or the existing one does not cover the node's current hosts.
func selfSigned(o *Options, options *certs.Options) error {
	if _, err := node.CheckDataDir(o.DataDir); err != nil {
		return err
	}
	var hosts []string
	for _, u := range slices.Concat(o.ListenClientURLs, o.AdvertiseClientURLs, o.ListenOpsURLs) {
		if h := urlHost(u); !slices.Contains(hosts, h) {
			hosts = append(hosts, h)
		}
	}
	dir := filepath.Join(o.DataDir, node.TLSDir)
	options.CertFile = filepath.Join(dir, "cert.pem")
	options.KeyFile = filepath.Join(dir, "key.pem")
	options.TrustAnyServer = true // the other members also use self-signed certificates
	if certs.Covers(options.CertFile, options.KeyFile, hosts) {
		return nil
	}
	issued, err := certs.SelfSigned(hosts, o.AutoTLSLife)
	if err == nil {
		err = errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o700))
	}
	if err == nil {
		err = issued.Save(options.CertFile, options.KeyFile)
	}
	if err != nil {
		return fmt.Errorf("--auto-tls: %w", err)
	}
	return nil
}

// warnUnencrypted logs warnings about traffic that is exposed to the network without TLS.
func warnUnencrypted(o *Options, log *logs.Logger) {
	if o.TLS.CertFile != "" && !slices.ContainsFunc(slices.Concat(o.ListenClientURLs, o.ListenOpsURLs), IsHTTPS) {
		log.Warnf("--cert-file is set, but no client URL uses TLS; use https:// in --listen-client-urls")
	}
	urls := o.ListenClientURLs
	if o.PeerTLSUse == "" && !o.requiresPeerKey() {
		urls = slices.Concat(urls, o.ListenPeerURLs)
	}
	mayReplicateInPlaintext := o.PeerTLSUse != peerTLSRequire && !o.requiresPeerKey() && o.Mode != node.ModeClient
	if mayReplicateInPlaintext && slices.ContainsFunc(o.ListenClientURLs, IsHTTPS) {
		log.Warnf("the client port uses TLS but the peer port does not require it, so keys and values may be replicated in plaintext; " +
			"use --encrypt or peer certificates (see docs/guides/tls.md)")
	}

	// Warn only about the first exposed URL.
	for _, u := range urls {
		ip := net.ParseIP(urlHost(u))
		if IsHTTPS(u) || ip == nil || ip.IsLoopback() {
			continue
		}
		log.Warnf("%s is exposed to the network without TLS, so its traffic can be read and modified; "+
			`create certificates with "holdfast cert", use https:// in --listen-client-urls and --listen-peer-urls, and add --cert-file FILE --key-file FILE --trusted-ca-file FILE --peer-cert-file FILE --peer-key-file FILE --peer-trusted-ca-file FILE (see docs/guides/tls.md)`, u)
		return
	}
}
