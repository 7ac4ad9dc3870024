package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/wal/durable"
)

const (
	// AuthorityLife is the default lifetime of a CA.
	AuthorityLife = 10 * 365 * 24 * time.Hour
	// CertificateLife is the default lifetime of other certificates.
	CertificateLife = 365 * 24 * time.Hour
	// maxClockSkew is how far certificates are backdated to allow for slow clocks.
	maxClockSkew = time.Hour
)

// Authority is a certificate authority (CA).
type Authority struct {
	certificate *x509.Certificate
	key         crypto.Signer
}

// Issued holds a newly issued certificate and its key, both PEM-encoded.
type Issued struct {
	Certificate, Key []byte
	Until            time.Time // expiry time
}

// NewAuthority creates a CA. A random suffix is added to name to distinguish CAs in messages.
func NewAuthority(name string, life time.Duration) (Issued, error) {
	template := newTemplate(name, life)
	template.Subject.CommonName += fmt.Sprintf(" %x", template.SerialNumber.Bytes()[:4])
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	template.ExtKeyUsage = nil
	return issue(template, nil, nil)
}

// OpenAuthority loads a CA from its files. It accepts an expired CA, so that the CA can be renewed.
func OpenAuthority(certFile, keyFile string) (*Authority, error) {
	pair, _, err := readCertificate(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok || !pair.Leaf.IsCA {
		return nil, fmt.Errorf(`%s: not a CA certificate; create a CA with "holdfast cert init"`, certFile)
	}
	return &Authority{certificate: pair.Leaf, key: key}, nil
}

// Kind is the purpose of a certificate. It is stored as an organizational unit (OU) of the subject.
type Kind string

// The kinds of certificates.
const (
	// User is any certificate without one of the other OUs. The peer port treats it as a member certificate if it
	// allows server authentication, as member certificates from external CAs do.
	User Kind = ""
	// Member permits everything on the peer port, and never identifies a user.
	Member Kind = "holdfast-member"
	// Agent permits only gossip and status queries on the peer port, and never identifies a user.
	Agent Kind = "holdfast-agent"
)

// KindOf returns the kind in c's organizational units, or User if there is none. Agent takes precedence over Member.
func KindOf(c *x509.Certificate) Kind {
	for _, kind := range []Kind{Agent, Member} {
		if slices.Contains(c.Subject.OrganizationalUnit, string(kind)) {
			return kind
		}
	}
	return User
}

// Issue issues a certificate with the given common name. It always allows client authentication, and also server
// authentication for any DNS names or IP addresses in hosts. It expires after life or with the CA, whichever is
// earlier.
func (a *Authority) Issue(kind Kind, name string, hosts []string, life time.Duration) (_ Issued, err error) {
	template := newTemplate(name, life)
	if kind != User {
		template.Subject.OrganizationalUnit = []string{string(kind)}
	}
	if template.NotAfter, err = a.limit(template.NotAfter); err != nil {
		return Issued{}, err
	}
	template.addHosts(hosts)
	return issue(template, a.certificate, a.key)
}

// limit caps notAfter at the CA's expiry time. It returns an error if the CA is expired or not yet valid.
func (a *Authority) limit(notAfter time.Time) (time.Time, error) {
	if notAfter.After(a.certificate.NotAfter) {
		notAfter = a.certificate.NotAfter
	}
	return notAfter, checkValidity("the CA", a.certificate)
}

// SelfSigned creates a self-signed server certificate for hosts.
func SelfSigned(hosts []string, life time.Duration) (Issued, error) {
	template := newTemplate("holdfast", life)
	template.addHosts(hosts)
	return issue(template, nil, nil)
}

// renewBefore is how long before expiry a self-signed certificate is replaced.
const renewBefore = 30 * 24 * time.Hour

// Covers reports whether certFile and keyFile hold a key pair that is valid for all hosts and is not due for renewal.
func Covers(certFile, keyFile string, hosts []string) bool {
	pair, _, err := readCertificate(certFile, keyFile)
	return err == nil && checkValidity(certFile, pair.Leaf) == nil && time.Until(pair.Leaf.NotAfter) > renewBefore &&
		!slices.ContainsFunc(hosts, func(h string) bool { return pair.Leaf.VerifyHostname(h) != nil })
}

// template is a certificate before it is signed.
type template struct{ x509.Certificate }

func newTemplate(name string, life time.Duration) *template {
	serial := make([]byte, 16)
	_, _ = rand.Read(serial) // never fails
	serial[0] &= 0x7f
	now := time.Now()
	return &template{Certificate: x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial), Subject: pkix.Name{CommonName: name},
		NotBefore: now.Add(-maxClockSkew), NotAfter: now.Add(life), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}}
}

func (t *template) addHosts(hosts []string) {
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	if len(hosts) > 0 {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
}

// issue generates a key and signs a certificate for it. If parent is nil, the certificate is self-signed.
func issue(t *template, parent *x509.Certificate, signer crypto.Signer) (Issued, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Issued{}, fmt.Errorf("generate key: %w", err)
	}
	if parent == nil {
		parent = &t.Certificate
		signer = key
	}
	certificate, err := x509.CreateCertificate(rand.Reader, &t.Certificate, parent, key.Public(), signer)
	if err != nil {
		return Issued{}, fmt.Errorf("sign the certificate: %w", err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Issued{}, fmt.Errorf("encode the key: %w", err)
	}
	return Issued{
		Certificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		Key:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
		Until:       t.NotAfter,
	}, nil
}

// Save writes the certificate and key to new files. The key is readable only by its owner. Save never overwrites a
// file.
func (i Issued) Save(certFile, keyFile string) error {
	if err := writeNew(keyFile, i.Key, 0o600); err != nil {
		return err
	}
	if err := writeNew(certFile, i.Certificate, 0o644); err != nil {
		return errors.Join(err, os.Remove(keyFile))
	}
	return nil
}

func writeNew(name string, content []byte, mode os.FileMode) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s: file already exists; remove it first, or choose another directory", name)
	}
	if err != nil {
		return fmt.Errorf("%w; choose a writable directory", err)
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Sync(), f.Close(), durable.SyncDir(filepath.Dir(name))); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), os.Remove(name))
	}
	return nil
}
