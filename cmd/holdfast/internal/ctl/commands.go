package ctl

import (
	"context"
	"errors"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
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
	checkArguments("", commands)
	return commands
}

// checkArguments wraps each command so that it rejects unexpected and empty arguments. parent is the name of the group.
func checkArguments(parent string, commands []*cli.Command) {
	for _, command := range commands {
		name := strings.TrimSpace(parent + " " + command.Name)
		checkArguments(name, command.Commands)
		action := command.Action
		if action == nil {
			continue
		}
		command.Action = func(ctx context.Context, cmd *cli.Command) error {
			if takesArguments := cmd.ArgsUsage != ""; !takesArguments {
				if _, err := program.Arguments(cmd, 0, 0); err != nil {
					return err
				}
			}
			if err := rejectEmpty(cmd, name); err != nil {
				return err
			}
			return action(ctx, cmd)
		}
	}
}

// firstEmptyArgument lists the commands that accept empty arguments, with the position of the first that may be empty:
// a value, the prefix of a read or of a permission to revoke, or an argument of another program.
var firstEmptyArgument = map[string]int{
	"put": 1, "mk": 1, "update": 1, "lock": 1, "exec-watch": 1, "role revoke": 1,
	"get": 0, "ls": 0, "du": 0, "watch": 0, "history": 0, "lease list": 0,
}

// allKeysAdvice describes what replaces etcdctl's empty KEY with --prefix.
var allKeysAdvice = map[string]string{
	"del":        "to delete all keys, use --all",
	"role grant": "to grant a permission for all keys, use --path '*' with --read, --write or --readwrite",
}

// valueFlags take the value of a key, which may be empty.
var valueFlags = []string{"swap-with-value", "with-value"}

// rejectEmpty returns an error if an argument or one of the command's own flags is empty. An unset variable in a script
// would otherwise select all keys, or a default.
func rejectEmpty(cmd *cli.Command, name string) error {
	args := cmd.Args().Slice()
	if first, ok := firstEmptyArgument[name]; ok {
		args = args[:min(first, len(args))]
	}
	if i := slices.Index(args, ""); i >= 0 {
		if advice, ok := allKeysAdvice[name]; ok && cmd.Bool("prefix") {
			return program.Usage(cmd, "argument %d is empty; %s", i+1, advice)
		}
		return program.Usage(cmd, "argument %d is empty", i+1)
	}
	for _, f := range cmd.Flags {
		flag := f.Names()[0]
		if cmdline.HasFlag(cmd, flag) && cmd.Value(flag) == "" && !slices.Contains(valueFlags, flag) {
			return program.Usage(cmd, "--%s is empty", flag)
		}
	}
	return nil
}

// Execute runs a command line with the root command app, reports a failure as text or JSON, and returns the exit code.
func Execute(ctx context.Context, app *cli.Command, args []string) int {
	args = cmdline.Scan(app, args)
	line := cmdline.Of(app)
	if len(args) == 1 { // under the name etcd, Scan has added the command
		args = []string{args[0], "--help"}
	}
	if line.Command.Name != cmdline.AgentCommand { // a node escapes its own log
		app.ErrWriter = escapedOutput{w: app.ErrWriter}
	}
	reportUsage := func(err error) int {
		return report(app.ErrWriter, line, &program.PlainError{Text: app.Name + " " + err.Error(), Code: program.ExitUsage, Err: err})
	}
	if line.Misplaced != nil {
		return reportUsage(line.Misplaced)
	}
	if isTerminal(app.Writer) {
		app.Writer = escapedOutput{w: app.Writer}
	}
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
	if err := line.CheckCompletion(); err != nil {
		return reportUsage(err)
	}
	if failure == nil {
		return program.ExitSuccess
	}
	if err := line.ExplainUndefined(); err != nil && failure.Code == program.ExitUsage {
		failure.Text = app.Name + " " + err.Error()
	}
	if advice := snapshotAdvice(line.Command); advice != "" && failure.Code == program.ExitUsage {
		failure.Text += "; " + advice
	}
	if advice, ok := app.Metadata[passwordAdviceKey].(string); ok && exitCode(failure) == exitDenied &&
		!errors.Is(failure, rpctypes.ErrPermissionDenied) { // then the password was correct
		failure.Text += "; " + advice
	}
	if line.ForAgent {
		failure.Text += `; to start a node, run "holdfast agent" with these flags`
	}
	return report(app.ErrWriter, line, failure)
}
