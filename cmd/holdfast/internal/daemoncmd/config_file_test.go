package daemoncmd

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cmdline"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"
)

// readWithFile reads the settings of a daemon whose last flag names a file with the given text.
func readWithFile(t *testing.T, text, flags string) (o Options, notes string, err error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "etcd.yml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	command := Command()
	command.Action = func(_ context.Context, cmd *cli.Command) (err error) {
		var lines []string
		o, lines, err = readSettings(cmd)
		notes = strings.Join(lines, "\n")
		return err
	}
	app := &cli.Command{Name: "holdfast", Flags: cmdline.GlobalFlags(), Commands: []*cli.Command{command}}
	err = app.Run(t.Context(), cmdline.Scan(app, append(strings.Fields("holdfast agent "+flags), file)))
	o.settings = nil
	return o, notes, err
}

const (
	strictSection = "{trusted-ca-file: ca, client-cert-auth: true}"
	strictAnchor  = "x: &strict " + strictSection + "\n"
	strictClients = "client-transport-security: " + strictSection + "\n"
	strictFlags   = "--trusted-ca-file=ca --client-cert-auth"
)

// etcd 3.7 requires client certificates with each of these files.
func TestEtcdFileRequiresCertificatesInEveryNotation(t *testing.T) {
	for name, text := range map[string]string{
		"alias":                   strictAnchor + "client-transport-security: *strict",
		"merge":                   strictAnchor + "client-transport-security: {<<: *strict}",
		"merge of a list":         strictAnchor + "client-transport-security: {<<: [*strict, {trusted-ca-file: other}]}",
		"nested merge":            strictAnchor + "y: &y {<<: *strict}\nclient-transport-security: {<<: *y}",
		"merge at the top":        "<<: {" + strings.TrimSpace(strictClients) + "}",
		"two merges":              strictAnchor + "client-transport-security: {<<: *strict, <<: {auto-tls: false}}",
		"merge after a key":       strictAnchor + "client-transport-security: {trusted-ca-file: other, client-cert-auth: false, <<: *strict}",
		"later merge wins":        strictAnchor + "client-transport-security: {<<: {trusted-ca-file: other}, <<: *strict}",
		"repeated key in a merge": "client-transport-security: {<<: {trusted-ca-file: other, trusted-ca-file: ca}, client-cert-auth: on}",
		"byte order mark":         "\ufeff" + strictClients,
		"key after a merge":       "client-transport-security: {<<: {trusted-ca-file: other, client-cert-auth: true}, trusted-ca-file: ca}",
		"alias as a key":          "x: &k client-transport-security\n*k : " + strictSection,
		"upper case":              "Client-Transport-Security: {TRUSTED-CA-FILE: ca, Client-Cert-Auth: true}",
		"long s":                  "client-tranſport-security: " + strictSection,
		"sections in two cases":   "Client-transport-security: {trusted-ca-file: ca}\nclient-transport-security: {client-cert-auth: true}",
		"keys in two cases":       "client-transport-security: {trusted-ca-file: ca, Trusted-CA-File: other, client-cert-auth: true}",
		"null in another case":    "Client-transport-security: " + strictSection + "\nclient-transport-security:",
		"YAML 1.1 boolean":        "client-transport-security: {trusted-ca-file: ca, client-cert-auth: Yes}",
		"binary":                  "client-transport-security: {trusted-ca-file: !!binary Y2E=, client-cert-auth: true}",
		"repeated section":        "client-transport-security:\n" + strictClients,
		"repeated key":            "client-transport-security: {trusted-ca-file: '', trusted-ca-file: ca, client-cert-auth: true}",
		"JSON":                    "{\n\t\"client-transport-security\": {\"trusted-ca-file\": \"ca\", \"client-cert-auth\": true}\n}",
		"empty second document":   "---\n" + strictClients + "---\n",
		"off at the top level":    "client-cert-auth: false\ntrusted-ca-file: ''\n" + strictClients,
		"other CA at the top":     "trusted-ca-file: other\n" + strictClients,
		"other CA in an old name": "client-transport-security: {ca-file: other, trusted-ca-file: ca, client-cert-auth: true}",
	} {
		t.Run(name, func(t *testing.T) {
			o, notes, err := readWithFile(t, text, "--config-file")
			require.NoError(t, err)
			assert.Equal(t, optionsOf(t, strings.Fields(strictFlags)...), o)
			assert.NotContains(t, notes, "is in effect")
		})
	}
}

func TestConfigFileIsEquivalentToFlags(t *testing.T) {
	for _, row := range []struct{ text, with, flags, named string }{
		{text: strictClients + "ClientTLSInfo: {CRLFile: crl, AllowedHostname: h, EmptyCN: false}",
			flags: strictFlags + " --client-crl-file=crl --client-cert-allowed-hostname=h"},
		{text: "auth-token-ttl: 0100\nbcrypt-cost: 0xC\nname: no\ndata-dir: 010", flags: "--auth-token-ttl=64 --bcrypt-cost=12 --name=no --data-dir=010"},
		{text: "TLS-Min-Version: TLS1.3", flags: "--tls-min-version=TLS1.3"},
		{text: "client-cert-auth: false\npeer-transport-security: {allowed-cn: []}\nHostWhitelist: {}\nsite: [{a: b}]"},

		// etcd ignores these keys.
		{text: "client-transport-security: {ca-file: ca}", flags: "--trusted-ca-file=ca", named: "client-transport-security.ca-file"},
		{text: "trusted-ca-file: ca", flags: "--trusted-ca-file=ca", named: "trusted-ca-file"},
		{text: "client-cert-auth: true\nclient-transport-security: {client-cert-auth: false}", flags: "--client-cert-auth", named: "client-cert-auth"},
		{text: "client-transport-security: {tls-min-version: TLS1.3}", flags: "--tls-min-version=TLS1.3", named: "client-transport-security.tls-min-version"},
		{text: "client-transport-security: {trusted-ca-file: ca, <<: {trusted-ca-file: ''}}", flags: "--trusted-ca-file=ca", named: "client-transport-security.trusted-ca-file"},
		{text: "listen-client-urls: https://127.0.0.1:1\nclient-transport-security: {auto-tls: true, trusted-ca-file: ca}",
			flags: "--listen-client-urls=https://127.0.0.1:1 --auto-tls --trusted-ca-file=ca", named: "trusted-ca-file"},
		{text: "peer-transport-security: {auto-tls: true}", flags: "--peer-auto-tls", named: "peer-transport-security"},
		{text: "---\n---\nhost-whitelist: h", flags: "--host-whitelist=h", named: "host-whitelist"},

		// A flag overrides the file, unless that removes a protection.
		{text: "name: a\n" + strictClients, with: "--name=b " + strictFlags + " --config-file", flags: "--name=b " + strictFlags},
		{text: "tls-min-version: TLS1.2", with: "--tls-min-version=TLS1.3 --config-file", flags: "--tls-min-version=TLS1.3"},
		{text: "client-transport-security: {client-cert-auth: false}", with: strictFlags + " --config-file", flags: strictFlags},
		{text: "listen-client-urls: http://10.0.0.1:1", with: "--listen-client-urls=http://10.0.0.2:2 --config-file", flags: "--listen-client-urls=http://10.0.0.2:2"},

		// Holdfast's own file follows the YAML standard, and its flags override everything.
		{text: "trusted-ca-file: ca\n<<: {trusted-ca-file: other, client-cert-auth: true}", with: "--config", flags: strictFlags},
		{text: strictClients, with: "--trusted-ca-file= --client-cert-auth=false --config"},
	} {
		t.Run(row.text, func(t *testing.T) {
			if row.with == "" {
				row.with = "--config-file"
			}
			o, notes, err := readWithFile(t, row.text, row.with)
			require.NoError(t, err)
			assert.Equal(t, optionsOf(t, strings.Fields(row.flags)...), o)
			if row.named == "" {
				assert.NotContains(t, notes, "is in effect")
			} else {
				assert.Contains(t, notes, ": "+row.named+" is in effect, although etcd ignores it")
			}
		})
	}
}

func TestSecuritySettingThatCannotApplyStopsTheStart(t *testing.T) {
	for _, row := range []struct{ text, flags, want string }{
		{text: "client-transport-security: {<<: {Allowed-CN: [n]}}", want: "cannot be restricted by common name"},
		{text: "ClientTLSInfo: {AllowedCN: app}", want: "cannot be restricted by common name"},
		{text: "peer-transport-security: {allowed-cn: ['']}", want: "empty or contains a comma"},
		{text: "peer-transport-security: {allowed-hostname: ['a,b']}", want: "empty or contains a comma"},
		{text: "name: a\nHostWhitelist: {example.com: {}}", want: "line 2: HostWhitelist sets an internal field"},
		{text: "PeerTLSInfo: {CipherSuites: [49199]}", want: "use cipher-suites"},
		{text: "ListenClientUrls: [{Scheme: https, Host: 'localhost:1'}]", want: "use listen-client-urls"},
		{text: "client-transport-security: [" + strictSection + "]", want: "must be a section"},
		{text: "name: a\n---\n" + strictClients, want: "second YAML document"},
		{text: "client-transport-security:\n\tclient-cert-auth: true", want: "line 2 is indented with a tab"},
		{text: "name: a\ntrusted-ca-file:\u00a0ca\nui: true", want: "line 2 contains a no-break space"},
		{text: "x: &x {<<: *x}", want: "cyclic merge"},
		{text: "x: &x {y: *x}", want: "contains itself"},
		{text: strictClients, flags: "--client-cert-auth=false", want: "would override client-transport-security.client-cert-auth"},
		{text: strictClients, flags: "--trusted-ca-file=", want: "would override client-transport-security.trusted-ca-file"},
		{text: strictClients, flags: "--trusted-ca-file=other", want: "would override client-transport-security.trusted-ca-file"},
		{text: "listen-client-urls: https://127.0.0.1:1", flags: "--listen-client-urls=http://127.0.0.1:1", want: "would override listen-client-urls"},
		{text: "listen-client-urls: http://localhost:1", flags: "--listen-client-urls=http://0.0.0.0:1", want: "would override listen-client-urls"},
	} {
		_, _, err := readWithFile(t, row.text, row.flags+" --config-file")
		if assert.Error(t, err, "%s %s", row.text, row.flags) {
			assert.Equal(t, 1, strings.Count(err.Error(), row.want), "%s: %v", row.text, err)
		}
	}
}

func TestBitnamiPasswordStopsOnlyNewOpenMembers(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, file := range []string{"password", "used/member/id", "restored/member/snap/db", "empty/member/.keep"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte("text"), 0o600))
	}
	for _, variable := range []string{"ETCD_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD_FILE"} {
		t.Setenv(variable, "s3cret")
		for _, flags := range []string{"--config", "--config-file", "--server --config", "--data-dir=empty --config"} {
			_, _, err := readWithFile(t, "", flags)
			require.ErrorContains(t, err, variable+" is a setting of Bitnami's image", flags)
			assert.ErrorContains(t, err, "--initial-root-password-file or HOLDFAST_INITIAL_ROOT_PASSWORD_FILE")
			assert.NotContains(t, err.Error(), "s3cret")
		}
		for _, flag := range []string{"--data-dir=used", "--data-dir=restored", "--initial-root-password-file=password", "--client"} {
			optionsOf(t, flag)
		}
		t.Setenv(variable, "")
		optionsOf(t)
	}
}
