package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/transport/certs"
	"holdfast/wal/durable"

	"github.com/urfave/cli/v3"
)

// renewAction implements "cert renew".
func renewAction(_ context.Context, cmd *cli.Command) error {
	if cmd.Bool("all") == cmd.Args().Present() {
		return program.Usage(cmd, "specify either a NAME or --all")
	}
	if cmd.Bool("all") {
		return renewAll(cmd)
	}
	args, err := program.Arguments(cmd, 1, 1, "NAME")
	if err != nil {
		return err
	}
	name := args[0]
	horizon := expiryHorizon(cmd, name)
	if err := renewCertificate(cmd, name, certificateLifetime(cmd, name)); err != nil {
		return err
	}
	warnOfOtherExpiries(cmd, name, horizon)
	return nil
}

// renewCertificate extends the validity of the named certificate in place. If its file is a symbolic link, the target
// is updated.
func renewCertificate(cmd *cli.Command, name string, life time.Duration) error {
	authority, err := openCA(cmd)
	if err != nil {
		return err
	}
	certPath, keyPath := certificateFiles(cmd, name)
	var until time.Time
	target, err := durable.ResolveLinks(certPath)
	if err == nil {
		until, err = authority.Renew(revocationFile(cmd), target, life)
	}
	if err != nil {
		return fmt.Errorf("cert renew: %w", err)
	}
	return printCertificate(cmd, name, certPath, keyPath, until)
}

// renewAll renews the certificates that would otherwise expire before a new one. Nodes warn only about their own
// certificates, and that warning then comes in time for all others. A failure does not stop the remaining renewals.
func renewAll(cmd *cli.Command) error {
	if _, err := openCA(cmd); err != nil {
		return err
	}
	life := certificateLifetime(cmd, "")
	expiring, unreadable := expiringCertificates(cmd, life)
	var failures []error
	for _, err := range unreadable {
		failures = append(failures, fmt.Errorf("cert renew: %w", err))
	}
	for _, c := range expiring {
		newLife := life
		if c.name == caName {
			newLife = max(life, certs.AuthorityLife)
		}
		err := renewCertificate(cmd, c.name, newLife)
		if errors.Is(err, certs.ErrOtherIssuer) {
			cmdline.Warn(cmd, "warning: %s; renew it with the CA that issued it", c)
		} else if err != nil {
			failures = append(failures, err)
		}
	}
	if len(expiring) == 0 && len(failures) == 0 {
		cmdline.Note(cmd, "No certificate expires before %s.", formatTime(time.Now().Add(life)))
	}
	return errors.Join(failures...)
}

// expiryHorizon returns how far to look ahead for other certificates when the named one is renewed. The renewal silences
// a node's warning, so it covers those that expire at about the same time: applications' certificates are often issued a
// little later than the nodes'.
func expiryHorizon(cmd *cli.Command, name string) time.Duration {
	remaining := daemoncmd.DefaultExpiryWarning
	path, _ := certificateFiles(cmd, name)
	if c, err := certs.ReadUnrevoked(revocationFile(cmd), path); err == nil && !c.IsCA { // the renewal reports any error
		remaining = max(remaining, min(time.Until(c.NotAfter), certs.CertificateLife/2))
	}
	return remaining + daemoncmd.DefaultExpiryWarning
}

// warnOfOtherExpiries lists the certificates that expire within the given time, other than the one that was just renewed.
func warnOfOtherExpiries(cmd *cli.Command, renewed string, within time.Duration) {
	expiring, unreadable := expiringCertificates(cmd, within)
	for _, err := range unreadable {
		cmdline.Warn(cmd, "warning: cannot check for expiry: %v", err)
	}
	expiring = slices.DeleteFunc(expiring, func(c expiringCertificate) bool { return c.name == renewed })
	for _, c := range expiring {
		cmdline.Warn(cmd, "warning: %s", c)
	}
	if len(expiring) > 0 {
		cmdline.Note(cmd, "To renew all certificates, repeat the command with --all instead of the name.")
	}
}

// expiringCertificate describes the file NAME.crt.
type expiringCertificate struct {
	name  string
	until time.Time
}

// String implements fmt.Stringer.
func (c expiringCertificate) String() string {
	verb := "expires"
	if time.Until(c.until) < 0 {
		verb = "expired"
	}
	return fmt.Sprintf("%s.crt %s at %s", c.name, verb, formatTime(c.until))
}

// expiringCertificates returns the certificates in the directory that expire within the given time and are not revoked.
// The CA comes first, because it limits the validity of the others.
func expiringCertificates(cmd *cli.Command, within time.Duration) (list []expiringCertificate, unreadable []error) {
	entries, err := os.ReadDir(filepath.Clean(cmd.String("dir")))
	if err != nil {
		return nil, []error{err}
	}
	names := []string{caName}
	for _, entry := range entries {
		if name, ok := strings.CutSuffix(entry.Name(), ".crt"); ok && name != caName {
			names = append(names, name)
		}
	}
	for _, name := range names {
		path, _ := certificateFiles(cmd, name)
		c, err := certs.ReadUnrevoked(revocationFile(cmd), path)
		switch {
		case errors.Is(err, certs.ErrRevoked):
		case err != nil:
			unreadable = append(unreadable, err)
		case c.IsCA && name != caName: // a bundle, or a former CA
		case time.Until(c.NotAfter) < within:
			list = append(list, expiringCertificate{name: name, until: c.NotAfter})
		}
	}
	return list, unreadable
}
