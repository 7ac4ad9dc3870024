package ctl

import (
	"os"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/transport/certs"

	"github.com/urfave/cli/v3"
)

// tlsFiles returns the files specified by the global flags.
func tlsFiles(cmd *cli.Command) certs.Options {
	return certs.Options{
		CertFile: cmd.String("cert-file"),
		KeyFile:  cmd.String("key-file"),
		CAFile:   cmd.String("ca-file"),
	}
}

// lacksScheme reports whether an endpoint leaves the choice between TLS and plaintext to the other settings.
func lacksScheme(endpoint string) bool { return !strings.Contains(endpoint, "://") }

// prefersTLS reports whether a flag or a variable specifies a TLS file or an https:// endpoint.
func prefersTLS(cmd *cli.Command) bool {
	files := tlsFiles(cmd)
	endpoints := slices.Concat(cmd.StringSlice("endpoints"), cmdline.SplitList(os.Getenv(cmdline.EnvName("endpoints"))))
	return files.CAFile != "" || files.CertFile != "" || files.KeyFile != "" || slices.ContainsFunc(endpoints, cmdline.HasTLSScheme)
}

// withImpliedTLS adds https:// to the endpoints without a scheme if the other settings use TLS, as etcdctl does.
func withImpliedTLS(cmd *cli.Command, endpoints []string) []string {
	if !prefersTLS(cmd) {
		return endpoints
	}
	endpoints = slices.Clone(endpoints)
	for i, endpoint := range endpoints {
		if lacksScheme(endpoint) {
			endpoints[i] = "https://" + endpoint
		}
	}
	return endpoints
}

// checkImpliedPlaintext returns an error if credentials would go to an endpoint without a scheme, which etcdctl would reach with
// TLS. Its variables cannot select TLS, because during a migration they belong to another cluster.
func checkImpliedPlaintext(cmd *cli.Command, endpoints []string) error {
	hasCredentials := cmd.String("username") != "" || cmd.String("token") != ""
	if variable := cmdline.EtcdctlTLSVariable(); variable != "" && hasCredentials && slices.ContainsFunc(endpoints, lacksScheme) {
		return program.Usage(cmd, "%s selects TLS, but applies only to etcdctl, so the credentials would be sent in plaintext; "+
			"specify --endpoints with https:// and --ca-file, or with http://", variable)
	}
	return nil
}

// useTLS configures c with the certificates specified by the global flags.
func useTLS(cmd *cli.Command, c *client.Client) error {
	files := tlsFiles(cmd)
	if (files.CertFile == "") != (files.KeyFile == "") {
		return program.Usage(cmd, "--cert-file and --key-file must be specified together")
	}
	store, err := certs.Open(files)
	if err != nil {
		return program.Usage(cmd, "%v", err)
	}
	usesHTTPS := slices.ContainsFunc(c.Endpoints(), daemoncmd.IsHTTPS)
	for _, f := range cmdline.ClientTLSFlags() {
		name := f.Names()[0]
		if cmdline.HasFlag(cmd, name) && !usesHTTPS {
			cmdline.Warn(cmd, "--%s is ignored because no endpoint uses https://", name)
		}
	}
	c.UseTLS(store.Client())
	return nil
}

// warnIfExpiring warns if the client's own certificate or CA expires soon, which nodes cannot report.
func warnIfExpiring(cmd *cli.Command) {
	for _, warning := range daemoncmd.ExpiryWarnings(tlsFiles(cmd)) {
		cmdline.Warn(cmd, "warning: %s", warning)
	}
}
