package main

import (
	"context"
	"io"
	"os"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
)

func main() {
	os.Exit(run(context.Background(), os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// run executes a command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	app := newApp(stdin, stdout, stderr)
	args = scanArguments(app, args)
	line, output := lineOf(app), &jsonOutput{w: stdout}
	app.Before = func(context.Context, *cli.Command) (context.Context, error) {
		// A watch prints a document for each event, and a command with subcommands only prints shell completions.
		if line.wantsJSON() && line.command.Category != categoryWatch && len(line.command.Commands) == 0 {
			app.Writer = output
		}
		return nil, line.check()
	}
	failure := program.Execute(ctx, app, args)
	if app.Writer == output {
		if err := output.finish(failure == nil); err != nil && failure == nil {
			failure = &program.PlainError{Text: app.Name + " " + err.Error(), Code: program.ExitFailed}
		}
	}
	if failure == nil {
		return program.ExitSuccess
	}
	if line.forAgent {
		failure.Text += `; to start a node, run "holdfast agent" with these flags`
	}
	return report(stderr, line, failure)
}

// Headings of the help text.
const (
	categoryServer  = "server"
	categoryKeys    = "keys"
	categoryWatch   = "watch"
	categoryCluster = "cluster"
	categoryLocal   = "tools"
)

func newApp(stdin io.Reader, stdout, stderr io.Writer) *cli.Command {
	return &cli.Command{
		Name:   "holdfast",
		Usage:  "a coordination store with the etcd v2 API",
		Reader: stdin, Writer: stdout, ErrWriter: stderr,
		EnableShellCompletion: true,
		Flags:                 clientFlags(),
		Commands: append([]*cli.Command{
			agentCommand(),
			getCommand(), setCommand(), mkCommand(), updateCommand(), rmCommand(), lsCommand(), duCommand(),
			mkdirCommand(), setdirCommand(), updatedirCommand(), rmdirCommand(),
			watchCommand(), execWatchCommand(),
			memberCommand(), statusCommand(), quotaCommand(), clusterHealthCommand(), snapshotCommand(), backupCommand(), restoreCommand(), secretsCommand(), recoverCommand(), bootstrapCommand(),
			userCommand(), roleCommand(), authCommand(), tokenCommand(),
			walCommand(), certCommand(), versionCommand(), helpCommand(),
		}, nodeCommands()...),
	}
}

// helpCommand is "holdfast help [COMMAND...]". It replaces the library's help command, which
// each subcommand would have too: "holdfast get help" could not read the key "help".
func helpCommand() *cli.Command {
	return &cli.Command{
		Name: "help", Category: categoryLocal,
		Usage: "show help for all commands or for one of them", ArgsUsage: "[COMMAND...]",
		Action: func(_ context.Context, cmd *cli.Command) error {
			target := cmd.Root()
			for _, name := range cmd.Args().Slice() {
				next := target.Command(name)
				if next == nil {
					return program.UnknownCommand(cmd, target, name)
				}
				target = next
			}
			if target == cmd.Root() {
				return cli.ShowRootCommandHelp(target)
			}
			return target.Run(context.Background(), []string{target.Name, "--help"})
		},
	}
}
