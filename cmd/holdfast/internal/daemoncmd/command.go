package daemoncmd

import (
	"context"
	"fmt"
	"io"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/node"

	"github.com/urfave/cli/v3"
)

// Default settings. The daemon listens only on loopback addresses unless it is explicitly configured otherwise.
const (
	defaultName            = "default"
	DefaultDataDir         = "holdfast.data"
	defaultClientURL       = "http://127.0.0.1:2379"
	defaultPeerURL         = "http://127.0.0.1:2380"
	DefaultOpsURL          = "http://127.0.0.1:4200"
	defaultHeartbeatMillis = 100
	defaultElectionMillis  = 1000
	defaultSnapshotCount   = 100_000
)

// printVersion is the flag that makes the daemon print its version and exit.
const printVersion = "version"

// Command returns the "holdfast agent" command. Each flag can also be set as HOLDFAST_<FLAG> in the environment, or in
// the YAML file specified by --config. The command line overrides the environment, which overrides the file.
func Command() *cli.Command {
	return &cli.Command{
		Name: cmdline.AgentCommand, Category: cmdline.CategoryServer,
		Usage: "run a node",
		Description: "Without flags, the agent runs a single-member cluster that listens on localhost and stores\n" +
			"its data in ./holdfast.data. To form a production cluster, start three nodes with --server,\n" +
			"--bootstrap-expect 3 and --retry-join; see docs/guides/production.md.\n\n" +
			"Flags can also be set in the environment (HOLDFAST_DATA_DIR for --data-dir) or in the YAML\n" +
			"file given by --config; see docs/reference/configuration.md. etcd's flags, ETCD_* variables and\n" +
			"configuration files are also accepted. If the program is named etcd, this is its default\n" +
			"command, and the defaults of the data directory, URLs and log format are etcd's; see\n" +
			"docs/getting-started/from-etcd.md.",
		Flags: flags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Bool(printVersion) { // scripts parse the first line of "etcd --version"
				fmt.Fprintf(cmd.Root().Writer, "etcd Version: %s\n", node.EtcdVersion)
				return program.PrintVersion(cmd.Root().Writer, "holdfast")
			}
			options, ignored, err := readSettings(cmd)
			var stderr io.Writer
			if !cmd.Bool(checkConfig) {
				stderr = queueStderr(cmd.Root(), &options)
			}
			cmdline.Of(cmd).WarnRepeated()
			for _, line := range ignored {
				cmdline.Warn(cmd, "%s", line)
			}
			if err != nil {
				return err
			}
			if cmd.Bool(checkConfig) {
				return checkStart(cmd, options)
			}
			return run(ctx, options, stderr)
		},
	}
}

// readSettings reads and validates the command line, the environment and the configuration file. ignored contains
// warnings about settings that have no effect or that come from etcd's environment variables.
func readSettings(cmd *cli.Command) (o Options, ignored []string, err error) {
	// The settings are applied first, because they select the format of the errors.
	reader := &settingsReader{cmd: cmd}
	settingsErr := reader.applySettings()
	if _, err := program.Arguments(cmd, 0, 0); err != nil {
		return o, nil, err
	}
	if ignored, err = cmdline.CheckEnvironment(cmd, cmd.Flags); err != nil {
		return o, nil, err
	}
	ignored = append(ignored, reader.notes...)
	if settingsErr != nil {
		return o, ignored, settingsErr
	}
	parser := &optionParser{cmd: cmd, etcdFile: reader.etcdFile}
	o = parser.options()
	o.EtcdMetricsPort = reader.etcdMetricsURLs
	o.EtcdWALDir = reader.etcdWALDir
	o.settings = settingsOf(cmd)
	return o, append(ignored, parser.notes...), parser.err
}
