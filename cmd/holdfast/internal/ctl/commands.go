package ctl

import (
	"context"
	"slices"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

// Commands returns the client commands and tools, in the order shown in the help.
func Commands() []*cli.Command {
	commands := slices.Concat([]*cli.Command{
		putCommand(),
		getCommand(),
		delCommand(),
		lsCommand(),
		duCommand(),
		historyCommand(),
		revertCommand(),
		watchCommand(),
		execWatchCommand(),
		lockCommand(),
		leaseCommand(),
		mkCommand(),
		updateCommand(),
		mkdirCommand(),
		setdirCommand(),
		updatedirCommand(),
		rmdirCommand(),
		statusCommand(),
		eventsCommand(),
		readyCommand(),
		topCommand(),
		memberCommand(),
		quotaCommand(),
		snapshotCommand(),
		backupCommand(),
		recoverCommand(),
		importCommand(),
		exportCommand(),
		authCommand(),
		userCommand(),
		roleCommand(),
		tokenCommand(),
		secretsCommand(),
		certCommand(),
		clusterHealthCommand(),
	}, nodeCommands(), []*cli.Command{bootstrapCommand(), antflyRestoreCommand(), walCommand(), versionCommand()})
	rejectArguments(commands)
	return commands
}

// rejectArguments wraps each command that takes no arguments so that it rejects unexpected ones.
func rejectArguments(commands []*cli.Command) {
	for _, command := range commands {
		rejectArguments(command.Commands)
		action := command.Action
		takesArguments := command.ArgsUsage != ""
		if action != nil && !takesArguments {
			command.Action = func(ctx context.Context, cmd *cli.Command) error {
				if _, err := program.Arguments(cmd, 0, 0); err != nil {
					return err
				}
				return action(ctx, cmd)
			}
		}
	}
}

const (
	useEtcdctl  = "use etcdctl, which works with Holdfast"
	proxyAdvice = `run a client agent with "holdfast agent --client --retry-join HOST", or use etcd's own program for this command`
	useOutput   = "use --json, or select a format with -o"
)

// etcdctlAdvice describes what replaces the commands and flags of etcd and etcdctl that Holdfast does not define.
var etcdctlAdvice = map[string]string{
	"alarm":       `"holdfast status" reports problems, and "holdfast quota" manages the size limit`,
	"check":       useEtcdctl,
	"compaction":  useEtcdctl,
	"defrag":      `the store needs no defragmentation, and "holdfast du" shows its size`,
	"elect":       `run a command on one machine at a time with "holdfast lock", or ` + useEtcdctl,
	"endpoint":    `"holdfast status" shows the health of the members, and "holdfast du" shows the size of the store`,
	"locks":       `"holdfast lock --status" lists the locks and their holders`,
	"make-mirror": `copy keys once with "holdfast import", or ` + useEtcdctl,
	"move-leader": `use "holdfast member transfer-leader"`,
	"txn":         `write one key conditionally with "holdfast put --swap-with-value", or ` + useEtcdctl,

	"lease grant":      `"holdfast put --ttl" creates a lease for a key; otherwise, ` + useEtcdctl,
	"lease keep-alive": useEtcdctl,
	"lease timetolive": `use "holdfast lease show"`,

	"gateway":    proxyAdvice,
	"grpc-proxy": proxyAdvice,

	"-w":         useOutput,
	"-write-out": useOutput,
}

// Execute runs a command line with the root command app, reports a failure as text or JSON, and returns the exit code.
func Execute(ctx context.Context, app *cli.Command, args []string) int {
	args = cmdline.Scan(app, args)
	line := cmdline.Of(app)
	output := &jsonOutput{w: app.Writer}
	app.Before = func(context.Context, *cli.Command) (context.Context, error) {
		// Watches print one JSON document per event, and commands with subcommands only print shell completions.
		printsOneDocument := line.Command.Category != cmdline.CategoryWatch && len(line.Command.Commands) == 0
		if line.WantsJSON() && printsOneDocument {
			app.Writer = output
		}
		return nil, line.Check()
	}
	failure := program.Execute(ctx, app, args)
	if app.Writer == output {
		succeeded := failure == nil
		err := output.finish(succeeded)
		if err != nil && succeeded {
			failure = &program.PlainError{Text: app.Name + " " + err.Error(), Code: program.ExitFailed}
		}
	}
	if failure == nil {
		return program.ExitSuccess
	}
	if advice := etcdctlAdvice[line.Undefined]; advice != "" && failure.Code == program.ExitUsage {
		failure.Text = app.Name + " " + program.Usage(line.Command, "%q is not supported; %s", line.Undefined, advice).Error()
	}
	if line.ForAgent {
		failure.Text += `; to start a node, run "holdfast agent" with these flags`
	}
	return report(app.ErrWriter, line, failure)
}
