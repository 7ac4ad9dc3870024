package certs

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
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

// ErrOtherIssuer indicates a certificate that an [Authority] cannot renew or revoke.
var ErrOtherIssuer = errors.New("the certificate was not issued by this CA")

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
func (a *Authority) Issue(kind Kind, name string, hosts []string, life time.Duration) (Issued, error) {
	template := newTemplate(name, life)
	if kind != User {
		template.Subject.OrganizationalUnit = []string{string(kind)}
	}
	notAfter, err := a.capExpiry(template.NotAfter)
	if err != nil {
		return Issued{}, err
	}
	template.NotAfter = notAfter
	template.addHosts(hosts)
	return issue(template, a.certificate, a.key)
}

// capExpiry caps notAfter at the CA's expiry time. It returns an error if the CA is expired or not yet valid.
func (a *Authority) capExpiry(notAfter time.Time) (time.Time, error) {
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
	if err != nil {
		return false
	}
	if checkValidity(certFile, pair.Leaf) != nil || time.Until(pair.Leaf.NotAfter) <= renewBefore {
		return false
	}
	for _, host := range hosts {
		if pair.Leaf.VerifyHostname(host) != nil {
			return false
		}
	}
	return true
}

// template is a certificate before it is signed.
type template struct{ x509.Certificate }

// newTemplate returns the template of a client certificate with a random serial number, which expires after life.
func newTemplate(name string, life time.Duration) *template {
	serial := make([]byte, 16)
	_, _ = rand.Read(serial) // never fails
	serial[0] &= 0x7f        // clear the top bit, so that DER needs no extra byte to mark the number as positive
	now := time.Now()
	return &template{Certificate: x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    now.Add(-maxClockSkew),
		NotAfter:     now.Add(life),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}}
}

// addHosts makes the certificate valid for the given DNS names and IP addresses. If there are any, it also allows
// server authentication.
func (t *template) addHosts(hosts []string) {
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, host)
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

// writeNew durably writes a file that must not exist yet. If the write fails, it removes the incomplete file.
func writeNew(name string, content []byte, mode os.FileMode) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s: file already exists; remove it first, or choose another directory", name)
	}
	if err != nil {
		return fmt.Errorf("%w; choose a writable directory", err)
	}
	_, err = f.Write(content)
	err = errors.Join(err, f.Sync(), f.Close())
	err = errors.Join(err, durable.SyncDir(filepath.Dir(name)))
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), os.Remove(name))
	}
	return nil
}

// replacedSuffix is appended to a certificate's file name to form the name of the file that stores its previous
// versions. All versions share one key, so Revoke revokes them together.
const replacedSuffix = ".replaced"

// Renew replaces certFile with a certificate that expires after life or with the CA, whichever is earlier, and returns
// the new expiry time. The key, subject and hosts are unchanged, so only this file has to be distributed. certFile can
// be expired or be the CA's own certificate. Renew rejects a certificate that is revoked in listFile, if that file
// exists.
func (a *Authority) Renew(listFile, certFile string, life time.Duration) (time.Time, error) {
	chain, err := a.readIssued(certFile)
	if err != nil {
		return time.Time{}, err
	}
	if err := checkNoKey(certFile); err != nil {
		return time.Time{}, err
	}
	old := chain[0]

	// Copy the old certificate, and take only the serial number and the validity period from a new template.
	fresh := newTemplate("", life)
	renewed := *old
	renewed.SerialNumber = fresh.SerialNumber
	renewed.NotBefore = fresh.NotBefore
	renewed.NotAfter = fresh.NotAfter

	parent := a.certificate
	if old.Equal(a.certificate) {
		parent = &renewed // the CA's own certificate is self-signed
	} else {
		renewed.NotAfter, err = a.capExpiry(renewed.NotAfter)
		if err != nil {
			return time.Time{}, err
		}
		if err := keepReplaced(listFile, certFile); err != nil {
			return time.Time{}, err
		}
	}

	der, err := x509.CreateCertificate(rand.Reader, &renewed, parent, old.PublicKey, a.key)
	if err != nil {
		return time.Time{}, fmt.Errorf("sign the certificate: %w", err)
	}
	chain[0] = &x509.Certificate{Raw: der}
	return renewed.NotAfter, replaceFile(certFile, encodeCertificates(chain))
}

// ReadUnrevoked returns the first certificate in certFile. The error wraps [ErrRevoked] if the certificate is revoked in
// listFile, which need not exist.
func ReadUnrevoked(listFile, certFile string) (*x509.Certificate, error) {
	chain, err := readAuthorities(certFile)
	if err != nil {
		return nil, err
	}
	lists, err := parseRevocations(listFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// Apply the revocation check of a handshake, as if a peer had presented the certificate.
	state := tls.ConnectionState{PeerCertificates: chain[:1]}
	if err := revokedIn(lists).check(state); err != nil {
		return nil, fmt.Errorf("%s: %w; remove the certificate and key files, and issue a new certificate", certFile, err)
	}
	return chain[0], nil
}

// checkNoKey returns an error if certFile also contains a private key, which rewriting the file would lose.
func checkNoKey(certFile string) error {
	content, err := ReadFile(certFile)
	if err != nil {
		return err
	}
	if bytes.Contains(content, []byte("PRIVATE KEY-----")) {
		return fmt.Errorf("%s: the file also contains a private key; move the key to its own file", certFile)
	}
	return nil
}

// keepReplaced saves the certificate in certFile, which is about to be renewed, in the replacedSuffix file. It fails if
// the certificate is revoked in listFile.
func keepReplaced(listFile, certFile string) error {
	old, err := ReadUnrevoked(listFile, certFile)
	if err != nil {
		return err
	}
	replaced, err := readReplaced(certFile, old)
	if err != nil {
		return err
	}
	return replaceFile(certFile+replacedSuffix, encodeCertificates(replaced))
}

// readReplaced returns current, the certificate in certFile, and its predecessors with the same key.
func readReplaced(certFile string, current *x509.Certificate) ([]*x509.Certificate, error) {
	earlier, err := readAuthorities(certFile + replacedSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	list := []*x509.Certificate{current}
	for _, c := range earlier {
		if string(c.RawSubjectPublicKeyInfo) == string(current.RawSubjectPublicKeyInfo) {
			list = append(list, c)
		}
	}
	return list, nil
}

// readIssued reads the chain in certFile and verifies that its first certificate was signed by this CA.
func (a *Authority) readIssued(certFile string) ([]*x509.Certificate, error) {
	chain, err := readAuthorities(certFile)
	if err != nil {
		return nil, err
	}
	if err := chain[0].CheckSignatureFrom(a.certificate); err != nil {
		return nil, fmt.Errorf("%s: %w: %w; use the CA that issued it", certFile, ErrOtherIssuer, err)
	}
	return chain, nil
}

func encodeCertificates(list []*x509.Certificate) (content []byte) {
	for _, c := range list {
		content = append(content, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return content
}

// replaceFile atomically and durably replaces a world-readable file. Concurrent readers see either the old or the new
// content.
func replaceFile(name string, content []byte) error {
	next := name + ".new"
	if err := writeNew(next, content, 0o644); err != nil {
		return err
	}
	if err := os.Rename(next, name); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(name))
}

// Revoke adds the certificate in certFile, and its predecessors with the same key, to the CRL in listFile. It creates
// listFile if necessary.
func (a *Authority) Revoke(listFile, certFile string) error {
	chain, err := a.readIssued(certFile)
	if err != nil {
		return err
	}
	revoked, err := readReplaced(certFile, chain[0])
	if err != nil {
		return err
	}
	list, otherListsPEM, err := a.nextRevocationList(listFile)
	if err != nil {
		return err
	}

	for _, c := range revoked {
		entry := x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: list.ThisUpdate}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, a.certificate, a.key)
	if err != nil {
		return fmt.Errorf("sign the certificate revocation list: %w", err)
	}
	return replaceFile(listFile, append(encodeList(der), otherListsPEM...))
}

// nextRevocationList returns an unsigned CRL that supersedes this CA's CRLs in listFile: it has all of their entries,
// and a higher number. It also returns the file's CRLs from other CAs, which must be preserved. listFile need not
// exist.
func (a *Authority) nextRevocationList(listFile string) (next *x509.RevocationList, otherListsPEM []byte, err error) {
	next = &x509.RevocationList{ThisUpdate: time.Now(), NextUpdate: a.certificate.NotAfter}
	var existing []*x509.RevocationList
	if _, statErr := os.Stat(listFile); !errors.Is(statErr, fs.ErrNotExist) {
		existing, err = parseRevocations(listFile)
		if err != nil {
			return nil, nil, err
		}
	}

	highestNumber := big.NewInt(0)
	for _, list := range existing {
		signedByThisCA := list.CheckSignatureFrom(a.certificate) == nil
		if !signedByThisCA {
			otherListsPEM = append(otherListsPEM, encodeList(list.Raw)...)
			continue
		}
		next.RevokedCertificateEntries = append(next.RevokedCertificateEntries, list.RevokedCertificateEntries...)
		if list.Number != nil && list.Number.Cmp(highestNumber) > 0 {
			highestNumber = list.Number
		}
	}
	next.Number = new(big.Int).Add(highestNumber, big.NewInt(1))
	return next, otherListsPEM, nil
}

func encodeList(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
}
