package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
	"holdfast/httpd/redis"
	"holdfast/kernel"
	"holdfast/kernel/cluster"
)

// Defaults of the agent. It listens only on loopback addresses, because serving a network must
// be an explicit decision.
const (
	defaultName            = "default"
	defaultDataDir         = "holdfast.data"
	defaultClientURL       = "http://127.0.0.1:2379"
	defaultPeerURL         = "http://127.0.0.1:2380"
	defaultOpsURL          = "http://127.0.0.1:4200"
	defaultHeartbeatMillis = 100
	defaultElectionMillis  = 500
	defaultSnapshotCount   = 100_000
)

const agentName = "agent"

// agentCommand is the daemon. Each flag can also be set as HOLDFAST_<FLAG> in the environment,
// and in the YAML file that --config names. The command line has precedence over the
// environment, and the environment over the file.
func agentCommand() *cli.Command {
	return &cli.Command{
		Name: agentName, Category: categoryServer,
		Usage: "run a member of a cluster",
		Description: "Without flags, this starts a complete single-member store that only this machine\n" +
			"can reach, with its data in ./holdfast.data. With --initial-cluster it starts a\n" +
			"member of a static cluster. With --server it starts a server that gets its cluster\n" +
			"from others (see \"holdfast join\"), and the first one needs --bootstrap. With --client\n" +
			"it stores nothing, and passes all requests on to the servers.\n\n" +
			"Every flag can also be set in the environment (HOLDFAST_DATA_DIR for --data-dir)\n" +
			"or in a YAML file (data-dir: ...) that --config names. etcd's flags, ETCD_* variables\n" +
			"and configuration files work, too: see docs/etcd-flags.md.",
		Flags: agentFlags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			options, ignored, err := readAgentOptions(cmd)
			for _, line := range ignored {
				warn(cmd, "%s", line)
			}
			if err != nil {
				return err
			}
			if cmd.Bool(checkConfig) {
				return checkStart(cmd, options)
			}
			return runAgent(ctx, options)
		},
	}
}

// readAgentOptions reads and checks command line, environment and configuration file. ignored has a message
// for the settings that have no effect, and for those taken from etcd's variables.
func readAgentOptions(cmd *cli.Command) (o agentOptions, ignored []string, err error) {
	if _, err := program.Arguments(cmd, 0, 0); err != nil {
		return o, nil, err
	}
	if ignored, err = checkEnvironment(cmd, cmd.Flags); err != nil {
		return o, nil, err
	}
	notes, err := applySettings(cmd)
	if ignored = append(ignored, notes...); err != nil {
		return o, ignored, err
	}
	o, err = parseAgentOptions(cmd)
	o.settings = settingsOf(cmd)
	return o, ignored, err
}

func agentFlags() []cli.Flag {
	sources := func(name string) cli.ValueSourceChain { return cli.EnvVars(agentVariable(name)) }
	text := func(name, value, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, Value: value, Usage: usage, Sources: sources(name), Local: true}
	}
	number := func(name string, value uint64, usage string) cli.Flag {
		return &numberFlag{Name: name, Value: value, Usage: usage, Config: parseNumber, Sources: sources(name), Local: true}
	}
	millis := func(name string, value uint64, usage string) cli.Flag {
		return &numberFlag{Name: name, Value: value, Usage: usage, Config: countOf(time.Millisecond), Sources: sources(name), Local: true}
	}
	// etcd's lists are text instead, because there a repeated flag replaces the earlier one.
	list := func(name, usage string) cli.Flag {
		return &listFlag{Name: name, Usage: usage, Config: parseList, Sources: sources(name), Local: true}
	}
	flag := func(name, usage string) cli.Flag {
		return &parsedFlag[bool]{Name: name, Usage: usage, Config: parseBool, Sources: sources(name), Local: true}
	}
	return slices.Concat([]cli.Flag{
		&cli.StringFlag{
			Name: "config", Usage: "YAML `FILE` that sets any of these flags",
			Sources: cli.EnvVars("HOLDFAST_CONFIG"), TakesFile: true, Local: true,
		},
		&cli.BoolFlag{Name: checkConfig, Usage: "check what a start would read, say what is wrong, and start nothing", Local: true},
		text("name", defaultName, "`NAME` of this member, unique in the cluster; with --server and --client by default its address"),
		text("data-dir", defaultDataDir, "`DIRECTORY` for the data of this member"),
		text("listen-client-urls", defaultClientURL, "comma-separated `URLS` to listen on for clients"),
		text("advertise-client-urls", "", "comma-separated `URLS` that clients are told to use; default: listen-client-urls"),
		text("listen-peer-urls", defaultPeerURL, "comma-separated `URLS` to listen on for the other members"),
		text("initial-advertise-peer-urls", "", "`URL` that the other members use; default: the first of listen-peer-urls"),
		text("listen-ops-urls", defaultOpsURL, "comma-separated `URLS` to listen on for /healthz, /readyz, /metrics, /debug/kernel"),
		flag("metrics-on-client-port", "answer /metrics at listen-client-urls, too, where etcd has it"),
		text("cors", "", "comma-separated `ORIGINS` of web pages that may use the client port, or * for all; default: none"),
		text("host-whitelist", "", "comma-separated host `NAMES` that clients without TLS may use, or * for all; default: local names on a loopback address, otherwise all"),
		text("initial-cluster", "", "all `MEMBERS` of a static cluster, including this one: name=peer-url,name=peer-url"),
		text("discovery", "", "`URL` of a token at a discovery service, where the members of a new cluster find each other"),
		text("initial-cluster-state", stateNew, "`STATE` of the cluster: new, or existing if this member was added to it"),
		text("initial-cluster-token", cluster.DefaultToken, "`TOKEN` that distinguishes clusters with the same addresses"),
		flag("server", "start a server that gets its cluster from the nodes it joins, or that join it"),
		flag("client", "start a client agent: it stores nothing, and passes requests on to the servers"),
		flag("bootstrap", "make a new server a cluster of one; only for the first server"),
		number("bootstrap-expect", 0, "create the cluster when this `NUMBER` of servers with this flag know each other"),
		text("datacenter", cluster.DefaultDatacenter, "`NAME` of the cluster; nodes with different names never join each other"),
		list("join", "comma-separated peer `ADDRESSES` of other nodes to join at the start; fails if none answers"),
		list("retry-join", "the same, but try until one answers; a host name may stand for several `ADDRESSES`"),
		text("join-credential-file", "", "`FILE` with USER:PASSWORD or a token with the role root, which admits this server to a cluster with authentication"),
		text("dead-server-after", "", "remove a member that has not answered for this `TIME`, such as 72h; default: never"),
		list("backup-dirs", "comma-separated `DIRECTORIES` where backups may be kept; default: only S3"),
		encryptFlag(text),
		text("secrets-key-file", "", "`FILE` with the key of the stored secrets, from \"holdfast keygen\"; default: made when it is needed, in data-dir"),
		text("socket-dir", "", "`DIRECTORY` of the sockets of this machine; a node only joins over HTTP if that of the cluster is the same"),
		text("license-public-key", "", "PEM `FILE` with an Ed25519 key; licences that are sent over HTTP must be signed with it"),
		text("max-clock-offset", redis.DefaultMaxClockOffset.String(), "`TIME` by which the clock of a node may differ from that of the cluster which it joins over HTTP"),
		millis("heartbeat-interval", defaultHeartbeatMillis, "longest interval between heartbeats of the leader in `MILLISECONDS`"),
		millis("election-timeout", defaultElectionMillis, "`MILLISECONDS` without a leader before a member starts an election"),
		number("snapshot-count", defaultSnapshotCount, "log `ENTRIES` between snapshots; if not set, large snapshots are written less often"),
		number("history-events", kernel.DefaultHistoryEvents,
			"`EVENTS` kept for watches with an earlier index; only used when the cluster is created"),
		text(kernel.SettingQuota, "", "maximum `SIZE` of the store, such as 4GiB; only used when the cluster is created; default: 2GiB, or an eighth of the memory if that is less"),
		flag("enable-pprof", "serve Go's profiles at /debug/pprof/ on listen-ops-urls, without authentication"),
	}, tlsFlags(text, flag), peerTLSFlags(text, flag), scheduleFlags(text, number), logFlags(text))
}

// environmentName returns the environment variable of a flag.
func environmentName(flag string) string {
	return ourPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// agentVariable returns the environment variable of one of the agent's flags. Where a client flag has the same name,
// the variable differs, so that a client's certificate never becomes the server's.
func agentVariable(flag string) string {
	if slices.Contains(program.FlagNames(clientFlags()), flag) {
		flag = "server-" + flag
	}
	return environmentName(flag)
}

// agentVariables returns the variables of one of the agent's flags for other commands that have that flag.
func agentVariables(flag string) cli.ValueSourceChain {
	if variable := etcdVariable(flag); slices.Contains(sharedWithEtcd, flag) && os.Getenv(variable) != "" {
		return cli.EnvVars(agentVariable(flag), variable)
	}
	return cli.EnvVars(agentVariable(flag))
}

func etcdVariable(flag string) string {
	return etcdPrefix + strings.TrimPrefix(environmentName(flag), ourPrefix)
}
