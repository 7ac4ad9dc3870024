package certs

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"holdfast/wal/durable"
)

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
	old := chain[0]
	t := newTemplate("", life)
	parent := a.certificate
	next := *old
	next.SerialNumber = t.SerialNumber
	next.NotBefore = t.NotBefore
	next.NotAfter = t.NotAfter
	if old.Equal(a.certificate) {
		parent = &next
	} else if next.NotAfter, err = a.limit(next.NotAfter); err != nil {
		return time.Time{}, err
	} else if err := keepReplaced(listFile, certFile, old); err != nil {
		return time.Time{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &next, parent, old.PublicKey, a.key)
	if err != nil {
		return time.Time{}, fmt.Errorf("sign the certificate: %w", err)
	}
	chain[0] = &x509.Certificate{Raw: der}
	return next.NotAfter, replace(certFile, encodeCertificates(chain))
}

// keepReplaced saves old, which is about to be renewed, in the replacedSuffix file. It fails if old is revoked in
// listFile.
func keepReplaced(listFile, certFile string, old *x509.Certificate) error {
	lists, err := parseRevocations(listFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := revokedIn(lists).check(tls.ConnectionState{PeerCertificates: []*x509.Certificate{old}}); err != nil {
		return fmt.Errorf("%s: %w; remove the certificate and key files, and issue a new certificate", certFile, err)
	}
	replaced, err := readReplaced(certFile, old)
	if err != nil {
		return err
	}
	return replace(certFile+replacedSuffix, encodeCertificates(replaced))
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
		return nil, fmt.Errorf("%s: the certificate was not issued by this CA: %w; use the CA that issued it",
			certFile, err)
	}
	return chain, nil
}

func encodeCertificates(list []*x509.Certificate) (content []byte) {
	for _, c := range list {
		content = append(content, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return content
}

// replace atomically and durably replaces a world-readable file. Concurrent readers see either the old or the new
// content.
func replace(name string, content []byte) error {
	next := name + ".new"
	if err := writeNew(next, content, 0o644); err != nil {
		return err
	}
	if err := os.Rename(next, name); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(name))
}
