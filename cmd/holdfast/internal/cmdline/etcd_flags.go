package cmdline

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file classifies the flags of etcd 2.3 to 3.7. Each flag can also be set as an environment variable (ETCD_NAME)
// or in the configuration file. A flag whose absence a client could notice must be shared, translated or rejected.

// SharedWithEtcd lists the daemon flags that have the same name and meaning in etcd.
var SharedWithEtcd = strings.Fields(`name data-dir listen-client-urls listen-client-http-urls advertise-client-urls
	listen-peer-urls initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token
	auto-compaction-mode auto-compaction-retention force-new-cluster
	heartbeat-interval election-timeout snapshot-count quota-backend-bytes enable-pprof cors host-whitelist log-level log-format logger
	max-request-bytes max-txn-ops max-concurrent-streams grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout
	watch-progress-notify-interval auth-token auth-token-ttl bcrypt-cost enable-grpc-gateway enable-v2 max-learners
	cert-file key-file trusted-ca-file client-cert-auth client-crl-file client-cert-allowed-hostname
	auto-tls self-signed-cert-validity cipher-suites tls-min-version tls-max-version
	peer-cert-file peer-key-file peer-trusted-ca-file peer-client-cert-auth peer-crl-file peer-auto-tls
	peer-client-cert-file peer-client-key-file peer-cert-allowed-cn peer-cert-allowed-hostname`)

// EtcdOptional lists the daemon flags for which etcd treats an empty value like an absent flag.
var EtcdOptional = strings.Fields(`listen-client-http-urls listen-ops-urls cors host-whitelist
	data-dir advertise-client-urls initial-advertise-peer-urls initial-cluster-token log-format
	cert-file key-file trusted-ca-file client-crl-file client-cert-allowed-hostname cipher-suites
	peer-cert-file peer-key-file peer-trusted-ca-file peer-crl-file peer-cert-allowed-cn peer-cert-allowed-hostname
	peer-client-cert-file peer-client-key-file`)

// EtcdDurations lists the daemon flags that etcd's configuration file specifies as a number of nanoseconds.
var EtcdDurations = strings.Fields(
	`watch-progress-notify-interval grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout`)

// EtcdAliases maps etcd flags to the equivalent daemon flags.
var EtcdAliases = map[string]string{
	"config-file":         "config",
	"listen-metrics-urls": "listen-ops-urls",
	"ca-file":             "trusted-ca-file",
	"peer-ca-file":        "peer-trusted-ca-file",

	"experimental-max-learners":                   "max-learners",
	"experimental-watch-progress-notify-interval": "watch-progress-notify-interval",
}

// etcdIgnored lists the etcd flags that are ignored with a warning.
var etcdIgnored = slices.Concat(
	// A compaction takes effect immediately.
	strings.Fields(`compaction-batch-limit compaction-sleep-interval`),
	// These tune etcd's storage engine, Raft implementation and sockets.
	strings.Fields(`wal-dir max-snapshots max-wals snapshot-catchup-entries backend-batch-interval backend-batch-limit
		backend-bbolt-freelist-type bootstrap-defrag-threshold-megabytes memory-mlock unsafe-no-fsync
		raft-read-timeout raft-write-timeout initial-election-tick-advance socket-reuse-port socket-reuse-address`),
	// These enable or weaken safeguards and features that are always on.
	strings.Fields(
		`pre-vote strict-reconfig-check corrupt-check-time compact-hash-check-time feature-gates metrics`),
	// These affect only logs and traces. The daemon translates --debug=true.
	strings.Fields(`debug log-output log-outputs log-package-levels enable-log-rotation log-rotation-config-json
		warning-apply-duration warning-unary-request-duration enable-distributed-tracing distributed-tracing-address
		distributed-tracing-service-name distributed-tracing-instance-id distributed-tracing-sampling-rate`),
	// These configure mechanisms that Holdfast does not need.
	strings.Fields(`v2-deprecation downgrade-check-time next-cluster-version-compatible client-cert-file client-key-file
		peer-skip-client-san-verification`),
	// These apply only together with a rejected flag.
	strings.Fields(`proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout
		discovery-fallback discovery-srv-name discovery-dial-timeout discovery-request-timeout
		discovery-keepalive-time discovery-keepalive-timeout discovery-insecure-transport discovery-insecure-skip-tls-verify
		discovery-cert discovery-key discovery-cacert discovery-user discovery-password`),
)

// etcdObsolete lists the hidden flags that etcd itself ignores. Their names are too generic to suggest an etcd command
// line.
var etcdObsolete = strings.Fields(`cluster-active-size cluster-remove-delay cluster-sync-interval force max-result-buffer
	max-retry-attempts peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv test.coverprofile test.outputdir`)

// IsIgnoredEtcdFlag reports whether a flag that is neither translated nor rejected is ignored with a warning. The
// remaining experimental flags of etcd 3.4 to 3.6 are earlier names of ignored flags and feature gates.
func IsIgnoredEtcdFlag(name string) bool {
	return slices.Contains(etcdIgnored, name) || slices.Contains(etcdObsolete, name) ||
		strings.HasPrefix(name, "experimental-")
}

// etcdFeatureGates lists the valid names in --feature-gates. None has an effect: Holdfast always compares the members'
// data and replicates the remaining time of leases, it needs no defragmentation, and the other gates tune etcd's
// internals.
var etcdFeatureGates = strings.Fields(`AllAlpha AllBeta InitialCorruptCheck CompactHashCheck LeaseCheckpoint LeaseCheckpointPersist
	StopGRPCServiceOnDefrag TxnModeWriteWithSharedBuffer FastLeaseKeepAlive PriorityRequest SetMemberLocalAddr`)

// CheckFeatureGates returns an error if the value of --feature-gates has an unknown gate, which clients might depend
// on.
func CheckFeatureGates(text string) error {
	for _, entry := range SplitList(text) {
		gate, _, _ := strings.Cut(entry, "=")
		if !slices.Contains(etcdFeatureGates, strings.TrimSpace(gate)) {
			return fmt.Errorf("unknown feature gate %q; remove it", gate)
		}
	}
	return nil
}

// EtcdRejected lists the etcd flags that ask for something that Holdfast does not provide. They are accepted if their
// value is empty or false, which has no effect in etcd either. The map's values explain what to do instead.
var EtcdRejected = map[string]string{
	"proxy":                    "proxy mode is not supported; start a client agent with --client and --retry-join",
	"discovery":                "v2 discovery is not supported; use --initial-cluster, or --server with --retry-join HOST",
	"discovery-srv":            "DNS SRV discovery is not supported; use --initial-cluster, or --server with --retry-join HOST",
	"discovery-proxy":          "v2 discovery is not supported; use --initial-cluster, or --server with --retry-join HOST",
	"discovery-token":          "v3 discovery is not supported; use --initial-cluster, or --server with --retry-join HOST",
	"discovery-endpoints":      "v3 discovery is not supported; use --initial-cluster, or --server with --retry-join HOST",
	"client-cert-allowed-cn":   "client certificates cannot be restricted by common name; use --client-cert-allowed-hostname, or enable authentication and set --client-cert-auth",
	"experimental-enable-v2v3": "the v2 and v3 APIs always have separate keys; remove the setting",
}

// EtcdSections maps each section of etcd's configuration file to the prefix that converts its keys to flag names.
var EtcdSections = map[string]string{
	"client-transport-security": "",
	"peer-transport-security":   "peer-",
	"socket-options":            "socket-",
	"discovery-config":          "discovery-",

	// etcd's decoder also fills the Go fields that have no documented key. Its file has no other way to name a CRL.
	"clienttlsinfo": "clienttlsinfo.",
	"peertlsinfo":   "peertlsinfo.",
}

var (
	etcdTransportKeys = strings.Fields(`cert-file key-file client-cert-file client-key-file client-cert-auth trusted-ca-file
		auto-tls allowed-cn allowed-hostname skip-client-san-verification`)
	etcdTLSInfoKeys = strings.Fields(`crlfile allowedcn allowedhostname`)
)

// EtcdSecurityKeys lists the security settings that etcd reads in each section of its configuration file.
var EtcdSecurityKeys = map[string][]string{
	"client-transport-security": etcdTransportKeys,
	"peer-transport-security":   etcdTransportKeys,
	"clienttlsinfo":             etcdTLSInfoKeys,
	"peertlsinfo":               etcdTLSInfoKeys,
}

// EtcdInternalKeys lists the Go fields that etcd's configuration file can set, that affect security, and that no flag
// accepts in the same form. The map's values explain what to do instead.
var EtcdInternalKeys = map[string]string{
	"hostwhitelist":              "use host-whitelist",
	"listenclienturls":           "use listen-client-urls",
	"listenclienthttpurls":       "use listen-client-http-urls",
	"listenpeerurls":             "use listen-peer-urls",
	"listenmetricsurls":          "use listen-metrics-urls",
	"clienttlsinfo.ciphersuites": "use cipher-suites",
	"peertlsinfo.ciphersuites":   "use cipher-suites",
	"peertlsinfo.servername":     "use allowed-hostname in peer-transport-security",
	"clienttlsinfo.emptycn":      "remove the key",
	"peertlsinfo.emptycn":        "remove the key",
}

// EtcdSectionKeys maps section keys, with their prefix, to flag names where the two differ.
var EtcdSectionKeys = map[string]string{
	"allowed-hostname":             "client-cert-allowed-hostname",
	"allowed-cn":                   "client-cert-allowed-cn",
	"skip-client-san-verification": "peer-skip-client-san-verification",
	"peer-allowed-hostname":        "peer-cert-allowed-hostname",
	"peer-allowed-cn":              "peer-cert-allowed-cn",

	"clienttlsinfo.crlfile":         "client-crl-file",
	"clienttlsinfo.allowedcn":       "client-cert-allowed-cn",
	"clienttlsinfo.allowedhostname": "client-cert-allowed-hostname",
	"peertlsinfo.crlfile":           "peer-crl-file",
	"peertlsinfo.allowedcn":         "peer-cert-allowed-cn",
	"peertlsinfo.allowedhostname":   "peer-cert-allowed-hostname",
}

// EtcdOnlyFlags returns the names of etcd's documented flags that the daemon does not define.
func EtcdOnlyFlags() []string {
	return slices.Concat(etcdIgnored, slices.Sorted(maps.Keys(EtcdAliases)), slices.Sorted(maps.Keys(EtcdRejected)))
}
