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

// Revoke adds a certificate to the authority's list of revoked ones, or begins that list.
func (a *Authority) Revoke(listFile, certFile string) error {
	revoked, err := readAuthorities(certFile)
	if err != nil {
		return err
	}
	if err := revoked[0].CheckSignatureFrom(a.certificate); err != nil {
		return fmt.Errorf("%s: not a certificate of this authority: %w; only its own can be revoked", certFile, err)
	}
	list := &x509.RevocationList{Number: big.NewInt(0), ThisUpdate: time.Now(), NextUpdate: a.certificate.NotAfter}
	var others []byte // the lists of other authorities stay as they are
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
	list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
		x509.RevocationListEntry{SerialNumber: revoked[0].SerialNumber, RevocationTime: list.ThisUpdate})
	content, err := x509.CreateRevocationList(rand.Reader, list, a.certificate, a.key)
	if err != nil {
		return fmt.Errorf("sign the list of revoked certificates: %w", err)
	}
	// A member that reads the file at this moment gets the old or the new list.
	next := listFile + ".new"
	if err := writeNew(next, append(encodeList(content), others...), 0o644); err != nil {
		return err
	}
	return os.Rename(next, listFile)
}

func encodeList(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
}
