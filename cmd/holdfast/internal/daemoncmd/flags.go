package daemoncmd

import (
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/bootstrap"

	"github.com/urfave/cli/v3"
)

// flags returns all flags of "holdfast agent", in the order of its help text.
func flags() []cli.Flag {
	var b flagBuilder
	return slices.Concat(
		cmdline.Category("General", []cli.Flag{
			&cli.StringFlag{
				Name: "config", Usage: "read settings from this YAML `FILE`",
				Sources: cli.EnvVars("HOLDFAST_CONFIG"), TakesFile: true, Local: true,
			},
			&cli.BoolFlag{Name: checkConfig, Usage: "validate the configuration and exit", Local: true},
			&cli.BoolFlag{
				Name:  printVersion,
				Usage: "print the supported etcd version and Holdfast's version, and exit",
				Local: true,
			},
			b.text("name", defaultName,
				"unique `NAME` of this node; with --server or --client, defaults to the host in the peer URL"),
			b.text("data-dir", DefaultDataDir, "path to the data `DIRECTORY`; with --name, defaults to NAME.holdfast, or to NAME.etcd if that directory contains data"),
		}),
		cmdline.Category("Web console", []cli.Flag{
			b.enabled("ui", "serve the web console at /ui on the client port"),
		}),
		cmdline.Category("Networking", []cli.Flag{
			b.text("listen-client-urls", defaultClientURL,
				"comma-separated `URLS` to listen on for client traffic; the scheme is http, https, unix or unixs"),
			b.text("listen-client-http-urls", "",
				"additional `URLS` for health checks, metrics, debugging and the v3 JSON gateway, and for v2 keys if --enable-v2 is set explicitly; they are not advertised"),
			b.text("advertise-client-urls", "",
				"comma-separated client `URLS` to advertise (default: --listen-client-urls)"),
			b.text("listen-peer-urls", defaultPeerURL, "comma-separated `URLS` to listen on for peer traffic"),
			b.text("initial-advertise-peer-urls", "",
				"comma-separated peer `URLS` to advertise (default: the first of --listen-peer-urls)"),
			b.text("listen-ops-urls", DefaultOpsURL,
				"comma-separated `URLS` to listen on for /healthz, /readyz, /metrics, /debug/kernel"),
			b.text("cors", "", "comma-separated `ORIGINS` allowed to send cross-origin requests, or * for all"),
			b.text("host-whitelist", "",
				"comma-separated host `NAMES` accepted in non-TLS requests, or * for all (default: local and advertised names; unless listening on loopback, only browsers are restricted)"),
		}),
		cmdline.Category("Client APIs", apiFlags(b), []cli.Flag{
			b.enabled("enable-grpc-gateway",
				"serve the v3 API as JSON, which the web console and the holdfast command also use"),
			b.enabled("enable-v2", "serve the v2 keys"),
		}),
		cmdline.Category("Clustering", []cli.Flag{
			b.boolean("server", `run as a member that forms or joins a cluster through --retry-join or "holdfast join"`),
			b.number("bootstrap-expect", 0, "`NUMBER` of servers to wait for before creating the cluster"),
			b.list("retry-join",
				"comma-separated peer `ADDRESSES` to join, retrying until one responds; a host name may resolve to several nodes"),
			b.text("join-credential-file", "",
				"`FILE` containing USER:PASSWORD or a token with the root role, for joining a cluster that requires authentication"),
			b.text("initial-root-password-file", "",
				"`FILE` containing root's password; a new cluster starts with authentication enabled, and a new server joins with this password if it has peer TLS or --encrypt"),
			b.text(usersFileFlag, "",
				"YAML `FILE` that declares users and roles, which the members keep in effect; a new or restored cluster starts with authentication enabled, and a new server joins with root's password if it has peer TLS or --encrypt"),
			b.boolean("client", "run as a client agent, which stores no data and proxies requests to the members"),
			b.text("datacenter", node.DefaultDatacenter,
				"cluster `NAME`; a node only joins nodes that use the same name"),
			b.number("max-learners", maxLearners,
				"reject a request to add a learner if the cluster has this `NUMBER` of learners"),
			b.text("dead-server-after", "",
				"remove members that are unreachable for this `DURATION`, such as 72h (default: never)"),
		}),
		cmdline.Category("Initial data", initialDataFlags(b)),
		cmdline.Category("Client TLS", tlsFlags(b)),
		cmdline.Category("Peer security", []cli.Flag{
			encryptFlag(b),
		}, peerTLSFlags(b)),
		cmdline.Category("Storage", []cli.Flag{
			b.text(kernel.SettingQuota, "",
				"maximum `SIZE` of the store, such as 4GiB (at most 1TiB), if a majority of the voters can hold that much; \"holdfast quota set\" overrides it (default: about 2/5 of their memory, and at most 1/10 of their disks)"),
			b.number("history-events", kernel.DefaultHistoryEvents,
				"number of `EVENTS` retained for v2 watches"),
			b.text(retentionFlag, "",
				"`AMOUNT` of v3 history that the whole cluster keeps: a duration or a number of hours, or of revisions in revision mode (default: 10m, or more if it fits in 1/8 of the quota)"),
			b.text(compactionModeFlag, periodicMode, "`MODE` of --auto-compaction-retention: periodic or revision"),
			b.number("snapshot-count", defaultSnapshotCount,
				"number of log `ENTRIES` between Raft snapshots; large stores are snapshotted less often"),
			b.text("secrets-key-file", "",
				"`FILE` containing the key that encrypts stored secrets; create one with \"holdfast keygen\" (default: generated in --data-dir)"),
		}),
		cmdline.Category("Backups", scheduleFlags(b), []cli.Flag{
			b.list("backup-dirs", "comma-separated `DIRECTORIES` allowed as table backup locations (default: S3 only)"),
		}),
		cmdline.Category("Logging and monitoring", logFlags(b), []cli.Flag{
			b.enabled("metrics-on-client-port", "also serve /metrics on the client port, as etcd does"),
			b.boolean("enable-pprof",
				"serve Go profiles at /debug/pprof/, to anyone on the operations port and to the root role on the client port"),
		}),
		cmdline.Category("Raft timing", []cli.Flag{
			b.millis("heartbeat-interval", defaultHeartbeatMillis,
				"average interval between leader heartbeats, in `MILLISECONDS`"),
			b.millis("election-timeout", defaultElectionMillis,
				"minimum `MILLISECONDS` to wait for a heartbeat before starting an election; it grows while the disk, CPU or network is slow"),
		}),
		cmdline.Category("etcd-style cluster formation", []cli.Flag{
			b.text("initial-cluster", "", "all `MEMBERS` of a static cluster, as comma-separated name=peer-url pairs"),
			b.text("initial-cluster-state", stateNew,
				"initial cluster `STATE`: new, or existing for a member added with \"holdfast member add\""),
			b.text("initial-cluster-token", node.DefaultToken,
				"`TOKEN` that distinguishes clusters that use the same addresses"),
			b.boolean("force-new-cluster",
				"remove all other members at startup, like \"holdfast recover\"; ignored if the previous start also had this flag"),
		}),
		cmdline.Category("Consul-style cluster formation", []cli.Flag{
			b.boolean("bootstrap", "create a single-member cluster; use on the first node only"),
			b.list("join", "comma-separated peer `ADDRESSES` to join at startup; the agent exits if none responds"),
		}),
		cmdline.Category("Redis Enterprise bootstrap API", []cli.Flag{
			b.text("socket-dir", "",
				"socket `DIRECTORY`; must match the cluster's setting when joining through the bootstrap API"),
			b.text("license-public-key", "",
				"PEM `FILE` containing the Ed25519 key that verifies licenses sent to the bootstrap API"),
			b.text("max-clock-offset", bootstrap.DefaultMaxClockOffset.String(),
				"maximum clock offset (a `DURATION`) allowed when joining through the bootstrap API"),
		}),
	)
}

// flagBuilder defines flags that can also be set in the environment.
type flagBuilder struct {
	// etcdVariables makes the flags read etcd's variables too. The daemon itself leaves those to settingsReader.
	etcdVariables bool
}

func (b flagBuilder) sources(name string) cli.ValueSourceChain {
	if b.etcdVariables {
		return EnvSources(name)
	}
	return cli.EnvVars(flagVariable(name))
}

func (b flagBuilder) text(name, value, usage string) cli.Flag {
	return &cli.StringFlag{Name: name, Value: value, Usage: usage, Sources: b.sources(name), Local: true}
}

func (b flagBuilder) number(name string, value uint64, usage string) cli.Flag {
	return &cmdline.NumberFlag{
		Name:    name,
		Value:   value,
		Usage:   usage,
		Config:  cmdline.ParseNumber,
		Sources: b.sources(name),
		Local:   true,
	}
}

func (b flagBuilder) millis(name string, value uint64, usage string) cli.Flag {
	return &cmdline.NumberFlag{
		Name:    name,
		Value:   value,
		Usage:   usage,
		Config:  cmdline.CountOf(time.Millisecond),
		Sources: b.sources(name),
		Local:   true,
	}
}

// list defines a flag whose values accumulate. etcd's list flags are defined with text instead, because in etcd a
// repeated flag replaces the earlier value.
func (b flagBuilder) list(name, usage string) cli.Flag {
	return &cmdline.ListFlag{Name: name, Usage: usage, Config: cmdline.ParseList, Sources: b.sources(name), Local: true}
}

// boolean defines a flag that is false by default.
func (b flagBuilder) boolean(name, usage string) cli.Flag {
	return &cmdline.ParsedFlag[bool]{
		Name:    name,
		Usage:   usage,
		Config:  cmdline.ParseBool,
		Sources: b.sources(name),
		Local:   true,
	}
}

// enabled defines a flag that is true by default.
func (b flagBuilder) enabled(name, usage string) cli.Flag {
	return &cmdline.ParsedFlag[bool]{
		Name:    name,
		Value:   true,
		Usage:   usage + "; turn it off with --" + name + "=false",
		Config:  cmdline.ParseBool,
		Sources: b.sources(name),
		Local:   true,
	}
}

// clientFlagNames is computed once, because every command defines all flags of the daemon when it starts.
var clientFlagNames = sync.OnceValue(func() []string { return program.FlagNames(cmdline.GlobalFlags()) })

// flagVariable returns the environment variable for a daemon flag. If a client flag has the same name, the variable is
// prefixed with SERVER_, so that a client certificate is never used as the server's.
func flagVariable(flag string) string {
	if slices.Contains(clientFlagNames(), flag) {
		flag = "server-" + flag
	}
	return cmdline.EnvName(flag)
}

// EnvSources returns the environment variables of a daemon flag, for other commands that accept the same flag.
func EnvSources(flag string) cli.ValueSourceChain {
	variable := cmdline.EtcdName(flag)
	if slices.Contains(cmdline.SharedWithEtcd, flag) && os.Getenv(variable) != "" {
		return cli.EnvVars(flagVariable(flag), variable)
	}
	return cli.EnvVars(flagVariable(flag))
}
