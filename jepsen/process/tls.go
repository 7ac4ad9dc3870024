package process

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
)

// IssueCertificates runs the holdfast executable to create a CA in dir, a certificate for user, and one for each list of
// arguments to "holdfast cert issue". It returns the user's configuration.
func IssueCertificates(ctx context.Context, holdfast, dir, user string, nodes ...[]string) (*tls.Config, error) {
	if err := Command(ctx, holdfast, "", "", "cert", "init", "--dir", dir); err != nil {
		return nil, err
	}
	for _, args := range append([][]string{{user}}, nodes...) {
		if err := Command(ctx, holdfast, "", "", slices.Concat([]string{"cert", "issue", "--dir", dir}, args)...); err != nil {
			return nil, err
		}
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, err
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, user+".crt"), filepath.Join(dir, user+".key"))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	config.RootCAs.AppendCertsFromPEM(ca)
	return config, nil
}

// TLSFlags returns the flags with which a node presents the named certificate in dir to clients and peers.
func TLSFlags(dir, name string) (flags []string) {
	for _, prefix := range []string{"--", "--peer-"} {
		flags = append(flags,
			prefix+"cert-file", filepath.Join(dir, name+".crt"),
			prefix+"key-file", filepath.Join(dir, name+".key"),
			prefix+"trusted-ca-file", filepath.Join(dir, "ca.crt"))
	}
	return flags
}
