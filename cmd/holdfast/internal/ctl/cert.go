package ctl

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/render"
	"holdfast/transport/certs"
	"holdfast/wal/durable"

	"github.com/urfave/cli/v3"
)

// caName is the base name of the CA's files.
const caName = "ca"

// certCommand returns the commands that create certificates, for users without an existing CA.
func certCommand() *cli.Command {
	dir := &cli.StringFlag{Name: "dir", Value: ".", Usage: "certificate `DIRECTORY`", Local: true}
	return &cli.Command{
		Name: "cert", Category: cmdline.CategoryLocal,
		Usage: "manage TLS certificates",
		Description: "\"holdfast cert init\" creates a certificate authority (CA) for a cluster. Keep its key on\n" +
			"one secure machine, and run \"holdfast cert issue\" on that machine for each node and client.",
		Commands: []*cli.Command{
			{
				Name:  "init",
				Usage: "create a certificate authority (ca.crt and ca.key)",
				Flags: []cli.Flag{dir, daysFlag("3650")},
				Action: func(_ context.Context, cmd *cli.Command) error {
					issued, err := certs.NewAuthority("holdfast authority", certificateLifetime(cmd, caName))
					return saveCertificate(cmd, caName, issued, err)
				},
			},
			{
				Name: "issue", Usage: "issue a certificate (NAME.crt and NAME.key)", ArgsUsage: "NAME [HOST...]",
				Flags: []cli.Flag{
					dir,
					daysFlag("365"),
					&cli.BoolFlag{
						Name:  "agent",
						Usage: "issue a client agent certificate, which cannot act as a member",
						Local: true,
					},
				},
				Description: "If no hosts are given, a client certificate is issued for the user NAME. For a member\n" +
					"certificate, list the host names and addresses in the node's URLs. A member certificate\n" +
					"grants full control of the cluster. For a client agent, add --agent.",
				Action: issueAction,
			},
			{
				Name: "renew", Usage: "extend the validity of NAME.crt, or of all certificates", ArgsUsage: "[NAME]",
				Flags: []cli.Flag{
					dir,
					daysFlag("365, or 3650 for ca"),
					&cli.BoolFlag{
						Name:  "all",
						Usage: "renew every certificate in the directory, unless it is revoked or already valid for longer",
						Local: true,
					},
				},
				Description: "The key, name and hosts stay the same, so copy only NAME.crt to the node, which loads it without a\n" +
					"restart. \"holdfast cert renew ca\" renews the CA; the certificates that it has issued remain valid.\n" +
					"The command also lists the other certificates in the directory that expire soon.",
				Action: renewAction,
			},
			{
				Name: "revoke", Usage: "add NAME.crt to the revocation list ca.crl",
				ArgsUsage: "NAME", Flags: []cli.Flag{dir}, Action: revokeAction,
			},
		},
	}
}

// maxDays limits --days to 100 years.
const maxDays = 36500

func daysFlag(defaultText string) cli.Flag {
	return &cmdline.NumberFlag{
		Name: "days", Usage: "validity period in `DAYS`", DefaultText: defaultText, Local: true,
		Config: cmdline.CountOf(24 * time.Hour),
		Validator: func(days uint64) error {
			if days < 1 || days > maxDays {
				return fmt.Errorf("use a number from 1 to %d", maxDays)
			}
			return nil
		},
	}
}

// certificateLifetime returns the validity period for the named certificate.
func certificateLifetime(cmd *cli.Command, name string) time.Duration {
	switch {
	case cmd.IsSet("days"):
		return time.Duration(cmd.Uint64("days")) * 24 * time.Hour
	case name == caName:
		return certs.AuthorityLife
	}
	return certs.CertificateLife
}

// issueAction implements "cert issue". It issues a user certificate if no hosts are given, and otherwise a certificate
// for a member or, with --agent, for a client agent.
func issueAction(_ context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, -1, "NAME")
	if err != nil {
		return err
	}
	name := args[0]
	isPathOrHidden := strings.ContainsAny(name, `/\`) || strings.HasPrefix(name, ".")
	if name == "" || name == caName || isPathOrHidden {
		return program.Usage(cmd, "invalid certificate name %q; use a name such as node1", name)
	}
	hosts, err := parseHosts(cmd, args[1:])
	if err != nil {
		return err
	}

	kind := certs.User
	switch {
	case cmd.Bool("agent") && len(args) == 1:
		return program.Usage(cmd, "--agent requires at least one HOST; list the addresses in the client agent's URLs")
	case cmd.Bool("agent"):
		kind = certs.Agent
	case len(args) > 1:
		kind = certs.Member
	}
	authority, err := openCA(cmd)
	if err != nil {
		return err
	}
	cert, _ := certificateFiles(cmd, name)
	if _, err := os.Stat(cert); err == nil {
		return fmt.Errorf(
			"cert issue: %s already exists; extend it with \"holdfast cert renew %s\", or remove its files first",
			cert, render.ShellWord(name))
	}
	issued, err := authority.Issue(kind, name, hosts, certificateLifetime(cmd, name))
	return saveCertificate(cmd, name, issued, err)
}

// parseHosts returns the host names and addresses in the HOST arguments, each of which is a comma-separated list.
func parseHosts(cmd *cli.Command, args []string) ([]string, error) {
	var hosts []string
	for _, list := range args {
		entries := cmdline.SplitList(list)
		if len(entries) == 0 || slices.ContainsFunc(entries, isInvalidHost) {
			return nil, program.Usage(cmd, "invalid host %q; use a host name or an address such as 10.0.0.1", list)
		}
		for _, host := range entries {
			host, _, _ = strings.Cut(strings.Trim(host, "[]"), "%") // certificates cannot contain IPv6 zones
			hosts = append(hosts, host)
		}
	}
	return hosts, nil
}

func isInvalidHost(host string) bool { return strings.ContainsAny(host, "/ ") }

// revokeAction implements "cert revoke".
func revokeAction(_ context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "NAME")
	if err != nil {
		return err
	}
	authority, err := openCA(cmd)
	if err != nil {
		return err
	}
	crlPath := revocationFile(cmd)
	certPath, _ := certificateFiles(cmd, args[0])
	crlTarget, err := durable.ResolveLinks(crlPath) // update the link's target, which members may read directly
	if err == nil {
		certPath, err = durable.ResolveLinks(certPath) // resolve links as renewCertificate does
	}
	if err == nil {
		err = authority.Revoke(crlTarget, certPath)
	}
	if err != nil {
		return fmt.Errorf("cert revoke: %w", err)
	}
	fmt.Fprintf(cmd.Root().Writer, "Revoked %s in %s; copy the revocation list to all members\n"+
		"The list takes effect only if client-crl-file and peer-crl-file refer to it; see docs/guides/tls.md\n", certPath, crlPath)
	return nil
}

func openCA(cmd *cli.Command) (*certs.Authority, error) {
	cert, key := certificateFiles(cmd, caName)
	authority, err := certs.OpenAuthority(cert, key)
	if err != nil {
		return nil, fmt.Errorf(`%s: %w; create a CA with "holdfast cert init"`, program.CommandName(cmd), err)
	}
	return authority, nil
}

func certificateFiles(cmd *cli.Command, name string) (cert, key string) {
	path := filepath.Join(cmd.String("dir"), name)
	return path + ".crt", path + ".key"
}

func revocationFile(cmd *cli.Command) string { return filepath.Join(cmd.String("dir"), caName+".crl") }

// saveCertificate writes a certificate and its key, and prints their paths. If err is not nil, it only reports err.
func saveCertificate(cmd *cli.Command, name string, issued certs.Issued, err error) error {
	cert, key := certificateFiles(cmd, name)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(cert), 0o700)
	}
	if err == nil {
		err = issued.Save(cert, key)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", program.CommandName(cmd), err)
	}
	return printCertificate(cmd, name, cert, key, issued.Until)
}

// printCertificate reports the files of a new or renewed certificate.
func printCertificate(cmd *cli.Command, name, cert, key string, until time.Time) error {
	if time.Until(until) < certificateLifetime(cmd, name)-time.Hour {
		cmdline.Warn(cmd,
			`warning: the certificate's validity is limited by the CA's expiry; run "holdfast cert renew ca", then renew the certificate`)
	}
	return printTextOrJSON(cmd, map[string]any{"cert_file": cert, "key_file": key, "expires": until.UTC()},
		fmt.Sprintf("%s and %s, valid until %s\n", cert, key, formatTime(until)))
}
