package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/internal/textfile"
)

// Options configures the certificates of a port. All files are PEM-encoded.
type Options struct {
	// CertFile and KeyFile hold this node's certificate and key. CertFile can include intermediate CAs. Without them or
	// SelfSigned, the store can only connect to servers that do not require a client certificate.
	CertFile, KeyFile string
	// ClientCertFile and ClientKeyFile, if set, hold a separate certificate and key for outbound connections.
	ClientCertFile, ClientKeyFile string
	// SelfSigned generates an in-memory certificate if CertFile is empty. The peer must skip verification or
	// authenticate this node by other means.
	SelfSigned bool
	// CAFile holds the trusted CAs. If it is empty, the system roots are used.
	CAFile string
	// CRLFile is an optional certificate revocation list.
	CRLFile string
	// VerifyClients requires a client certificate from a trusted CA.
	VerifyClients bool
	// AllowedNames, if set, lists common names. The peer's certificate must have one of them.
	AllowedNames []string
	// AllowedHosts, if set, lists host names and addresses. A client's certificate must be valid for one of them.
	AllowedHosts []string
	// Members applies the same checks to servers as to clients, because a connection between members serves both
	// directions. Unless there is a ClientCertFile, it also requires both extended key usages, so that a user cannot
	// impersonate a member.
	Members bool
	// Hosts lists this port's advertised names and addresses. Dials is set if the port also needs a client
	// certificate. [Store.Check] verifies both, and a reload never replaces files that pass these checks with files
	// that fail them.
	Hosts []string
	Dials bool
	// NoAgentServers rejects servers with an agent certificate, which could impersonate a member on the same host.
	NoAgentServers bool
	// Tolerate, if not nil, relaxes VerifyClients: a client that fails verification is accepted, and Tolerate is called
	// with the error.
	Tolerate func(cause error)
	// TrustAnyServer disables verification of server certificates.
	TrustAnyServer bool
	// NextProtos lists the server's application protocols (ALPN), most preferred first.
	NextProtos []string
	// MinVersion and MaxVersion limit the TLS version. Defaults: 1.2 and the latest version.
	MinVersion, MaxVersion uint16
	// CipherSuites lists the TLS 1.2 cipher suites. If it is nil, the crypto/tls defaults are used.
	CipherSuites []uint16
	// Changed, if not nil, is called with the result of reloading changed files.
	Changed func(err error)
}

// Store holds the certificates for a port. It is safe for concurrent use.
type Store struct {
	options Options

	mu      sync.Mutex
	stamps  stamps    // file metadata at the last load
	polled  time.Time // when the files were last compared with stamps
	retry   time.Time // when to retry a failed load; zero if the last load succeeded
	failure string    // error from the last load
	current *loaded
}

// retryInterval is the delay before retrying a failed load. The cause can disappear without the files changing, for
// example when the clock or the file permissions are corrected.
const retryInterval = time.Second

// stamps holds file metadata for detecting changes. An entry is nil if the file does not exist.
type stamps [6]os.FileInfo

func (s stamps) equal(other stamps) bool {
	for i := range s {
		if !sameFileVersion(s[i], other[i]) {
			return false
		}
	}
	return true
}

// sameFileVersion reports whether two results of os.Stat describe the same version of a file, or are both nil.
func sameFileVersion(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// loaded holds the parsed contents of the files.
type loaded struct {
	// inbound and outbound are the same unless there is a ClientCertFile.
	inbound, outbound keyPair
	authorities       *x509.CertPool      // nil means the system roots
	trusted           []*x509.Certificate // parsed from CAFile
	lastAuthority     *x509.Certificate   // see Expiries; nil without a CAFile
	revoked           revocationList
	server, client    *tls.Config
}

// keyPair is one of the store's own certificates.
type keyPair struct {
	certificate *tls.Certificate    // may be nil
	file        string              // empty if the certificate is not from a file
	chain       []*x509.Certificate // parsed from file
}

// readKeyPair reads a certificate that must be valid now.
func readKeyPair(certFile, keyFile string) (keyPair, error) {
	certificate, chain, err := readCertificate(certFile, keyFile)
	if err != nil {
		return keyPair{}, err
	}
	return keyPair{certificate: certificate, file: certFile, chain: chain}, checkValidity(certFile, chain[0])
}

// kind returns the kind of the certificate, or User if there is none.
func (p *keyPair) kind() Kind {
	if p.certificate == nil {
		return User
	}
	return KindOf(p.certificate.Leaf)
}

// Open loads the files specified in o. Errors identify the file and suggest a fix.
func Open(o Options) (*Store, error) {
	s := &Store{options: o, stamps: o.stamps()}
	var err error
	s.current, err = o.load()
	return s, err
}

// Server returns the current TLS configuration for inbound connections.
func (s *Store) Server() *tls.Config { return s.refresh().server }

// Client returns the current TLS configuration for outbound connections.
func (s *Store) Client() *tls.Config { return s.refresh().client }

// Kind returns the kind of the store's certificate for outbound connections, or User if it has none.
func (s *Store) Kind() Kind { return s.refresh().outbound.kind() }

// Reload reloads the files, even if they appear unchanged.
func (s *Store) Reload() {
	s.mu.Lock()
	s.retry = time.Now()
	s.failure = ""
	s.mu.Unlock()
	s.refresh()
}

// refresh returns the current certificates, reloading them if the files have changed or a retry is due.
func (s *Store) refresh() *loaded {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.polled = time.Now()
	stamps := s.options.stamps()
	retryDue := !s.retry.IsZero() && !time.Now().Before(s.retry)
	if stamps.equal(s.stamps) && !retryDue {
		return s.current
	}

	s.stamps = stamps
	reloaded, err := s.options.load()
	if err == nil && s.current.checkPurpose(&s.options) == nil {
		// Never replace a certificate that suits this port with one that does not.
		err = reloaded.checkPurpose(&s.options)
	}

	// A failed load is retried periodically, so report each distinct error only once.
	alreadyReported := err != nil && err.Error() == s.failure
	if s.options.Changed != nil && !alreadyReported {
		s.options.Changed(err)
	}
	if err != nil {
		s.retry = time.Now().Add(retryInterval)
		s.failure = err.Error()
		s.current = s.current.withNewRevocations(&s.options)
		return s.current
	}
	s.current = reloaded
	s.retry = time.Time{}
	s.failure = ""
	return reloaded
}

// withNewRevocations returns l with the current contents of the CRL file, so that another file's error cannot delay a
// revocation. If the CRL file is unchanged or invalid, it returns l itself.
func (l *loaded) withNewRevocations(o *Options) *loaded {
	if o.CRLFile == "" {
		return l
	}
	revoked, err := readRevocations(o.CRLFile, l.trusted)
	if err != nil || maps.Equal(revoked, l.revoked) { // the reload has failed too, and is retried
		return l
	}
	updated := *l
	updated.revoked = revoked
	updated.configure(o)
	return &updated
}

func (o *Options) stamps() (list stamps) {
	for i, name := range []string{o.CertFile, o.KeyFile, o.ClientCertFile, o.ClientKeyFile, o.CAFile, o.CRLFile} {
		if name != "" {
			list[i], _ = os.Stat(name) // load reports the error
		}
	}
	return list
}

// load reads and validates the certificate, CA and CRL files that are configured, and builds the TLS configurations
// from them.
func (o *Options) load() (*loaded, error) {
	result := new(loaded)
	var err error
	switch {
	case o.CertFile != "":
		result.inbound, err = readKeyPair(o.CertFile, o.KeyFile)
	case o.SelfSigned:
		result.inbound.certificate, err = makeCertificate()
	}
	result.outbound = result.inbound
	if err == nil && o.ClientCertFile != "" {
		result.outbound, err = readKeyPair(o.ClientCertFile, o.ClientKeyFile)
	}
	if err != nil {
		return nil, err
	}
	if (result.inbound.kind() == Agent) != (result.outbound.kind() == Agent) {
		return nil, fmt.Errorf("%s and %s: only one of them is a client agent certificate; use two certificates of the same type",
			o.CertFile, o.ClientCertFile)
	}

	if o.CAFile != "" {
		if result.trusted, err = readAuthorities(o.CAFile); err != nil {
			return nil, err
		}
		result.authorities = poolOf(result.trusted)
		result.lastAuthority = slices.MinFunc([]*x509.Certificate{
			lastToExpire(result.trusted, result.inbound.chain),
			lastToExpire(result.trusted, result.outbound.chain),
		}, byExpiry)
	}
	if o.CRLFile != "" {
		if result.revoked, err = readRevocations(o.CRLFile, result.trusted); err != nil {
			return nil, err
		}
	}
	result.configure(o)
	return result, nil
}

// configure builds the server and client TLS configurations.
func (l *loaded) configure(o *Options) {
	l.server = l.serverConfig(o)
	l.client = l.clientConfig(o)
}

// commonConfig returns a TLS configuration with the settings that servers and clients share.
func (o *Options) commonConfig() *tls.Config {
	return &tls.Config{
		MinVersion:                  max(o.MinVersion, tls.VersionTLS12),
		MaxVersion:                  o.MaxVersion,
		CipherSuites:                o.CipherSuites,
		SessionTicketsDisabled:      true, // a resumed session would skip the verification of certificates
		DynamicRecordSizingDisabled: true, // reduces the system calls per response
	}
}

// serverConfig returns the TLS configuration for inbound connections.
func (l *loaded) serverConfig(o *Options) *tls.Config {
	cfg := o.commonConfig()
	cfg.NextProtos = o.NextProtos
	if l.inbound.certificate != nil {
		cfg.Certificates = []tls.Certificate{*l.inbound.certificate}
	}
	if !o.VerifyClients {
		return cfg
	}

	if o.Tolerate == nil {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
		cfg.ClientCAs = l.authorities
		cfg.VerifyConnection = func(state tls.ConnectionState) error { return l.checkClient(o, state) }
		return cfg
	}

	// crypto/tls would abort the handshake of a client that fails verification, so verify it here and only report.
	cfg.ClientAuth = tls.RequestClientCert
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		if err := l.verifyPeer(o, state.PeerCertificates, x509.ExtKeyUsageClientAuth); err != nil {
			o.Tolerate(err)
		}
		return nil
	}
	return cfg
}

// clientConfig returns the TLS configuration for outbound connections.
func (l *loaded) clientConfig(o *Options) *tls.Config {
	cfg := o.commonConfig()
	cfg.RootCAs = l.authorities
	cfg.InsecureSkipVerify = o.TrustAnyServer
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		server := state.PeerCertificates[0]
		if o.NoAgentServers && KindOf(server) == Agent {
			return fmt.Errorf("the certificate for %q was issued to a client agent, not a member",
				server.Subject.CommonName)
		}
		if o.Members {
			return l.checkClient(o, state)
		}
		return l.checkPeer(o, state)
	}

	if l.outbound.certificate != nil {
		// Always send the certificate. By default, crypto/tls sends none if the server lists other CAs, which obscures
		// the server's error.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return l.outbound.certificate, nil
		}
	}
	return cfg
}

// checkClient is like checkPeer, but adds the checks that apply only to clients and members.
func (l *loaded) checkClient(o *Options, state tls.ConnectionState) error {
	client := state.PeerCertificates[0]
	isValidFor := func(host string) bool { return client.VerifyHostname(host) == nil }
	if len(o.AllowedHosts) > 0 && !slices.ContainsFunc(o.AllowedHosts, isValidFor) {
		return fmt.Errorf("the certificate for %q is not valid for any of the allowed hosts %v",
			client.Subject.CommonName, o.AllowedHosts)
	}
	return l.checkPeer(o, state)
}

// checkPeer performs the peer certificate checks that crypto/tls does not.
func (l *loaded) checkPeer(o *Options, state tls.ConnectionState) error {
	peer := state.PeerCertificates[0]
	name := peer.Subject.CommonName
	// A node with a separate client certificate expects its peers to have one too. Only an OU can then tell a member
	// from a user.
	separate := o.ClientCertFile != ""
	mayBeClientOnly := separate && (l.outbound.kind() == User || KindOf(peer) != User)
	switch {
	case len(o.AllowedNames) > 0 && !slices.Contains(o.AllowedNames, name):
		return fmt.Errorf("the certificate was issued to %q, but only %q is allowed",
			name, strings.Join(o.AllowedNames, ","))
	case o.Members && !mayBeClientOnly && !chainAllowsUsage(state, x509.ExtKeyUsageServerAuth):
		return fmt.Errorf("the certificate for %q is valid only for client authentication, but members also need server authentication, unless all use --peer-client-cert-file",
			name)
	case o.Members && !separate && !chainAllowsUsage(state, x509.ExtKeyUsageClientAuth):
		return fmt.Errorf("the certificate for %q is valid only for server authentication, but members also need client authentication, unless all use --peer-client-cert-file",
			name)
	}
	return l.revoked.check(state)
}

// chainAllowsUsage reports whether the peer's certificate and the CAs of one of its verified chains permit usage.
func chainAllowsUsage(state tls.ConnectionState, usage x509.ExtKeyUsage) bool {
	forbids := func(c *x509.Certificate) bool { return !allowsUsage(c, usage) }
	allows := func(chain []*x509.Certificate) bool { return !slices.ContainsFunc(chain, forbids) }
	return slices.ContainsFunc(state.VerifiedChains, allows)
}

// verifyPeer performs all checks of a handshake with a client or a member, which presents chain for the given usage.
func (l *loaded) verifyPeer(o *Options, chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return errors.New("the client did not provide a certificate")
	}
	state, err := verifyChain(chain, l.authorities, usage)
	if err != nil {
		return err
	}
	return l.checkClient(o, state)
}

// verifyChain verifies a peer's chain as crypto/tls does.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) (tls.ConnectionState, error) {
	verified, err := chain[0].Verify(x509.VerifyOptions{
		Roots:         roots,
		Intermediates: poolOf(chain[1:]),
		KeyUsages:     []x509.ExtKeyUsage{usage},
	})
	return tls.ConnectionState{PeerCertificates: chain, VerifiedChains: verified}, err
}

func poolOf(list []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool
}

// makeCertificate returns a new self-signed certificate.
func makeCertificate() (*tls.Certificate, error) {
	issued, err := SelfSigned(nil, CertificateLife)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(issued.Certificate, issued.Key)
	return &pair, err
}

// readCertificate reads a certificate chain with its key.
func readCertificate(certFile, keyFile string) (*tls.Certificate, []*x509.Certificate, error) {
	certificate, err := ReadFile(certFile)
	if err != nil {
		return nil, nil, err
	}
	key, err := ReadFile(keyFile)
	if err != nil {
		return nil, nil, err
	}
	chain, err := parseCertificates(certFile, certificate)
	if err != nil {
		return nil, nil, err
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, nil, fmt.Errorf("%s and %s: %w; specify a PEM certificate and its matching private key",
			certFile, keyFile, err)
	}
	return &pair, chain, nil
}

// checkValidity returns an error if c is expired or not yet valid.
func checkValidity(file string, c *x509.Certificate) error {
	now := time.Now()
	switch {
	case now.After(c.NotAfter):
		return fmt.Errorf("%s: the certificate expired at %s; renew it with \"holdfast cert renew\", or replace it",
			file, c.NotAfter.Format(time.RFC3339))
	case now.Before(c.NotBefore):
		return fmt.Errorf("%s: the certificate is not valid before %s; check this machine's clock",
			file, c.NotBefore.Format(time.RFC3339))
	}
	return nil
}

// maxFileBytes is the maximum size of a certificate, key or CRL file. A bundle of all public CAs is about 250 KiB.
const maxFileBytes = 4 << 20

// ReadFile reads a certificate, key or CRL file of at most 4 MiB. Its errors suggest a fix.
func ReadFile(name string) ([]byte, error) {
	content, err := textfile.ReadFile(name, maxFileBytes)
	if errors.Is(err, textfile.ErrTooLarge) {
		return nil, fmt.Errorf("%s: %w; specify a PEM file", name, errors.Unwrap(err))
	}
	if err != nil {
		return nil, explainFileError(name, err)
	}
	if !isText(content) { // DER
		return content, nil
	}
	// pem.Decode finds a block only after a line feed. RFC 7468 also allows a lone carriage return, and a bundle keeps the
	// byte order marks of the files that were concatenated.
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(string(content))), nil
}

// explainFileError rewrites a file system error as "name: cause; fix", like the other errors of this package.
func explainFileError(name string, err error) error {
	if pathErr, ok := errors.AsType[*os.PathError](err); ok {
		return fmt.Errorf("%s: %w; specify a file that this process can read", name, pathErr.Err)
	}
	return err
}

// Expiry describes when a certificate in one of a store's files expires.
type Expiry struct {
	File string
	// Name is the common name of the certificate that expires.
	Name     string
	NotAfter time.Time
}

// Expiries returns the expiry times of the certificate and CA files in use. For a certificate file, it reports the
// earliest expiry in the chain. For the CA file, which keeps old CAs during a rotation, it reports the latest expiry
// among the chain's issuers, or among all CAs if none is an issuer.
func (s *Store) Expiries() (list []Expiry) {
	l := s.refresh()
	if s.options.CertFile != "" {
		list = append(list, l.inbound.expiry())
	}
	if s.options.ClientCertFile != "" {
		list = append(list, l.outbound.expiry())
	}
	if l.lastAuthority != nil {
		list = append(list, expiryOf(s.options.CAFile, l.lastAuthority))
	}
	return list
}

func (p *keyPair) expiry() Expiry { return expiryOf(p.file, slices.MinFunc(p.chain, byExpiry)) }

func expiryOf(file string, c *x509.Certificate) Expiry {
	return Expiry{File: file, Name: c.Subject.CommonName, NotAfter: c.NotAfter}
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// lastToExpire returns the CA that expires last among the trusted CAs that issued a certificate in chain. If none did,
// it considers all trusted CAs.
func lastToExpire(trusted, chain []*x509.Certificate) *x509.Certificate {
	var issuers []*x509.Certificate
	for _, ca := range trusted {
		issuedByCA := func(c *x509.Certificate) bool { return string(c.RawIssuer) == string(ca.RawSubject) }
		if slices.ContainsFunc(chain, issuedByCA) {
			issuers = append(issuers, ca)
		}
	}
	if len(issuers) == 0 {
		issuers = trusted
	}
	return slices.MaxFunc(issuers, byExpiry)
}

// Check returns an error if a peer with the same options would reject the certificates in use.
func (s *Store) Check() error {
	current := s.refresh()
	options := &s.options
	var expired error
	for _, expiry := range s.Expiries() {
		if time.Now().After(expiry.NotAfter) {
			expired = errors.Join(expired, fmt.Errorf("%s: the certificate for %q expired at %s; replace it",
				expiry.File, expiry.Name, expiry.NotAfter.Format(time.RFC3339)))
		}
	}
	if err := errors.Join(expired, current.checkPurpose(options)); err != nil {
		return err
	}
	if !options.Members || current.inbound.chain == nil {
		return nil
	}

	// Members connect to each other, so these certificates must pass the checks that this port applies to its peers.
	own := &current.outbound
	err := current.verifyPeer(options, own.chain, x509.ExtKeyUsageClientAuth)
	if err == nil {
		own = &current.inbound
		err = current.verifyPeer(options, own.chain, x509.ExtKeyUsageServerAuth)
	}
	if err != nil {
		return fmt.Errorf(
			"%s: certificate verification against the CA in %s failed: %w; use a valid certificate from that CA",
			own.file, options.CAFile, err)
	}
	return nil
}

// checkPurpose checks that the store's certificates have the required extended key usages and are valid for o.Hosts.
func (l *loaded) checkPurpose(o *Options) error {
	if l.inbound.chain == nil {
		return nil
	}
	leaf := l.inbound.chain[0]
	const advice = `issue a new certificate with "holdfast cert issue NAME HOST..."`
	switch {
	case len(o.Hosts) > 0 && !allowsUsage(leaf, x509.ExtKeyUsageServerAuth):
		return fmt.Errorf(
			"%s: the certificate is not valid for server authentication (missing serverAuth extended key usage); %s",
			o.CertFile, advice)
	case o.Dials && !allowsUsage(l.outbound.chain[0], x509.ExtKeyUsageClientAuth):
		return fmt.Errorf("%s: the certificate is not valid for client authentication (missing clientAuth extended key usage), which peer connections require; %s",
			l.outbound.file, advice)
	}
	for _, host := range o.Hosts {
		host, _, _ = strings.Cut(host, "%") // certificates have no IPv6 zones
		if leaf.VerifyHostname(host) != nil {
			return fmt.Errorf("%s: the certificate is not valid for the advertised host %s (valid for %v); %s, or advertise a host listed in the certificate",
				o.CertFile, host, hostsOf(leaf), advice)
		}
	}
	return nil
}

// allowsUsage reports whether a certificate permits an extended key usage. A certificate that lists no usages permits
// all.
func allowsUsage(c *x509.Certificate, usage x509.ExtKeyUsage) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, usage) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

func hostsOf(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}
