package program

import (
	"crypto/tls"
	"errors"

	"github.com/urfave/cli/v3"

	"holdfast/transport/certs"
)

// ClientTLS returns a TLS configuration with the files specified by --cert-file, --key-file and --ca-file.
func ClientTLS(cmd *cli.Command) (*tls.Config, error) {
	o := certs.Options{CertFile: cmd.String("cert-file"), KeyFile: cmd.String("key-file"), CAFile: cmd.String("ca-file")}
	if (o.CertFile == "") != (o.KeyFile == "") {
		return nil, errors.New("--cert-file and --key-file must be specified together")
	}
	store, err := certs.Open(o)
	if err != nil {
		return nil, err
	}
	return store.Client(), nil
}
