//go:build gate

package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// certificateCommand is "certificate NAME FROM UNTIL server|client|both|ca". It writes NAME.crt and NAME.key for
// 127.0.0.1, signed by ca.crt, or self-signed for "ca". FROM and UNTIL are durations from now.
func certificateCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 4 {
		ts.Fatalf("usage: certificate NAME FROM UNTIL server|client|both|ca")
	}
	at := func(text string) time.Time {
		d, err := time.ParseDuration(text)
		ts.Check(err)
		return time.Now().Add(d)
	}
	public, private, err := ed25519.GenerateKey(nil)
	ts.Check(err)
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: args[0]},
		NotBefore:             at(args[1]),
		NotAfter:              at(args[2]),
		IPAddresses:           []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA:                  args[3] == "ca",
		BasicConstraintsValid: true,
		ExtKeyUsage: map[string][]x509.ExtKeyUsage{
			"server": {x509.ExtKeyUsageServerAuth},
			"client": {x509.ExtKeyUsageClientAuth},
		}[args[3]],
	}
	ca := tls.Certificate{Leaf: template, PrivateKey: private}
	if !template.IsCA {
		ca, err = tls.LoadX509KeyPair(ts.MkAbs("ca.crt"), ts.MkAbs("ca.key"))
		ts.Check(err)
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, public, ca.PrivateKey)
	ts.Check(err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]+".key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	ts.Check(os.WriteFile(ts.MkAbs(args[0]+".crt"),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o600))
}
