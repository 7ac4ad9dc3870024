package daemoncmd

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/backup/schedule"
	"holdfast/transport/certs"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// optionsOf parses the flags of a daemon without running it.
func optionsOf(t *testing.T, args ...string) Options {
	t.Helper()
	options, err := ParseOptions(append([]string{"holdfast", "agent"}, args...))
	require.NoError(t, err)
	options.settings = nil
	return options
}

// Without flags the daemon is a single member that listens on loopback.
func TestDefaultIsSingleMemberOnLoopback(t *testing.T) {
	assert.Equal(t, Options{
		Name:                "default",
		DataDir:             "holdfast.data",
		Datacenter:          "dc1",
		UI:                  true,
		ClientMetrics:       true,
		ListenClientURLs:    []string{"http://127.0.0.1:2379"},
		AdvertiseClientURLs: []string{"http://127.0.0.1:2379"},
		ListenPeerURLs:      []string{"http://127.0.0.1:2380"},
		AdvertisePeerURLs:   []string{"http://127.0.0.1:2380"},
		DefaultPeerURLs:     true,
		ListenOpsURLs:       []string{"http://127.0.0.1:4200"},
		OptionalOpsPort:     true,
		InitialClusterState: "new",
		InitialClusterToken: "holdfast-cluster",
		HeartbeatInterval:   100 * time.Millisecond,
		ElectionTimeout:     time.Second,
		MaxClockOffset:      10 * time.Second,
		LogLevel:            hclog.Info,
		LogFormat:           "text",
		TLS:                 certs.Options{MinVersion: tls.VersionTLS12},
		ExpiryWarning:       28 * 24 * time.Hour,
		Schedule:            schedule.Config{Interval: time.Hour, Retain: 24, LogInterval: 10 * time.Second},
	}, optionsOf(t))
}

// Every flag takes effect, with one dash or two. The advertised URLs default to the listen URLs.
func TestDaemonFlagsTakeEffect(t *testing.T) {
	assert.Equal(t, Options{
		Name:                "n1",
		DataDir:             "d",
		Datacenter:          "west",
		ListenClientURLs:    []string{"http://0.0.0.0:1", "http://[::1]:2"},
		AdvertiseClientURLs: []string{"http://node1.example.org:1"},
		ListenPeerURLs:      []string{"http://10.0.0.1:3"},
		AdvertisePeerURLs:   []string{"http://10.0.0.1:3"},
		DefaultPeerURLs:     true,
		ListenOpsURLs:       []string{"http://localhost:4"},
		InitialCluster: []node.InitialMember{
			{Name: "n2", PeerURLs: []string{"http://10.0.0.2:3"}},
			{Name: "n1", PeerURLs: []string{"http://10.0.0.1:3"}},
		},
		InitialClusterState: "existing",
		InitialClusterToken: "t",
		HeartbeatInterval:   20 * time.Millisecond,
		ElectionTimeout:     200 * time.Millisecond,
		SnapshotCount:       1000,
		HistoryEvents:       5,
		BackupDirs:          []string{"/a", "/b"},
		LogLevel:            hclog.Warn,
		LogFormat:           "json",
		AuditLog:            "audit",
		TLS: certs.Options{
			CertFile: "c", KeyFile: "k", CAFile: "a", CRLFile: "r", VerifyClients: true, MinVersion: tls.VersionTLS12,
			CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256},
		},
		ExpiryWarning:    time.Hour,
		Schedule:         schedule.Config{Location: "s3://b/p", Interval: time.Minute, Retain: 3, LogInterval: 10 * time.Second},
		CertificateUsers: true,
		MaxClockOffset:   time.Minute,
		SocketDir:        "/run/h",
		Browsers: httpd.BrowserPolicy{
			Origins: []string{"https://a.example", "http://b:1"},
			Hosts:   []string{"store.example", "node1.example.org"},
		},
	}, optionsOf(t, "--datacenter", "West", "--max-clock-offset", "1m", "--socket-dir", "/run/h", "--cert-file", "c",
		"--key-file", "k", "--trusted-ca-file", "a", "--client-crl-file", "r", "--client-cert-auth",
		"--cipher-suites", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "-name", "n1", "--data-dir=d",
		"-listen-client-urls=http://0.0.0.0:1/, http://[::1]:2",
		"--advertise-client-urls", "http://node1.example.org:1", "--listen-peer-urls", "http://10.0.0.1:3",
		"--listen-ops-urls", "http://localhost:4", "--initial-cluster", "n2=http://10.0.0.2:3,n1=http://10.0.0.1:3",
		"--initial-cluster-state", "existing", "--initial-cluster-token", "t", "--heartbeat-interval", "20",
		"--election-timeout", "200", "--snapshot-count", "1000", "--history-events", "5", "--backup-dirs", "/a/,/b",
		"--log-level", "warn", "--log-format", "json", "--audit-log", "audit", "--metrics-on-client-port=false",
		"--ui=false",
		"--cert-expiry-warning", "1h", "--snapshot-location", "s3://b/p", "--snapshot-interval", "1m",
		"--snapshot-retain", "3",
		"--cors", "https://a.example/, http://b:1", "--host-whitelist", "store.example:2379"))
}

func TestExposedNodeChecksHostOnlyForBrowsersByDefault(t *testing.T) {
	const exposed = "--listen-client-urls=http://127.0.0.1:1,http://10.0.0.1:1"
	const advertised = "--advertise-client-urls=http://a.example:1"
	assert.Equal(t, httpd.BrowserPolicy{Hosts: []string{"a.example"}, BrowsersOnly: true},
		optionsOf(t, exposed, advertised).Browsers)
	assert.Equal(t, httpd.BrowserPolicy{Hosts: []string{"a.example"}}, optionsOf(t, advertised).Browsers)
	assert.Equal(t, httpd.BrowserPolicy{Hosts: []string{"b.example", "a.example"}},
		optionsOf(t, exposed, advertised, "--host-whitelist=b.example").Browsers)
}

// The order of precedence is command line, environment, file, defaults. In the file, a value may be a list.
func TestFlagsOverrideEnvironmentAndFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "holdfast.yaml")
	require.NoError(t, os.WriteFile(file, []byte("name: file\ndata-dir: file\nheartbeat-interval: 50\n"+
		"initial-cluster-token: file\nlisten-client-urls:\n  - http://127.0.0.1:1\n  - http://127.0.0.1:2\n"), 0o600))
	t.Setenv("HOLDFAST_NAME", "environment")
	t.Setenv("HOLDFAST_DATA_DIR", "environment")
	options := optionsOf(t, "--config", file, "--name", "flag")
	assert.Equal(t, "flag", options.Name)
	assert.Equal(t, "environment", options.DataDir)
	assert.Equal(t, "file", options.InitialClusterToken)
	assert.Equal(t, 50*time.Millisecond, options.HeartbeatInterval)
	assert.Equal(t, []string{"http://127.0.0.1:1", "http://127.0.0.1:2"}, options.ListenClientURLs)
	assert.Equal(t, time.Second, options.ElectionTimeout)
}

func TestDefaultElectionTimeoutFollowsHeartbeatInterval(t *testing.T) {
	assert.Equal(t, 2*time.Second, optionsOf(t, "--heartbeat-interval", "400").ElectionTimeout)
}

// Every option changes the configuration with which run creates the node. This catches options that are parsed but ignored.
func TestAllOptionsAffectConfig(t *testing.T) {
	all := Options{
		Name:                "n1",
		DataDir:             "d",
		ListenPeerURLs:      []string{"http://10.0.0.1:3"},
		AdvertisePeerURLs:   []string{"http://10.0.0.1:3"},
		DefaultPeerURLs:     true,
		AdvertiseClientURLs: []string{"http://10.0.0.1:1"},
		InitialCluster:      []node.InitialMember{{Name: "n1", PeerURLs: []string{"http://10.0.0.1:3"}}},
		InitialClusterState: stateExisting,
		InitialClusterToken: "t",
		ForceNewCluster:     true,
		HeartbeatInterval:   time.Second,
		ElectionTimeout:     time.Second,
		SnapshotCount:       1000,
		HistoryEvents:       5,
		QuotaBytes:          4096,
		Retention:           kernel.Retention{Revisions: 5},
		Mode:                node.ModeServer,
		Bootstrap:           true,
		BootstrapExpect:     3,
		DeadServerAfter:     time.Hour,
		Join:                []string{"a:1"},
		RetryJoin:           []string{"b:1"},
		Encrypt:             [][]byte{{1}},
		BackupDirs:          []string{"/srv/backup"},
		JoinAuthorization:   "Bearer t",
		InitialRootPassword: "secret",
		UsersFile:           "users.yaml",
		InitialData:         InitialData{Snapshot: "etcd.db"},
		Datacenter:          "west",
		ListenClientURLs:    []string{"http://10.0.0.1:1"},
		V3Limits:            mvcc.Limits{TxnOps: 5},
		LoginTimeout:        time.Hour,
		BcryptCost:          5,
		MaxLearners:         new(2),
		MaxClockOffset:      time.Hour,
		SocketDir:           "/run",
		LicenseKey:          []byte{1},
		PeerTLSUse:          peerTLSRequire,
		SecretsKeyFile:      "key",
		SecretReferences:    []string{"${secret:s}"},
		SnapshotKeyFile:     "key",
		Schedule:            schedule.Config{Location: "backup"},
	}
	// These options configure the process, its ports or the APIs, or only a function's result depends on them.
	notInConfig := []string{
		"ListenOpsURLs", "OptionalOpsPort", "EtcdMetricsPort", "ClientMetrics", "Pprof", "UI", "Browsers", "V3",
		"HTTPOnlyURLs", "HTTPOnlyPaths", "DisabledPaths", "LogLevel", "LogFormat", "AuditLog",
		"TLS", "AutoTLS", "AutoTLSLife", "ExpiryWarning", "CertificateUsers", "PeerTLS", "EtcdWALDir", "settings",
	}
	env := environment{limits: limits.For(limits.Machine{Memory: 1 << 30, Heap: 1 << 30, Disk: 1 << 40, Files: 10_000})}
	// Functions cannot be compared, but their addresses can.
	config := func(o Options) []any {
		c := nodeConfig(&o, env)
		secrets := c.Secrets
		c.Secrets = nil
		return []any{fmt.Sprintf("%#v", c), secrets}
	}
	require.Equal(t, config(Options{}), config(Options{}))
	for field, value := range reflect.ValueOf(all).Fields() {
		if slices.Contains(notInConfig, field.Name) {
			continue
		}
		require.False(t, value.IsZero(), "give %s a value above", field.Name)
		var one Options
		reflect.ValueOf(&one).Elem().FieldByIndex(field.Index).Set(value)
		assert.NotEqual(t, config(Options{}), config(one), "nodeConfig ignores %s", field.Name)
	}
}

// With --server, the name defaults to the node's address, and join addresses default to port 2380.
func TestConsulFlagsImplyDefaultNameAndJoinPort(t *testing.T) {
	key := "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	o := optionsOf(t, "-server", "-join", "10.0.0.2, http://10.0.0.3:1", "-retry-join=node.example.org,[::1]",
		"-encrypt", key,
		"-listen-peer-urls", "http://10.0.0.1:2380")
	assert.Equal(t, "10.0.0.1", o.Name)
	assert.Equal(t, node.ModeServer, o.Mode)
	assert.Equal(t, []string{"10.0.0.2:2380", "10.0.0.3:1"}, o.Join)
	assert.Equal(t, []string{"node.example.org:2380", "[::1]:2380"}, o.RetryJoin)
	assert.Equal(t, byte(31), o.Encrypt[0][31])
	both := optionsOf(t, "-encrypt", "none,"+key).Encrypt
	assert.Equal(t, [][]byte{nil, o.Encrypt[0]}, both)
	assert.Equal(t, node.ModeClient, optionsOf(t, "-client").Mode)
}

// The daemon accepts what templates produce, with the same result as for the plain form.
func TestTemplatedValuesAreAccepted(t *testing.T) {
	const key = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	assert.Equal(t,
		optionsOf(t, "--server", "--retry-join=a,b", "--join=c", "--listen-client-urls=http://127.0.0.1:1",
			"--backup-dirs=/a,/b", "--encrypt="+key,
			"--cors=https://a", "--election-timeout=1000", "--heartbeat-interval=50", "--snapshot-count=1000000",
			"--dead-server-after=72h", "--max-clock-offset=5s", "--quota-backend-bytes=8GiB"),
		optionsOf(t, "--server=yes", "--retry-join=a,", "--retry-join", "b", "--join=,c",
			"--listen-client-urls=http://127.0.0.1:1/,\n http://127.0.0.1:1,",
			"--backup-dirs=/a, /b,", "--encrypt="+key+",\n", "--cors=https://a,", "--election-timeout=1s",
			"--heartbeat-interval=050", "--snapshot-count=1e+06",
			"--dead-server-after=3d", "--max-clock-offset=5", "--quota-backend-bytes=8.589934592e+09"))
	assert.Equal(t, []uint16{tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_AES_128_GCM_SHA256},
		optionsOf(t, "--cipher-suites=TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305, TLS_AES_128_GCM_SHA256,").TLS.CipherSuites)
	for _, zone := range []string{"%eth0", "%25eth0"} {
		o := optionsOf(t, "--listen-peer-urls=http://[fe80::1"+zone+"]:1",
			"--initial-cluster=default=http://[fe80::1%eth0]:1,")
		assert.Equal(t, []string{"http://[fe80::1%25eth0]:1"}, o.AdvertisePeerURLs)
		assert.Equal(t, "[fe80::1%eth0]:1", HostPort(o.ListenPeerURLs[0]))
	}
}
