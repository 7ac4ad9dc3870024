package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// decodePEM returns all blocks of a PEM file and the text outside them. Unlike pem.Decode, it returns an error for a
// malformed block.
func decodePEM(name string, content []byte) (blocks []*pem.Block, outsideText []byte, err error) {
	beginMarker := []byte("-----BEGIN")
	for {
		block, rest := pem.Decode(content)
		if block == nil {
			outsideText = append(outsideText, content...)
			break
		}
		// pem.Decode silently skips whatever precedes the block that it returns, including malformed blocks.
		consumed := content[:len(content)-len(rest)]
		blockStart := bytes.LastIndex(consumed, beginMarker)
		outsideText = append(outsideText, content[:blockStart]...)
		blocks = append(blocks, block)
		content = rest
	}
	if bytes.Contains(outsideText, beginMarker) || bytes.Contains(outsideText, []byte("-----END")) {
		return nil, nil, fmt.Errorf("%s: a PEM block is damaged or truncated; replace the file", name)
	}
	return blocks, outsideText, nil
}

// isText reports whether b has no control characters other than white space. DER data always contains control
// characters.
func isText(b []byte) bool {
	for _, c := range b {
		isSpace := '\t' <= c && c <= '\r'
		if c < ' ' && !isSpace {
			return false
		}
	}
	return true
}

func readAuthorities(name string) ([]*x509.Certificate, error) {
	content, err := ReadFile(name)
	if err != nil {
		return nil, err
	}
	return parseCertificates(name, content)
}

// parseCertificates returns the certificates in a PEM file, which must contain at least one. Comments and private keys
// are common in bundles and are ignored.
func parseCertificates(name string, content []byte) (certificates []*x509.Certificate, err error) {
	blocks, outsideText, err := decodePEM(name, content)
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		if strings.HasSuffix(block.Type, "PRIVATE KEY") || strings.HasSuffix(block.Type, "PARAMETERS") {
			continue
		}
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("%s: unexpected PEM block of type %q; remove it from this file", name, block.Type)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w; replace the file", name, err)
		}
		certificates = append(certificates, c)
	}
	switch {
	case certificates == nil:
		return nil, fmt.Errorf("%s: no certificate found; specify a PEM file that contains BEGIN CERTIFICATE", name)
	case !isText(outsideText):
		return nil, fmt.Errorf("%s: found binary data outside the PEM blocks; convert all certificates to PEM", name)
	}
	return certificates, nil
}

// revocationList is a set of revoked certificates.
type revocationList map[certificateID]bool

type certificateID struct{ issuer, serial string }

// ErrRevoked indicates a certificate that is on a revocation list.
var ErrRevoked = errors.New("the certificate is revoked")

// readRevocations reads all CRLs in a file. Each must be signed by one of the given CAs.
func readRevocations(name string, authorities []*x509.Certificate) (revocationList, error) {
	lists, err := parseRevocations(name)
	if err != nil {
		return nil, err
	}
	for _, list := range lists {
		isSigner := func(ca *x509.Certificate) bool { return list.CheckSignatureFrom(ca) == nil }
		if !slices.ContainsFunc(authorities, isSigner) {
			return nil, fmt.Errorf(
				"%s: the CRL issued by %q is not signed by a trusted CA; remove it, or add its issuer to the CA file",
				name, list.Issuer)
		}
	}
	return revokedIn(lists), nil
}

func revokedIn(lists []*x509.RevocationList) revocationList {
	revoked := revocationList{}
	for _, list := range lists {
		for _, entry := range list.RevokedCertificateEntries {
			revoked[certificateID{issuer: string(list.RawIssuer), serial: entry.SerialNumber.String()}] = true
		}
	}
	return revoked
}

// parseRevocations returns the CRLs in a PEM or concatenated DER file, which must contain at least one. Any other
// content is an error, because it could be a CRL that would be silently ignored.
func parseRevocations(name string) ([]*x509.RevocationList, error) {
	der, err := readRevocationsDER(name)
	if err != nil {
		return nil, err
	}

	var lists []*x509.RevocationList
	for { // runs at least once, so that an empty file is an error
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, fmt.Errorf("%s: CRL %d: %w; specify a file that contains only certificate revocation lists (CRLs), either all PEM or all DER",
				name, len(lists)+1, err)
		}
		lists = append(lists, list)
		der = der[len(list.Raw):]
		if len(der) == 0 {
			return lists, nil
		}
	}
}

// readRevocationsDER returns the content of a CRL file as concatenated DER, converting it from PEM if necessary.
func readRevocationsDER(name string) ([]byte, error) {
	content, err := ReadFile(name)
	if err != nil {
		return nil, err
	}
	if !isText(content) {
		return content, nil // already DER
	}

	blocks, outside, err := decodePEM(name, content)
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(outside)) > 0 {
		return nil, fmt.Errorf("%s: found text outside the PEM blocks; specify a file that contains only certificate revocation lists (CRLs)",
			name)
	}
	var der []byte
	for _, block := range blocks {
		der = append(der, block.Bytes...)
	}
	return der, nil
}

// check returns an error if any certificate in the peer's chains is revoked, including intermediate CAs from the local
// CA file.
func (l revocationList) check(state tls.ConnectionState) error {
	verified := slices.Concat(state.VerifiedChains...)
	for _, c := range slices.Concat(state.PeerCertificates, verified) {
		if l[certificateID{issuer: string(c.RawIssuer), serial: c.SerialNumber.String()}] {
			return fmt.Errorf("%w: %q, serial number %x", ErrRevoked, c.Subject.CommonName, c.SerialNumber)
		}
	}
	return nil
}
