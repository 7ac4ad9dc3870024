package agent

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/bootstrap"
	"holdfast/node/cluster"

	"github.com/urfave/cli/v3"
)

// Default settings. The agent listens only on loopback addresses unless it is explicitly configured otherwise.
const (
	defaultName            = "default"
	DefaultDataDir         = "holdfast.data"
	defaultClientURL       = "http://127.0.0.1:2379"
	defaultPeerURL         = "http://127.0.0.1:2380"
	DefaultOpsURL          = "http://127.0.0.1:4200"
	defaultHeartbeatMillis = 100
	defaultElectionMillis  = 500
	defaultSnapshotCount   = 100_000
)

// printVersion is the flag that makes the agent print its version and exit.
const printVersion = "version"

// Command returns the "holdfast agent" command. Each flag can also be set as HOLDFAST_<FLAG> in the environment, or in
// the YAML file specified by --config. The command line overrides the environment, which overrides the file.
func Command() *cli.Command {
	return &cli.Command{
		Name: cmdline.AgentCommand, Category: cmdline.CategoryServer,
		Usage: "run a node",
		Description: "Without flags, the agent runs a single-member cluster that listens on localhost and stores\n" +
			"its data in ./holdfast.data. To form a production cluster, start three nodes with --server,\n" +
			"--bootstrap-expect 3 and --retry-join; see docs/production.md.\n\n" +
			"Flags can also be set in the environment (HOLDFAST_DATA_DIR for --data-dir) or in the YAML\n" +
			"file given by --config; see docs/configuration.md. etcd's flags, ETCD_* variables and\n" +
			"configuration files are also accepted; see docs/etcd.md.",
		Flags: flags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Bool(printVersion) { // scripts parse the first line of "etcd --version"
				fmt.Fprintf(cmd.Root().Writer, "etcd Version: %s\n", node.EtcdVersion)
				return program.PrintVersion(cmd.Root().Writer, "holdfast")
			}
			options, ignored, err := readSettings(cmd)
			for _, line := range ignored {
				cmdline.Warn(cmd, "%s", line)
			}
			if err != nil {
				return err
			}
			if cmd.Bool(checkConfig) {
				return checkStart(cmd, options)
			}
			return run(ctx, options)
		},
	}
}

// readSettings reads and validates the command line, the environment and the configuration file. ignored contains
// warnings about settings that have no effect or that come from etcd's environment variables.
func readSettings(cmd *cli.Command) (o Options, ignored []string, err error) {
	if _, err := program.Arguments(cmd, 0, 0); err != nil {
		return o, nil, err
	}
	if ignored, err = cmdline.CheckEnvironment(cmd, cmd.Flags); err != nil {
		return o, nil, err
	}
	reader := &settingsReader{cmd: cmd}
	err = reader.applySettings()
	ignored = append(ignored, reader.notes...)
	if err != nil {
		return o, ignored, err
	}
	parser := &optionParser{cmd: cmd, etcdFile: reader.etcdFile}
	o = parser.agentOptions()
	o.EtcdMetricsPort = reader.etcdMetricsURLs
	o.settings = settingsOf(cmd)
	return o, append(ignored, parser.notes...), parser.err
}

func flags() []cli.Flag {
	sources := func(name string) cli.ValueSourceChain { return cli.EnvVars(agentVariable(name)) }
	text := func(name, value, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, Value: value, Usage: usage, Sources: sources(name), Local: true}
	}
	number := func(name string, value uint64, usage string) cli.Flag {
		return &cmdline.NumberFlag{
			Name:    name,
			Value:   value,
			Usage:   usage,
			Config:  cmdline.ParseNumber,
			Sources: sources(name),
			Local:   true,
		}
	}
	millis := func(name string, value uint64, usage string) cli.Flag {
		return &cmdline.NumberFlag{
			Name:    name,
			Value:   value,
			Usage:   usage,
			Config:  cmdline.CountOf(time.Millisecond),
			Sources: sources(name),
			Local:   true,
		}
	}
	// etcd's list flags are declared with text rather than list, because in etcd a repeated flag replaces the earlier
	// value.
	list := func(name, usage string) cli.Flag {
		return &cmdline.ListFlag{Name: name, Usage: usage, Config: cmdline.ParseList, Sources: sources(name), Local: true}
	}
	flag := func(name, usage string) cli.Flag {
		return &cmdline.ParsedFlag[bool]{
			Name:    name,
			Usage:   usage,
			Config:  cmdline.ParseBool,
			Sources: sources(name),
			Local:   true,
		}
	}
	enabled := func(name, usage string) cli.Flag {
		usage += "; turn it off with --" + name + "=false"
		return &cmdline.ParsedFlag[bool]{
			Name:    name,
			Value:   true,
			Usage:   usage,
			Config:  cmdline.ParseBool,
			Sources: sources(name),
			Local:   true,
		}
	}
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
			text("name", defaultName,
				"unique `NAME` of this node; with --server or --client, defaults to the host in the peer URL"),
			text("data-dir", DefaultDataDir, "path to the data `DIRECTORY`; with --name, defaults to NAME.holdfast"),
		}),
		cmdline.Category("Web console", []cli.Flag{
			enabled("ui", "serve the web console at /ui on the client port"),
		}),
		cmdline.Category("Networking", []cli.Flag{
			text("listen-client-urls", defaultClientURL,
				"comma-separated `URLS` to listen on for client traffic; the scheme is http, https, unix or unixs"),
			text("listen-client-http-urls", "",
				"additional `URLS` for health checks, metrics, debugging and the v3 JSON gateway, and for v2 keys if --enable-v2 is set explicitly; they are not advertised"),
			text("advertise-client-urls", "", "comma-separated client `URLS` to advertise (default: --listen-client-urls)"),
			text("listen-peer-urls", defaultPeerURL, "comma-separated `URLS` to listen on for peer traffic"),
			text("initial-advertise-peer-urls", "",
				"comma-separated peer `URLS` to advertise (default: the first of --listen-peer-urls)"),
			text("listen-ops-urls", DefaultOpsURL,
				"comma-separated `URLS` to listen on for /healthz, /readyz, /metrics, /debug/kernel"),
			text("cors", "", "comma-separated `ORIGINS` allowed to send cross-origin requests, or * for all"),
			text("host-whitelist", "",
				"comma-separated host `NAMES` accepted in non-TLS requests, or * for all (default: local names when listening on loopback, otherwise all)"),
		}),
		cmdline.Category("Client APIs", apiFlags(text, number), []cli.Flag{
			enabled("enable-grpc-gateway",
				"serve the v3 API as JSON, which the web console and the holdfast command also use"),
			enabled("enable-v2", "serve the v2 keys"),
		}),
		cmdline.Category("Clustering", []cli.Flag{
			flag("server", `run as a member that forms or joins a cluster through --retry-join or "holdfast join"`),
			number("bootstrap-expect", 0, "`NUMBER` of servers to wait for before creating the cluster"),
			list("retry-join",
				"comma-separated peer `ADDRESSES` to join, retrying until one responds; a host name may resolve to several nodes"),
			text("join-credential-file", "",
				"`FILE` containing USER:PASSWORD or a token with the root role, for joining a cluster that requires authentication"),
			flag("client", "run as a client agent, which stores no data and forwards requests to the members"),
			text("datacenter", cluster.DefaultDatacenter, "cluster `NAME`; a node only joins nodes that use the same name"),
			number("max-learners", maxLearners,
				"reject a request to add a learner if the cluster has this `NUMBER` of learners"),
			text("dead-server-after", "",
				"remove members that are unreachable for this `DURATION`, such as 72h (default: never)"),
		}),
		cmdline.Category("Client TLS", tlsFlags(text, number, flag)),
		cmdline.Category("Peer security", []cli.Flag{
			encryptFlag(text),
		}, peerTLSFlags(text, flag)),
		cmdline.Category("Storage", []cli.Flag{
			text(kernel.SettingQuota, "",
				"maximum `SIZE` of the store, such as 4GiB; raises the quota of an existing cluster, but does not lower it (default: the smaller of 2GiB and 1/8 of memory)"),
			number("history-events", kernel.DefaultHistoryEvents,
				"number of `EVENTS` retained for watches; applies only to a new cluster"),
			number("snapshot-count", defaultSnapshotCount,
				"number of log `ENTRIES` between Raft snapshots; if unset, large stores are snapshotted less often"),
			text("secrets-key-file", "",
				"`FILE` containing the key that encrypts stored secrets; create one with \"holdfast keygen\" (default: generated in --data-dir)"),
		}),
		cmdline.Category("Backups", scheduleFlags(text, number), []cli.Flag{
			list("backup-dirs", "comma-separated `DIRECTORIES` allowed as table backup locations (default: S3 only)"),
		}),
		cmdline.Category("Logging and monitoring", logFlags(text), []cli.Flag{
			enabled("metrics-on-client-port", "also serve /metrics on the client port, as etcd does"),
			flag("enable-pprof",
				"serve Go profiles at /debug/pprof/, to anyone on the operations port and to the root role on the client port"),
		}),
		cmdline.Category("Raft timing", []cli.Flag{
			millis("heartbeat-interval", defaultHeartbeatMillis,
				"maximum interval between leader heartbeats, in `MILLISECONDS`"),
			millis("election-timeout", defaultElectionMillis,
				"minimum `MILLISECONDS` to wait for a heartbeat before starting an election; it grows while the disk, CPU or network is slow"),
		}),
		cmdline.Category("etcd-style cluster formation", []cli.Flag{
			text("initial-cluster", "", "all `MEMBERS` of a static cluster, as comma-separated name=peer-url pairs"),
			text("initial-cluster-state", stateNew,
				"initial cluster `STATE`: new, or existing for a member added with \"holdfast member add\""),
			text("initial-cluster-token", cluster.DefaultToken,
				"`TOKEN` that distinguishes clusters that use the same addresses"),
		}),
		cmdline.Category("Consul-style cluster formation", []cli.Flag{
			flag("bootstrap", "create a single-member cluster; use on the first node only"),
			list("join", "comma-separated peer `ADDRESSES` to join at startup; the agent exits if none responds"),
		}),
		cmdline.Category("Redis Enterprise bootstrap API", []cli.Flag{
			text("socket-dir", "",
				"socket `DIRECTORY`; must match the cluster's setting when joining through the bootstrap API"),
			text("license-public-key", "",
				"PEM `FILE` containing the Ed25519 key that verifies licenses sent to the bootstrap API"),
			text("max-clock-offset", bootstrap.DefaultMaxClockOffset.String(),
				"maximum clock offset (a `DURATION`) allowed when joining through the bootstrap API"),
		}),
	)
}

// agentVariable returns the environment variable for an agent flag. If a client flag has the same name, the variable is
// prefixed with SERVER_, so that a client certificate is never used as the server's.
func agentVariable(flag string) string {
	if slices.Contains(program.FlagNames(cmdline.GlobalFlags()), flag) {
		flag = "server-" + flag
	}
	return cmdline.EnvName(flag)
}

// EnvSources returns the environment variables of an agent flag, for other commands that accept the same flag.
func EnvSources(flag string) cli.ValueSourceChain {
	if variable := etcdVariable(flag); slices.Contains(cmdline.SharedWithEtcd, flag) && os.Getenv(variable) != "" {
		return cli.EnvVars(agentVariable(flag), variable)
	}
	return cli.EnvVars(agentVariable(flag))
}

func etcdVariable(flag string) string {
	return cmdline.EtcdPrefix + strings.TrimPrefix(cmdline.EnvName(flag), cmdline.EnvPrefix)
}
