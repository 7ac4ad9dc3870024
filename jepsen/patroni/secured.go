//go:build linux

package patroni

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"holdfast/jepsen/process"
)

// credentials authenticate Patroni to a secured store.
type credentials struct {
	dir            string // contains ca.crt, patroni.crt and patroni.key; empty without TLS
	user, password string
}

const (
	rootPassword    = "only for this test"
	patroniPassword = "only for this test as well"
)

// save copies the certificates and key into dir. It returns the TLS and authentication settings for the etcd section of
// Patroni's configuration.
func (c *credentials) save(dir string) (settings string, err error) {
	if c == nil {
		return "", nil
	}
	settings = ", username: " + c.user + ", password: '" + c.password + "'"
	if c.dir == "" {
		return settings, nil
	}
	settings += ", protocol: https"
	for _, file := range [...]struct{ setting, name string }{
		{setting: "cacert", name: "ca.crt"},
		{setting: "cert", name: "patroni.crt"},
		{setting: "key", name: "patroni.key"},
	} {
		content, err := os.ReadFile(filepath.Join(c.dir, file.name))
		if err != nil {
			return "", err
		}
		path := filepath.Join(dir, file.name)
		if err := os.WriteFile(path, content, 0o644); err != nil { // only Patroni can access the directory
			return "", err
		}
		settings += ", " + file.setting + ": " + path
	}
	return settings, nil
}

// secure runs the commands from docs/guides/tls.md and docs/guides/security.md to enable peer and client TLS and to create a user
// that can write only Patroni's keys. It returns the HTTPS URLs. This package continues to poll the members anonymously
// at their HTTP URLs.
func (r *run) secure(ctx context.Context) (urls []string, _ *credentials, err error) {
	dir := filepath.Join(r.Dir, "certificates")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, nil, fmt.Errorf("patroni: %w", err)
	}
	line := func(input string, words ...string) {
		if err == nil {
			err = process.Command(ctx, r.Program.Path, dir, input, words...)
		}
	}
	if _, err := process.IssueCertificates(ctx, r.Program.Path, dir, "patroni", []string{"member", "127.0.0.1"}); err != nil {
		return nil, nil, err
	}
	urls, err = r.stores.ServeTLS(ctx, append(process.TLSFlags(dir, "member"), "--peer-tls", "prefer")...)
	if err == nil {
		err = r.stores.Restart(ctx, "--peer-tls", "require")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("patroni: begin to use TLS: %w", err)
	}
	r.progress("the members use TLS")
	client := func(name string, words ...string) []string {
		lead := []string{
			"--endpoints", strings.Join(urls, ","), "--ca-file", "ca.crt", "--cert-file", "patroni.crt", "--key-file",
			"patroni.key",
		}
		if name != "" {
			lead = append(lead, "--username", name)
		}
		return append(lead, words...)
	}
	line(rootPassword, client("", "user", "add", "root")...)
	line("", client("", "auth", "enable")...)
	line("", client("root:"+rootPassword, "role", "add", "patroni")...)
	if !r.V3 {
		line("", client("root:"+rootPassword,
			"--api", "2", "role", "grant", "patroni", "--path", "/service/*", "--readwrite")...)
	} else if err == nil {
		err = process.Command(ctx, "etcdctl", dir, "", "--endpoints", urls[0], "--cacert", "ca.crt", "--cert",
			"patroni.crt", "--key", "patroni.key",
			"--user", "root:"+rootPassword, "role", "grant-permission", "patroni", "--prefix", "readwrite", "/service/")
	}
	line(patroniPassword, client("root:"+rootPassword, "user", "add", "patroni")...)
	line("", client("root:"+rootPassword, "user", "grant", "patroni", "--roles", "patroni")...)
	if err != nil {
		return nil, nil, err
	}
	r.progress("the user patroni can read and write /service/*; all other access is denied")
	return urls, &credentials{dir: dir, user: "patroni", password: patroniPassword}, nil
}
