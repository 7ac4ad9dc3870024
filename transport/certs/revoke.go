package certs

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"os"
	"time"
)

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
	list := &x509.RevocationList{Number: big.NewInt(0), ThisUpdate: time.Now(), NextUpdate: a.certificate.NotAfter}
	var others []byte // CRLs from other CAs are preserved
	if _, err := os.Stat(listFile); !errors.Is(err, fs.ErrNotExist) {
		lists, err := parseRevocations(listFile)
		if err != nil {
			return err
		}
		for _, old := range lists {
			if old.CheckSignatureFrom(a.certificate) != nil {
				others = append(others, encodeList(old.Raw)...)
				continue
			}
			list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, old.RevokedCertificateEntries...)
			if old.Number != nil && old.Number.Cmp(list.Number) > 0 {
				list.Number = old.Number
			}
		}
	}
	list.Number = new(big.Int).Add(list.Number, big.NewInt(1))
	for _, c := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{
			SerialNumber:   c.SerialNumber,
			RevocationTime: list.ThisUpdate,
		})
	}
	content, err := x509.CreateRevocationList(rand.Reader, list, a.certificate, a.key)
	if err != nil {
		return fmt.Errorf("sign the certificate revocation list: %w", err)
	}
	return replace(listFile, append(encodeList(content), others...))
}

func encodeList(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
}
