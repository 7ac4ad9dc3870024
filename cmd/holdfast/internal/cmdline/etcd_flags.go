package cmdline

import (
	"maps"
	"slices"
	"strings"
)

// This file classifies the flags of etcd 2.3 to 3.6. Each flag can also be set as an environment variable (ETCD_NAME)
// or in the configuration file. See docs/etcd.md.

// SharedWithEtcd lists the agent flags that have the same name and meaning in etcd.
var SharedWithEtcd = strings.Fields(`name data-dir listen-client-urls advertise-client-urls listen-peer-urls
	initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token discovery heartbeat-interval
	election-timeout snapshot-count quota-backend-bytes enable-pprof cors host-whitelist log-level log-format
	watch-progress-notify-interval
	cert-file key-file trusted-ca-file client-cert-auth client-crl-file auto-tls cipher-suites tls-min-version
	peer-cert-file peer-key-file peer-trusted-ca-file peer-client-cert-auth peer-crl-file peer-cert-allowed-cn peer-auto-tls`)

// EtcdAliases maps etcd flags to the equivalent agent flags.
var EtcdAliases = map[string]string{
	"config-file": "config", "listen-metrics-urls": "listen-ops-urls", "ca-file": "trusted-ca-file", "peer-ca-file": "peer-trusted-ca-file",
	"experimental-watch-progress-notify-interval": "watch-progress-notify-interval",
}

// EtcdIgnored lists the etcd flags that tune components Holdfast lacks, or that only apply together with a rejected
// flag. Flags that begin with "experimental-" are also ignored.
var EtcdIgnored = strings.Fields(`enable-v2 v2-deprecation debug logger log-output log-outputs log-package-levels
	enable-log-rotation log-rotation-config-json metrics feature-gates max-snapshots max-wals snapshot-catchup-entries
	backend-batch-interval backend-batch-limit backend-bbolt-freelist-type bootstrap-defrag-threshold-megabytes memory-mlock
	unsafe-no-fsync max-txn-ops max-request-bytes max-concurrent-streams max-learners enable-grpc-gateway
	grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout socket-reuse-port socket-reuse-address
	raft-read-timeout raft-write-timeout initial-election-tick-advance pre-vote strict-reconfig-check
	auto-compaction-mode auto-compaction-retention compaction-batch-limit compaction-sleep-interval
	corrupt-check-time compact-hash-check-time downgrade-check-time
	warning-apply-duration warning-unary-request-duration auth-token auth-token-ttl bcrypt-cost
	client-cert-file client-key-file self-signed-cert-validity peer-skip-client-san-verification
	enable-distributed-tracing distributed-tracing-address distributed-tracing-service-name distributed-tracing-instance-id
	distributed-tracing-sampling-rate proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout
	proxy-read-timeout discovery-fallback discovery-srv-name discovery-dial-timeout discovery-request-timeout
	discovery-keepalive-time discovery-keepalive-timeout discovery-insecure-transport discovery-insecure-skip-tls-verify
	discovery-cert discovery-key discovery-cacert discovery-user discovery-password`)

// EtcdRejected lists the etcd flags that cannot be ignored, because the node would be less secure than intended or join
// the wrong cluster. They are accepted if their value is empty, false or Neutral, which has no effect in etcd either.
var EtcdRejected = map[string]struct{ Reason, Neutral string }{
	"force-new-cluster":            {Reason: "forcing a new cluster at startup is not supported; if quorum is permanently lost, run: holdfast recover --data-dir DATA_DIR"},
	"wal-dir":                      {Reason: "the log is always stored in --data-dir; to use a dedicated disk, move the data directory to it"},
	"proxy":                        {Reason: "proxy mode is not supported; start a client agent with --client and --retry-join"},
	"discovery-srv":                {Reason: "DNS SRV discovery is not supported; use --initial-cluster, or --server with --retry-join HOST"},
	"discovery-proxy":              {Reason: "discovery through a proxy is not supported; allow direct access to the service, or use --initial-cluster"},
	"discovery-token":              {Reason: "v3 discovery is not supported; use --discovery or --initial-cluster"},
	"discovery-endpoints":          {Reason: "v3 discovery is not supported; use --discovery or --initial-cluster"},
	"listen-client-http-urls":      {Reason: "all client ports serve HTTP; add these URLs to --listen-client-urls"},
	"client-cert-allowed-hostname": {Reason: "host names in client certificates are not checked; use a dedicated CA, or enable authentication and set --client-cert-auth"},
	"peer-cert-allowed-hostname":   {Reason: "member certificates cannot be restricted by host name; use --peer-cert-allowed-cn or a dedicated CA"},
	"peer-client-cert-file":        {Reason: "separate peer client certificates are not supported; use --peer-cert-file with a certificate for both server and client authentication"},
	"peer-client-key-file":         {Reason: "separate peer client keys are not supported; use --peer-key-file"},
	"tls-max-version":              {Reason: "TLS 1.3 cannot be disabled; remove the setting", Neutral: "TLS1.3"},
}

// EtcdSections maps each section of etcd's configuration file to the prefix that converts its keys to flag names.
var EtcdSections = map[string]string{"client-transport-security": "", "peer-transport-security": "peer-"}

// EtcdSectionKeys maps section keys to flag names where the two differ.
var EtcdSectionKeys = map[string]string{
	"allowed-hostname": "client-cert-allowed-hostname", "peer-allowed-hostname": "peer-cert-allowed-hostname", "peer-allowed-cn": "peer-cert-allowed-cn",
}

// EtcdOnlyFlags returns the names of etcd's flags that the agent does not define.
func EtcdOnlyFlags() []string {
	return slices.Concat(EtcdIgnored, slices.Sorted(maps.Keys(EtcdAliases)), slices.Sorted(maps.Keys(EtcdRejected)))
}
