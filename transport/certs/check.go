package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Expiry describes when a certificate in one of a store's files expires.
type Expiry struct {
	File string
	// Name is the common name of the certificate that expires.
	Name     string
	NotAfter time.Time
}

// Expiries returns the expiry times of the certificate and CA files in use. For the certificate file, it reports the
// earliest expiry in the chain. For the CA file, which keeps old CAs during a rotation, it reports the latest expiry
// among the chain's issuers, or among all CAs if none is an issuer.
func (s *Store) Expiries() (list []Expiry) {
	l := s.now()
	if s.options.CertFile != "" {
		list = append(list, expiryOf(s.options.CertFile, slices.MinFunc(l.chain, byExpiry)))
	}
	if l.lastAuthority != nil {
		list = append(list, expiryOf(s.options.CAFile, l.lastAuthority))
	}
	return list
}

func expiryOf(file string, c *x509.Certificate) Expiry {
	return Expiry{File: file, Name: c.Subject.CommonName, NotAfter: c.NotAfter}
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// lastToExpire selects the CA that Expiries reports.
func lastToExpire(trusted, chain []*x509.Certificate) *x509.Certificate {
	issuers := slices.DeleteFunc(slices.Clone(trusted), func(a *x509.Certificate) bool {
		return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
			return string(c.RawIssuer) == string(a.RawSubject)
		})
	})
	if len(issuers) == 0 {
		issuers = trusted
	}
	return slices.MaxFunc(issuers, byExpiry)
}

// Check returns an error if a peer with the same options would reject the certificates in use.
func (s *Store) Check() error {
	l := s.now()
	o := &s.options
	var expired error
	for _, e := range s.Expiries() {
		if time.Now().After(e.NotAfter) {
			expired = errors.Join(expired, fmt.Errorf("%s: the certificate for %q expired at %s; replace it",
				e.File, e.Name, e.NotAfter.Format(time.RFC3339)))
		}
	}
	if err := errors.Join(expired, l.checkPurpose(o)); err != nil || !o.Members || l.chain == nil {
		return err
	}
	err := l.verifyClient(l.chain)
	if err == nil {
		err = l.checkClient(o, tls.ConnectionState{PeerCertificates: l.chain})
	}
	if err != nil {
		return fmt.Errorf(
			"%s: certificate verification against the CA in %s failed: %w; use a valid certificate from that CA",
			o.CertFile, o.CAFile, err)
	}
	return nil
}

// checkPurpose checks that the store's certificate has the required extended key usages and is valid for o.Hosts.
func (l *loaded) checkPurpose(o *Options) error {
	if l.chain == nil {
		return nil
	}
	leaf := l.chain[0]
	const advice = `issue a new certificate with "holdfast cert issue NAME HOST..."`
	switch {
	case len(o.Hosts) > 0 && !allows(leaf, x509.ExtKeyUsageServerAuth):
		return fmt.Errorf(
			"%s: the certificate is not valid for server authentication (missing serverAuth extended key usage); %s",
			o.CertFile, advice)
	case o.Dials && !allows(leaf, x509.ExtKeyUsageClientAuth):
		return fmt.Errorf("%s: the certificate is not valid for client authentication (missing clientAuth extended key usage), which peer connections require; %s",
			o.CertFile, advice)
	}
	for _, host := range o.Hosts {
		host, _, _ = strings.Cut(host, "%")
		if leaf.VerifyHostname(host) != nil {
			return fmt.Errorf("%s: the certificate is not valid for the advertised host %s (valid for %v); %s, or advertise a host listed in the certificate",
				o.CertFile, host, hostsOf(leaf), advice)
		}
	}
	return nil
}

// allows reports whether a certificate permits an extended key usage. A certificate that lists no usages permits all.
func allows(c *x509.Certificate, usage x509.ExtKeyUsage) bool {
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
