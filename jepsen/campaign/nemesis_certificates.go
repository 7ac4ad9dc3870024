//go:build linux

package campaign

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"

	"holdfast/jepsen/process"
)

// renewCertificates replaces the certificates of the running members, and waits until each presents its new one.
func renewCertificates(ctx context.Context, in *injection) error {
	in.describe("renew the certificates of %v", names(in.members()))
	return each(in.members(), func(n *node) error {
		if err := in.runCertCommand(ctx, "renew", n.Name); err != nil {
			return err
		}
		if !in.cfg.holdfast() {
			return nil // until it restarts, etcd presents the old certificate to clients that connect by IP address
		}
		renewed, err := tls.LoadX509KeyPair(in.file(n.Name+".crt"), in.file(n.Name+".key"))
		if err != nil {
			return err
		}
		return retryV3(ctx, func(ctx context.Context) error {
			conn, err := in.dial(ctx, process.Addr(n.ClientURL))
			if err != nil {
				return err
			}
			defer conn.Close()
			if !bytes.Equal(conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Raw, renewed.Certificate[0]) {
				return fmt.Errorf("%s presents its old certificate", n.Name)
			}
			return nil
		})
	})
}
