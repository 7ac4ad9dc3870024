package daemoncmd

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd"
	"holdfast/httpd/etcdv3"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every flag and feature gate of etcd is honored, translated, rejected or ignored. The list comes from the real etcd;
// see jepsen/external/etcd37/flags.
func TestEveryEtcdFlagIsClassified(t *testing.T) {
	list, err := os.ReadFile("testdata/etcd-flags.txt")
	require.NoError(t, err)
	classified := slices.Concat(cmdline.SharedWithEtcd, cmdline.EtcdOnlyFlags(), commandLineOnly)
	for line := range strings.Lines(string(list)) {
		kind, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch kind {
		case "flag":
			assert.Contains(t, classified, name)
		case "obsolete":
			assert.True(t, slices.Contains(classified, name) || cmdline.IsIgnoredEtcdFlag(name), name)
		case "gate":
			assert.NoError(t, cmdline.CheckFeatureGates(name+"=true"))
		default:
			t.Errorf("invalid line %q", line)
		}
	}
}

func TestEtcdFlagsAreListedOnce(t *testing.T) {
	own := program.FlagNames(flags())
	assert.Subset(t, own, slices.Concat(cmdline.SharedWithEtcd, cmdline.EtcdOptional, cmdline.EtcdDurations))
	seen := map[string]bool{}
	for _, name := range cmdline.EtcdOnlyFlags() {
		assert.NotContains(t, own, name)
		assert.False(t, seen[name], name)
		seen[name] = true
	}
}

// The page for etcd's users has a table row with examples for each group of flags.
func TestDocumentedEtcdFlagsAreInTheirGroups(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/getting-started/from-etcd.md")
	require.NoError(t, err)
	groupOf := func(name string) string {
		switch {
		case slices.Contains(cmdline.SharedWithEtcd, name), cmdline.EtcdAliases[name] != "":
			return "Supported"
		case cmdline.EtcdRejected[name] != "":
			return "Rejected"
		case cmdline.IsIgnoredEtcdFlag(name):
			return "Ignored"
		}
		return "unknown"
	}
	flagName := regexp.MustCompile("`--([a-z0-9-]+)`")
	for _, group := range []string{"Supported", "Ignored", "Rejected"} {
		row := regexp.MustCompile(`(?m)^\| ` + group + `.*`).Find(page)
		examples := flagName.FindAllStringSubmatch(string(row), -1)
		assert.NotEmpty(t, examples, group)
		for _, example := range examples {
			assert.Equal(t, group, groupOf(example[1]), example[0])
		}
	}
}

func TestAutoCompactionFlagsSetRetention(t *testing.T) {
	const minute = 60 * clustertime.Second
	for flags, want := range map[string]kernel.Retention{
		"--auto-compaction-mode=revision":                               {},
		"--auto-compaction-retention=0":                                 {},
		"--auto-compaction-retention=2":                                 {Time: 120 * minute},
		"--auto-compaction-retention=30m --auto-compaction-mode=":       {Time: 30 * minute},
		"--auto-compaction-retention=7 --auto-compaction-mode=revision": {Time: 5 * minute, Revisions: 7},
	} {
		assert.Equal(t, want, optionsOf(t, strings.Fields(flags)...).Retention, flags)
	}
}

func TestEtcdAPIFlagsSetOptions(t *testing.T) {
	o := optionsOf(t, "--max-request-bytes=10485760", "--max-txn-ops=5000", "--max-concurrent-streams=100",
		"--grpc-keepalive-min-time=1s", "--grpc-keepalive-interval=1m", "--grpc-keepalive-timeout=3s",
		"--watch-progress-notify-interval=1ms", "--auth-token-ttl=30", "--enable-grpc-gateway=false", "--enable-v2=false")
	assert.Equal(t, mvcc.Limits{RequestBytes: 10 << 20, TxnOps: 5000}, o.V3Limits)
	assert.Equal(t, etcdv3.Config{
		MaxStreams: 100, MinPingInterval: time.Second, PingInterval: time.Minute, PingTimeout: 3 * time.Second,
		ProgressInterval: etcdv3.MinProgressInterval,
	}, o.V3)
	assert.Equal(t, 30*time.Second, o.LoginTimeout)
	assert.Equal(t, 12, optionsOf(t, "--bcrypt-cost=12").BcryptCost)
	assert.Equal(t, []string{"/v3", "/v2/keys"}, o.DisabledPaths)
	assert.Equal(t, new(2), optionsOf(t, "--experimental-max-learners=2").MaxLearners)
	assert.Equal(t, time.Hour, optionsOf(t, "--auth-token-ttl=30", "--auth-token=jwt,priv-key=k,ttl=1h").LoginTimeout)

	small := httpd.Limits{MaxClientMemory: 8 << 20}
	_, raised := o.requestLimits(small)
	assert.Equal(t, etcdv3.ServerLimits(o.V3Limits), raised)
	_, unchanged := new(Options).requestLimits(small)
	assert.Equal(t, httpd.Limits{MaxClientMemory: 8 << 20, MaxBodyBytes: httpd.DefaultMaxBodyBytes}, unchanged)

	agent := Options{Mode: node.ModeClient}
	withLittleMemory, _ := agent.requestLimits(small)
	assert.Zero(t, withLittleMemory)
	withEnoughMemory, _ := agent.requestLimits(httpd.Limits{MaxClientMemory: 128 << 20})
	assert.Equal(t, mvcc.MaxRequestBytes, withEnoughMemory.RequestBytes)
}

func TestGenerousEtcdLimitsSelectMaximums(t *testing.T) {
	const largest = "=18446744073709551615"
	o := optionsOf(t, "--max-request-bytes"+largest, "--max-txn-ops"+largest, "--max-concurrent-streams"+largest,
		"--max-learners"+largest, "--auth-token-ttl"+largest, "--quota-backend-bytes"+largest)
	assert.Equal(t, mvcc.Limits{RequestBytes: mvcc.MaxRequestBytes, TxnOps: mvcc.MaxTxnOps}, o.V3Limits)
	assert.Zero(t, o.V3.MaxStreams)
	assert.Equal(t, new(maxLearners), o.MaxLearners)
	assert.Equal(t, node.MaxLoginTimeout, o.LoginTimeout)
	assert.EqualValues(t, kernel.MaxQuotaBytes, o.QuotaBytes)
	assert.Equal(t, node.MaxLoginTimeout, optionsOf(t, "--auth-token=jwt,priv-key=k,ttl=876000h").LoginTimeout)
}

// Empty and zero values select the defaults, as in etcd.
func TestEmptyEtcdFlagsSelectDefaults(t *testing.T) {
	args := []string{
		"--max-request-bytes=0", "--max-txn-ops=0", "--max-concurrent-streams=4294967295", "--snapshot-count=0",
		"--grpc-keepalive-interval=0", "--grpc-keepalive-timeout=0s", "--auth-token-ttl=0", "--tls-max-version=",
	}
	for _, name := range cmdline.EtcdOptional {
		args = append(args, "--"+name+"=")
	}
	assert.Equal(t, optionsOf(t, "--listen-metrics-urls="), optionsOf(t, args...))
}

// etcd starts with these values, so they are adjusted rather than rejected.
func TestValuesThatEtcdAcceptsAreAdjusted(t *testing.T) {
	for given, equivalent := range map[string]string{
		"--quota-backend-bytes=-2":                    "--quota-backend-bytes=-1",
		"--grpc-keepalive-interval=-1s":               "",
		"--heartbeat-interval=5":                      "--heartbeat-interval=10",
		"--heartbeat-interval=1 --election-timeout=5": "--heartbeat-interval=10 --election-timeout=50",
		"--peer-cert-file=c --peer-key-file=k":        "",
		"--peer-auto-tls --peer-trusted-ca-file=ca":   "--peer-auto-tls",
		"--peer-client-cert-file=./c --peer-client-key-file=k --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=ca": "--peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=ca",
		"--listen-peer-urls=http://127.0.0.1:1 --name=a --initial-cluster=a=http://localhost:2380":                            "--listen-peer-urls=http://127.0.0.1:1 --name=a --initial-cluster=a=http://127.0.0.1:1",
	} {
		assert.Equal(t, optionsOf(t, strings.Fields(equivalent)...), optionsOf(t, strings.Fields(given)...), given)
	}
}

func TestTLSFlagsRestrictNamesAndVersions(t *testing.T) {
	o := optionsOf(t, "--listen-client-urls=https://127.0.0.1:1", "--auto-tls", "--self-signed-cert-validity=10",
		"--trusted-ca-file=ca", "--client-cert-allowed-hostname=a,b", "--tls-max-version=TLS1.2",
		"--peer-cert-file=c", "--peer-key-file=k", "--peer-trusted-ca-file=ca", "--peer-cert-allowed-cn=c,d",
		"--peer-cert-allowed-hostname=e")
	assert.Equal(t, 3650*24*time.Hour, o.AutoTLSLife)
	assert.Equal(t, []string{"a", "b"}, o.TLS.AllowedHosts)
	assert.Equal(t, []string{"c", "d"}, o.PeerTLS.AllowedNames)
	assert.Equal(t, []string{"e"}, o.PeerTLS.AllowedHosts)
	assert.EqualValues(t, tls.VersionTLS12, o.TLS.MaxVersion)
	assert.EqualValues(t, tls.VersionTLS12, o.PeerTLS.MaxVersion)
	assert.False(t, o.peerPortIsOpen())
	o = optionsOf(t, "--peer-auto-tls")
	assert.True(t, o.peerPortIsOpen())
}

func TestAdvertisedPeerURLsFollowFlags(t *testing.T) {
	for flags, want := range map[string]string{
		"--listen-peer-urls=http://0.0.0.0:1":                               "http://localhost:1",
		"--listen-peer-urls=http://127.0.0.1:1,http://10.0.0.1:1":           "http://10.0.0.1:1",
		"--initial-advertise-peer-urls=https://[::1]:1/ --peer-auto-tls":    "https://[::1]:1",
		"--initial-advertise-peer-urls=http://0.0.0.0:1":                    "http://0.0.0.0:1",
		"--initial-cluster=default=http://localhost:2380":                   "http://localhost:2380",
		"--initial-cluster=default=http://localhost:2380 --name=other":      "http://127.0.0.1:2380",
		"--initial-advertise-peer-urls=http://10.0.0.1:1,http://10.0.0.2:1": "http://10.0.0.1:1,http://10.0.0.2:1",
		"--initial-advertise-peer-urls=http://10.0.0.1:1,http://10.0.0.2:1 " +
			"--initial-cluster=default=http://10.0.0.2:1,default=http://10.0.0.1:1": "http://10.0.0.1:1,http://10.0.0.2:1",
	} {
		o := optionsOf(t, strings.Fields(flags)...)
		assert.Equal(t, strings.Split(want, ","), o.AdvertisePeerURLs, flags)
		if o.InitialCluster != nil {
			assert.Equal(t, []node.InitialMember{{Name: o.Name, PeerURLs: o.AdvertisePeerURLs}}, o.InitialCluster, flags)
		}
	}
}

// etcd's file has durations in nanoseconds, and takes the place of the ETCD_* variables.
func TestEtcdConfigFileReplacesEtcdVariables(t *testing.T) {
	file := filepath.Join(t.TempDir(), "etcd.yml")
	text := "listen-client-urls: http://0.0.0.0:2\nexperimental-watch-progress-notify-interval: 7000000000\nlisten-client-urls: http://0.0.0.0:1\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	t.Setenv("ETCD_NAME", "host")
	o := optionsOf(t, "--config-file", file)
	assert.Equal(t, 7*time.Second, o.V3.ProgressInterval)
	assert.Equal(t, []string{"http://localhost:1"}, o.AdvertiseClientURLs)
	assert.Equal(t, defaultName, o.Name)
}

// The default operations port and data directory do not collide with those of other members.
func TestDefaultPortAndDataDirDoNotConflictBetweenMembers(t *testing.T) {
	assert.Empty(t, optionsOf(t, "--listen-client-urls=http://127.0.0.2:4200").ListenOpsURLs)
	assert.False(t, optionsOf(t, "--listen-metrics-urls="+DefaultOpsURL).OptionalOpsPort)
	assert.Equal(t, "n1.holdfast", optionsOf(t, "--name=n1").DataDir)
	assert.Equal(t, "n1.holdfast", optionsOf(t, "--name=n1", "--server").DataDir)
}
