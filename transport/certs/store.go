package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

// Options say which certificates a port uses. All are PEM files.
type Options struct {
	// CertFile and KeyFile have the own certificate. CertFile may have those of the authorities between it and
	// the root, too. Without them the store serves only to connect to servers that ask for no certificate.
	CertFile, KeyFile string
	// SelfSigned makes a certificate in the place of CertFile, which only this process has. The other side must trust
	// any, or know this side by other means.
	SelfSigned bool
	// CAFile has the authorities that are trusted. Without it those of the operating system are.
	CAFile string
	// CRLFile lists revoked certificates. It may be empty.
	CRLFile string
	// VerifyClients refuses clients without a certificate of a trusted authority.
	VerifyClients bool
	// AllowedName is the only common name that the certificate of the other side may have, unless it is empty.
	AllowedName string
	// Members refuses certificates that are only for clients: who may use the store may not speak as a member.
	Members bool
	// Hosts are the names and addresses at which others connect to this port. Dials is set if this side presents its
	// certificate as a client, too. Both are for [Store.Check]. Changed files that fail these checks do not replace
	// files that pass them.
	Hosts []string
	Dials bool
	// NoAgentServers refuses to connect to a server with an agent certificate, which could pose as a member on the same host.
	NoAgentServers bool
	// Tolerate, if not nil, is called with the reason when a client's certificate would be refused. The client is
	// then accepted.
	Tolerate func(cause error)
	// TrustAnyServer connects to servers whatever certificate they have.
	TrustAnyServer bool
	// MinVersion is the least version of TLS. Default: 1.2.
	MinVersion uint16
	// CipherSuites are those for TLS 1.2. Default: those of package tls.
	CipherSuites []uint16
	// Changed, if not nil, is called when changed files are in use, or with the reason why they are not.
	Changed func(err error)
}

// Store has the certificates of a port. Its methods may be called from any goroutine.
type Store struct {
	options Options

	mu      sync.Mutex
	stamps  stamps    // of the files when they were read last
	retry   time.Time // when files that could not be used are read again; zero if they are in use
	failure string    // why they could not be used
	current *loaded
}

// retryInterval is the pause between attempts to load files that could not be used. The cause may go away without a change
// of the files' stamps: a clock catches up, or permissions are corrected.
const retryInterval = time.Second

// stamps tell whether the files have changed. An entry is nil if there is no such file.
type stamps [4]os.FileInfo

func (s stamps) equal(other stamps) bool {
	for i, a := range s {
		b := other[i]
		if (a == nil) != (b == nil) || a != nil && (!os.SameFile(a, b) || a.Size() != b.Size() || !a.ModTime().Equal(b.ModTime())) {
			return false
		}
	}
	return true
}

// loaded is what the files contain.
type loaded struct {
	certificate    *tls.Certificate    // nil: none
	authorities    *x509.CertPool      // nil: those of the operating system
	chain          []*x509.Certificate // of CertFile
	lastAuthority  *x509.Certificate   // see Expiries; nil without a CAFile
	revoked        revocationList
	server, client *tls.Config
}

// Open reads the files. The errors name the file, and say what to do.
func Open(o Options) (*Store, error) {
	s := &Store{options: o, stamps: o.stamps()}
	var err error
	s.current, err = o.load()
	return s, err
}

// Server returns the configuration for a connection that is accepted now.
func (s *Store) Server() *tls.Config { return s.now().server }

// Client returns the configuration for a connection that is dialled now.
func (s *Store) Client() *tls.Config { return s.now().client }

// Kind returns the kind of the store's own certificate.
func (s *Store) Kind() Kind {
	if own := s.now().certificate; own != nil {
		return KindOf(own.Leaf)
	}
	return User
}

// Reload reads the files again, even if they seem unchanged.
func (s *Store) Reload() {
	s.mu.Lock()
	s.retry, s.failure = time.Now(), ""
	s.mu.Unlock()
	s.now()
}

// now reads the files again if they have changed, or if a retry is due.
func (s *Store) now() *loaded {
	s.mu.Lock()
	defer s.mu.Unlock()
	stamps := s.options.stamps()
	if stamps.equal(s.stamps) && (s.retry.IsZero() || time.Now().Before(s.retry)) {
		return s.current
	}
	s.stamps = stamps
	changed, err := s.options.load()
	if err == nil && s.current.checkPurpose(&s.options) == nil {
		err = changed.checkPurpose(&s.options)
	}
	if s.options.Changed != nil && (err == nil || err.Error() != s.failure) {
		s.options.Changed(err)
	}
	if err != nil {
		s.retry, s.failure = time.Now().Add(retryInterval), err.Error()
		return s.current
	}
	s.current, s.retry, s.failure = changed, time.Time{}, ""
	return changed
}

func (o *Options) stamps() (list stamps) {
	for i, name := range []string{o.CertFile, o.KeyFile, o.CAFile, o.CRLFile} {
		if name != "" {
			list[i], _ = os.Stat(name) // load reports the error
		}
	}
	return list
}

func (o *Options) load() (*loaded, error) {
	l := new(loaded)
	var err error
	switch {
	case o.CertFile != "":
		if l.certificate, l.chain, err = readCertificate(o.CertFile, o.KeyFile); err == nil {
			err = checkValidity(o.CertFile, l.chain[0])
		}
	case o.SelfSigned:
		l.certificate, err = makeCertificate()
	}
	if err != nil {
		return nil, err
	}
	var trusted []*x509.Certificate
	if o.CAFile != "" {
		if trusted, err = readAuthorities(o.CAFile); err != nil {
			return nil, err
		}
		l.authorities, l.lastAuthority = x509.NewCertPool(), lastToExpire(trusted, l.chain)
		for _, a := range trusted {
			l.authorities.AddCert(a)
		}
	}
	if o.CRLFile != "" {
		if l.revoked, err = readRevocations(o.CRLFile, trusted); err != nil {
			return nil, err
		}
	}
	l.configure(o)
	return l, nil
}

// configure makes the configurations for connections.
func (l *loaded) configure(o *Options) {
	common := tls.Config{
		MinVersion: max(o.MinVersion, tls.VersionTLS12), CipherSuites: o.CipherSuites,
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true, // a response takes fewer system calls
	}
	l.server, l.client = common.Clone(), common.Clone()
	check := func(state tls.ConnectionState) error { return l.checkPeer(o, state) }
	l.client.VerifyConnection = func(state tls.ConnectionState) error {
		if peer := state.PeerCertificates[0]; o.NoAgentServers && KindOf(peer) == Agent {
			return fmt.Errorf("the certificate for %q was issued to a client agent, not a member", peer.Subject.CommonName)
		}
		return check(state)
	}
	switch {
	case o.VerifyClients && o.Tolerate != nil:
		l.server.ClientAuth = tls.RequestClientCert
		l.server.VerifyConnection = func(state tls.ConnectionState) error {
			err := l.verifyClient(state.PeerCertificates)
			if err == nil {
				err = check(state)
			}
			if err != nil {
				o.Tolerate(err)
			}
			return nil
		}
	case o.VerifyClients:
		l.server.ClientAuth, l.server.ClientCAs, l.server.VerifyConnection = tls.RequireAndVerifyClientCert, l.authorities, check
	}
	l.client.RootCAs, l.client.InsecureSkipVerify = l.authorities, o.TrustAnyServer
	if l.certificate == nil {
		return
	}
	l.server.Certificates = []tls.Certificate{*l.certificate}
	// Always the same one: package tls would send none if the server lists other authorities, and the server's
	// error would not say why.
	l.client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return l.certificate, nil }
}

// checkPeer applies the rules that package tls does not know to the other side's certificate.
func (l *loaded) checkPeer(o *Options, state tls.ConnectionState) error {
	peer := state.PeerCertificates[0]
	switch name := peer.Subject.CommonName; {
	case o.AllowedName != "" && name != o.AllowedName:
		return fmt.Errorf("the certificate was issued to %q, but only %q is allowed", name, o.AllowedName)
	case o.Members && !allows(peer, x509.ExtKeyUsageServerAuth):
		return fmt.Errorf("the certificate for %q is valid only for client authentication, but members also need server authentication", name)
	}
	return l.revoked.check(state)
}

// verifyClient does what package tls does for tls.RequireAndVerifyClientCert.
func (l *loaded) verifyClient(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("the client did not provide a certificate")
	}
	o := x509.VerifyOptions{Roots: l.authorities, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err
}

// makeCertificate returns a new certificate that signs itself.
func makeCertificate() (*tls.Certificate, error) {
	issued, err := SelfSigned(nil)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(issued.Certificate, issued.Key)
	return &pair, err
}

// readCertificate reads a certificate chain with its key.
func readCertificate(certFile, keyFile string) (*tls.Certificate, []*x509.Certificate, error) {
	certificate, err := readFile(certFile)
	if err != nil {
		return nil, nil, err
	}
	key, err := readFile(keyFile)
	if err != nil {
		return nil, nil, err
	}
	chain, err := parseCertificates(certFile, certificate)
	if err != nil {
		return nil, nil, err
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, nil, fmt.Errorf("%s and %s: %w; specify a PEM certificate and its matching private key", certFile, keyFile, err)
	}
	return &pair, chain, nil
}

// checkValidity checks that a certificate is valid now.
func checkValidity(file string, c *x509.Certificate) error {
	switch now := time.Now(); {
	case now.After(c.NotAfter):
		return fmt.Errorf("%s: the certificate expired at %s; renew it with \"holdfast cert renew\", or replace it", file, c.NotAfter.Format(time.RFC3339))
	case now.Before(c.NotBefore):
		return fmt.Errorf("%s: the certificate is not valid before %s; check this machine's clock", file, c.NotBefore.Format(time.RFC3339))
	}
	return nil
}

// maxFileBytes is the largest file that is read. A bundle of all public authorities has 250 KiB.
const maxFileBytes = 4 << 20

func readFile(name string) ([]byte, error) {
	info, err := os.Stat(name)
	if err == nil && info.Size() > maxFileBytes {
		return nil, fmt.Errorf("%s: file is larger than %d bytes; specify a PEM file", name, maxFileBytes)
	}
	var content []byte
	if err == nil {
		content, err = os.ReadFile(name)
	}
	var at *os.PathError
	if errors.As(err, &at) {
		return nil, fmt.Errorf("%s: %w; specify a file that this process can read", name, at.Err)
	}
	return content, err
}
